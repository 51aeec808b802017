//go:build long

package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// For any budget, an ACK carries as many updates as fit, in the configured order, and stays within
// the size limit (I11).
func TestBudgetIsFilled(t *testing.T) {
	t.Parallel()
	const limit = 4000
	w := newWorld(t, 11, 1, engine.Config{Order: engine.Span, MaxUpdate: 400, MaxStream: limit})
	n := w.nodes[0]
	var first []*model.Update // in the expected order
	for r := range 6 {        // each has a different number of versions, to avoid ties
		id := clock.Replica{Node: fmt.Sprint("writer", r), Epoch: 1}
		var us []*model.Update
		for v := range clock.Version(10 * (r + 1)) {
			u := updateOf(id, v+1, fmt.Sprintf("%d-%d", r, int(v)%(7+r))) // some are overwritten
			u.Value = make([]byte, v*37%150)
			us = append(us, u)
		}
		inject(t, w, n, newMessage(message.Push, 1, batch(id, us...)))
		first = append(n.e.Retained(id), first...)
	}
	for budget := 1; budget < limit+200; budget += 1 + budget/50 {
		ask := syn(uint64(budget))
		ask.Credit = uint32(budget)
		out := inject(t, w, n, ask)
		if len(out.Send) != 1 {
			t.Fatalf("budget %d: sent %v, want one ACK", budget, out.Send)
		}
		ack := out.Send[0].Message
		size := len(w.codec.Encode(ack))
		if size > limit || !out.Send[0].Stream && size > 1400 {
			t.Fatalf("budget %d: ACK of %d bytes (stream %t) exceeds its limit (I11)", budget, size, out.Send[0].Stream)
		}
		var got []*model.Update
		for _, b := range ack.Batches {
			got = append(got, b.Updates...)
		}
		if !slices.Equal(got, first[:len(got)]) {
			t.Fatalf("budget %d: the %d updates are not a prefix of the expected order", budget, len(got))
		}
		empty := *ack
		empty.Batches = nil
		used, room := size-w.codec.Size(&empty), min(budget, limit-w.codec.Size(&empty))
		if len(got) > 1 && used > room {
			t.Fatalf("budget %d: batches take %d bytes, want at most %d", budget, used, room)
		}
		const header = 40 // size of another batch's header
		if len(got) < len(first) && used+w.codec.UpdateSize(first[len(got)])+header <= room {
			t.Fatalf("budget %d: batches take only %d bytes, although the next update of %d bytes fits", budget, used, w.codec.UpdateSize(first[len(got)]))
		}
	}
}

// Updates that are more than MaxSpan versions apart are sent in two batches, in a snapshot too.
func TestVersionsFarApart(t *testing.T) {
	t.Parallel()
	for _, cleaning := range []bool{false, true} {
		w := newWorld(t, 1, 1, engine.Config{})
		n := w.nodes[0]
		const far = message.MaxSpan + 5
		near, last := update(1, "j"), update(far, "k")
		inject(t, w, n, syn(1, entry(writer, far)))
		inject(t, w, n, fin(1,
			message.Batch{Replica: writer, Through: message.MaxSpan, Updates: []*model.Update{near}},
			message.Batch{Replica: writer, From: message.MaxSpan, Through: far, Updates: []*model.Update{last}}))
		for i, want := range []struct {
			from, through clock.Version
			update        *model.Update
		}{{0, message.MaxSpan, near}, {message.MaxSpan, far, last}} {
			asked := syn(uint64(2+i), entry(writer, want.from))
			asked.Cleaning = cleaning
			ack := inject(t, w, n, asked).Send[0].Message
			if len(ack.Batches) != 1 || ack.Cleaning != cleaning {
				t.Fatalf("the ACK has batches %+v, cleaning %t, want one, %t", ack.Batches, ack.Cleaning, cleaning)
			}
			w.codec.Encode(ack) // panics if the batch spans too much
			b := ack.Batches[0]
			if b.From != want.from || b.Through != want.through || len(b.Updates) != 1 || b.Updates[0].Dot != want.update.Dot {
				t.Errorf("%+v, want (%d, %d] with %v", b, want.from, want.through, want.update.Dot)
			}
		}
	}
}

// The largest update fits in the smallest stream message, and does not block other replicas.
func TestLargestUpdateFits(t *testing.T) {
	t.Parallel()
	cfg := engine.Config{MaxUpdate: 1000, MaxStream: 1512, MaxDatagram: 512, Budget: 1}
	w := newWorld(t, 5, 8, cfg)
	size := 1000
	for size > 0 && w.write(w.nodes[0], "s", "large", strings.Repeat("x", size)) != nil {
		size--
	}
	for _, n := range w.nodes {
		w.mustWrite(n, "s", n.name, "small")
	}
	w.converge(time.Minute)
	if size < 850 {
		t.Errorf("the largest value in an update of 1000 bytes has %d bytes, want at least 850", size)
	}
}

// No message exceeds MaxStream, not even a PULL for a hundred replicas or an ACK with the hashes of
// forty spaces. The world checks this (I11).
func TestSmallMessages(t *testing.T) {
	t.Parallel()
	cfg := smallMessages
	pulls := newWorld(t, 1, 2, cfg)
	for i := range 100 {
		r := clock.Replica{Node: fmt.Sprintf("replica-number-%04d", i), Epoch: 1_700_000_000_000}
		b := batch(r, updateOf(r, 1, fmt.Sprint("k", i)), updateOf(r, 2, fmt.Sprint("j", i)))
		for _, u := range b.Updates {
			pulls.recordUpdate(u)
		}
		inject(t, pulls, pulls.nodes[0], newMessage(message.Push, 1, b))
	}
	pulls.converge(time.Minute)

	same := newWorld(t, 1, 0, cfg)
	same.spaces = nil
	for i := range 40 {
		same.spaces = append(same.spaces, fmt.Sprintf("a-space-with-a-name-%d", i))
	}
	a := same.add("a")
	same.add("b")
	same.announce()
	for _, s := range same.spaces {
		same.mustWrite(a, s, "k", "v")
	}
	same.converge(time.Minute)
	same.run(10 * time.Second)
}

// overloadStaleness runs nodes that gossip once a second, with a budget of a tenth of the bytes
// written per second. The first node writes 100 updates a second, and the others one each. Each
// node overwrites the given number of keys at random, or writes only new keys if that is 0. The
// results are the worst staleness, after ten seconds, of the other nodes' updates and of the first
// node's. A write counts as seen once a node has it or a later write to the same key.
func overloadStaleness(t *testing.T, seed int64, order engine.Order, nodes, keys int) (others, first time.Duration) {
	const heavy, size = 100, 115
	value := strings.Repeat("v", 100)
	w := newWorld(t, seed, nodes, engine.Config{
		Order: order, Budget: (heavy + nodes - 1) * size / 10,
		Interval: time.Second, MinInterval: time.Second, MaxInterval: time.Second,
	})
	w.skipChecks = true // O(updates) after each event is too slow
	start := w.now
	type write struct {
		key string
		at  time.Time
	}
	written := make([][]write, nodes)
	writeUpTo := func(i, due int) {
		var drafts []model.Draft
		for len(written[i]) < due {
			k := len(written[i])
			if keys > 0 {
				k = w.rng.Intn(keys)
			}
			key := fmt.Sprintf("%d-%d", i, k)
			drafts = append(drafts, draft(key, value))
			written[i] = append(written[i], write{key, w.now})
		}
		if len(drafts) > 0 {
			w.mustWriteDrafts(w.nodes[i], "s", drafts...)
		}
	}
	sample := start.Add(10 * time.Second)
	for w.now.Sub(start) < 20*time.Second {
		w.step()
		writeUpTo(0, int(w.now.Sub(start)*heavy/time.Second))
		for i := 1; i < nodes; i++ {
			phase := time.Duration(i) * time.Second / time.Duration(nodes)
			writeUpTo(i, int((w.now.Sub(start)+phase)/time.Second))
		}
		if w.now.Before(sample) {
			continue
		}
		sample = w.now.Add(100 * time.Millisecond)
		for _, n := range w.nodes {
			held := make(map[string]clock.Version)
			for _, u := range n.e.RetainedAfter(clock.Dot{}, 1<<20) {
				held[string(u.Key)] = u.Version
			}
			for i, writes := range written {
				seen := 0
				for seen < len(writes) && held[writes[seen].key] > clock.Version(seen) {
					seen++
				}
				if seen == len(writes) {
					continue
				}
				if staleness := w.now.Sub(writes[seen].at); i == 0 {
					first = max(first, staleness)
				} else {
					others = max(others, staleness)
				}
			}
		}
	}
	return others, first
}

// A replica that writes far more than the budget does not starve the others. With Hybrid they are
// less than 10 rounds behind, and always less than with Depth. The test runs one seed for every 10
// in -seeds, and adds a cluster of 16 nodes if -seeds is at least 10.
func TestNoStarvation(t *testing.T) {
	t.Parallel()
	clusters := []struct{ nodes, keys int }{{8, 64}, {8, 0}}
	if *seeds >= 10 {
		clusters = append(clusters, struct{ nodes, keys int }{16, 0})
	}
	for _, tt := range clusters {
		worst := map[engine.Order]time.Duration{}
		for _, order := range []engine.Order{engine.Hybrid, engine.Depth} {
			var first time.Duration
			for seed := range int64(max(1, *seeds/10)) {
				o, f := overloadStaleness(t, seed, order, tt.nodes, tt.keys)
				worst[order], first = max(worst[order], o), max(first, f)
			}
			t.Logf("%2d nodes, %2d keys, %-6v: others at most %4.1f rounds behind, the first one %4.1f",
				tt.nodes, tt.keys, order, worst[order].Seconds(), first.Seconds())
		}
		if o := worst[engine.Hybrid]; o >= 10*time.Second || o >= worst[engine.Depth] {
			t.Errorf("%d nodes, %d keys: others are %v behind with Hybrid, %v with Depth; want less, and less than 10 rounds",
				tt.nodes, tt.keys, o, worst[engine.Depth])
		}
	}
}

// skewedStaleness simulates 10 replicas that each write 2 new keys a second, which reach an engine
// one second later. A peer pulls from the engine every second, with a budget for the given fraction
// of the load. The first replica's clock is off by skew. The results are the mean staleness at the
// peer, over 40 seconds, of that replica and of the others.
func skewedStaleness(t *testing.T, skew time.Duration, part float64) (wrong, others time.Duration) {
	const replicas, rate, seconds = 10, 2, 40
	const size = 85 // bytes of an update, with its share of headers
	cfg := engine.Config{Budget: int(part * replicas * rate * size), MaxDrift: 24 * time.Hour}
	w := newWorld(t, 1, 1, cfg)
	e := w.nodes[0].e
	start := w.now
	var received [replicas]clock.Version
	id := func(r int) clock.Replica { return clock.Replica{Node: fmt.Sprint("r", r), Epoch: 1} }
	var staleness [replicas]time.Duration
	for s := range seconds {
		w.now = start.Add(time.Duration(s+1) * time.Second)
		for r := range replicas {
			b := message.Batch{Replica: id(r), From: clock.Version(s * rate), Through: clock.Version((s + 1) * rate)}
			for i := range rate {
				at := start.Add(time.Duration(s)*time.Second + time.Duration(i)*time.Second/rate)
				if r == 0 {
					at = at.Add(skew)
				}
				b.Updates = append(b.Updates, &model.Update{
					Replica: id(r), Version: b.From + clock.Version(i) + 1, Time: clock.TimestampOf(at),
					Space: "s", Key: fmt.Appendf(nil, "%d-%d-%d", r, s, i), Value: make([]byte, 64),
				})
			}
			if _, err := e.Step(w.now, newMessage(message.Push, 1, b)); err != nil {
				t.Fatal(err)
			}
		}
		syn := newMessage(message.Syn, uint64(s+2))
		syn.Digest.Full = true
		for r, v := range received {
			if v > 0 {
				syn.Digest.Entries = append(syn.Digest.Entries, entry(id(r), v))
			}
		}
		out, err := e.Step(w.now, syn)
		if err != nil {
			t.Fatal(err)
		}
		for r := range replicas {
			for _, b := range out.Send[0].Message.Batches {
				if b.Replica == id(r) {
					received[r] = b.Through
				}
			}
			staleness[r] += w.now.Sub(start) - time.Duration(received[r])*time.Second/rate
		}
	}
	for r := 1; r < replicas; r++ {
		others += staleness[r] / (replicas - 1) / seconds
	}
	return staleness[0] / seconds, others
}

// A replica whose clock is off by an hour takes little bandwidth from the others.
func TestSkewedClockDoesNotStarveOthers(t *testing.T) {
	t.Parallel()
	for _, part := range []float64{0.9, 0.5} {
		_, right := skewedStaleness(t, 0, part)
		for _, skew := range []time.Duration{-time.Hour, time.Hour} {
			own, others := skewedStaleness(t, skew, part)
			t.Logf("%2.0f %% of the load, wrong by %5v: %4.1f s stale; the others %4.1f s, without it %4.1f s",
				100*part, skew, own.Seconds(), others.Seconds(), right.Seconds())
			if others > right*5/4 {
				t.Errorf("skew %v: the other replicas are %v stale, want at most 25%% more than %v", skew, others, right)
			}
		}
	}
}
