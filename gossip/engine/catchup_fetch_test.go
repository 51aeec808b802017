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

const (
	catchUpWindow     = 2000
	catchUpKeys       = 240
	catchUpUpdateSize = 55 // approximate encoded size of an update
)

// newCatchUpWorld returns a world with servers that hold catchUpKeys keys and newcomers that hold
// none. Messages take 5 ms, and the budget is far too small for the keys.
func newCatchUpWorld(t *testing.T, servers, others int) (w *world, seeded, joiners []*node) {
	w = newWorld(t, 1, servers, engine.Config{Budget: 100, Window: catchUpWindow, MaxUpdate: 500, MaxStream: 2000})
	w.mustWriteDrafts(w.nodes[0], "s", drafts(catchUpKeys, func(i int) model.Draft {
		return draft(fmt.Sprint("key-", i), "0123456789012345678901234567890123456789")
	})...)
	if servers > 1 {
		w.converge(time.Minute)
	}
	seeded = w.nodes[:servers:servers]
	w.lag = func(string, string, bool) time.Duration { return 5 * time.Millisecond }
	for i := range others {
		joiners = append(joiners, w.add(fmt.Sprint("young", i)))
	}
	return w, seeded, joiners
}

// catchUpPull returns a PULL that asks for a catch-up from the given digest.
func catchUpPull(exchange uint64, credit uint32, entries ...message.DigestEntry) *message.Message {
	m := newMessage(message.Pull, exchange)
	m.CatchUp, m.Credit, m.Digest.Entries = true, credit, entries
	return m
}

// batchBytes returns the encoded size of a message's batches.
func (w *world) batchBytes(m *message.Message) int {
	alone := *m
	alone.Batches = nil
	return w.codec.Size(m) - w.codec.Size(&alone)
}

func (w *world) caughtUp(n *node) bool {
	return n.e.Vector().Version(w.nodes[0].e.Self()) == catchUpKeys
}

// A catch-up keeps several messages in flight, in one exchange and outside its budget. They never
// exceed the window by more than the last message, and updates are not sent twice.
func TestCatchUpFillsAWindow(t *testing.T) {
	t.Parallel()
	w, seeded, joiners := newCatchUpWorld(t, 1, 1)
	inFlight, peak, pushes := 0, 0, 0
	exchanges := map[uint64]bool{}
	w.intercept = func(m *message.Message, d *delivery) bool {
		if m.Kind == message.Push {
			inFlight += w.batchBytes(m)
			peak = max(peak, inFlight)
			pushes++
			exchanges[m.Exchange] = true
		} else if m.Kind == message.Pull { // earlier messages are no longer in flight
			got := joiners[0].e.Stats().UpdatesApplied
			inFlight = int(seeded[0].e.Stats().UpdatesSent-got) * catchUpUpdateSize
		}
		return true
	}
	w.announce()
	w.until(time.Minute, "the newcomer has caught up", func() bool { return w.caughtUp(joiners[0]) })
	if limit := catchUpWindow + catchUpWindow/4 + 500; peak > limit || peak < catchUpWindow/2 {
		t.Errorf("up to %d bytes were in flight, want about %d and at most %d", peak, catchUpWindow, limit)
	}
	if len(exchanges) != 1 || pushes < 10 {
		t.Errorf("got %d PUSHes in %d exchanges, want at least 10 in one", pushes, len(exchanges))
	}
	if s := joiners[0].e.Stats(); s.CatchUps != 1 || s.UpdatesRedundant > 10 || s.Pulls > uint64(pushes) {
		t.Errorf("got %d catch-ups, %d duplicate updates, and %d PULLs for %d PUSHes; want 1, at most 10, and at most one per PUSH", s.CatchUps, s.UpdatesRedundant, s.Pulls, pushes)
	}
}

// A SYN to the source of a catch-up follows the PULLs on the link. As a datagram, it could overtake them, and replace
// the exchange that they name.
func TestSynDoesNotOvertakeCatchUp(t *testing.T) {
	t.Parallel()
	w, seeded, joiners := newCatchUpWorld(t, 1, 1)
	source, joiner := seeded[0], joiners[0]
	w.announce()
	w.until(time.Minute, "the catch-up has begun", func() bool { return joiner.e.Stats().CatchUps > 0 })
	w.connect()
	sent := joiner.e.StartExchange(w.now.Add(3*time.Second), source.name).Send
	if len(sent) != 1 || sent[0].Message.Kind != message.Syn || !sent[0].Stream {
		t.Errorf("sent %+v, want one SYN on the link", sent)
	}
}

// CatchUp reports a newcomer's progress.
func TestCatchUpProgress(t *testing.T) {
	t.Parallel()
	w, seeded, joiners := newCatchUpWorld(t, 1, 1)
	n, last := joiners[0], engine.CatchUp{}
	w.announce()
	w.until(time.Minute, "the newcomer has caught up", func() bool {
		c := n.e.CatchUp(w.now)
		if c != (engine.CatchUp{}) {
			if here := n.e.Vector().Version(seeded[0].e.Self()); c.From != seeded[0].name || c.Have < last.Have || uint64(here) < c.Have || c.Want > catchUpKeys {
				t.Fatalf("CatchUp = %+v after %+v, with %d of %d versions received; want steady progress", c, last, here, catchUpKeys)
			}
			last = c
		}
		return w.caughtUp(n)
	})
	if last.Have < catchUpKeys/2 {
		t.Errorf("last CatchUp = %+v, want at least half of the keys", last)
	}
	if c := n.e.CatchUp(w.now); c != (engine.CatchUp{}) {
		t.Errorf("CatchUp = %+v after catching up, want zero", c)
	}
}

// After a lost message, the newcomer resumes from its current vector, and asks only once.
func TestCatchUpAfterALoss(t *testing.T) {
	t.Parallel()
	for lost := range 6 {
		t.Run(fmt.Sprint(lost), func(t *testing.T) {
			w, _, joiners := newCatchUpWorld(t, 1, 1)
			pushes := 0
			w.intercept = func(m *message.Message, d *delivery) bool {
				if m.Kind == message.Push {
					pushes++
				}
				return m.Kind != message.Push || pushes != lost+1
			}
			w.announce()
			start := w.now
			w.until(time.Minute, "the newcomer has caught up", func() bool { return w.caughtUp(joiners[0]) })
			if s := joiners[0].e.Stats(); s.UpdatesRedundant > 2*catchUpWindow/catchUpUpdateSize {
				t.Errorf("got %d duplicate updates, want at most two windows", s.UpdatesRedundant)
			}
			if d := w.now.Sub(start); d > 3*time.Second {
				t.Errorf("the catch-up took %v, want at most 3s", d)
			}
		})
	}
}

// If the server dies halfway, another one continues from that point, whether or not membership has
// noticed the failure.
func TestCatchUpServerDies(t *testing.T) {
	t.Parallel()
	for _, noticed := range []bool{true, false} {
		t.Run(fmt.Sprint("noticed=", noticed), func(t *testing.T) {
			w, seeded, joiners := newCatchUpWorld(t, 2, 1)
			n, self := joiners[0], seeded[0].e.Self()
			w.announce()
			from := ""
			w.until(time.Minute, "the newcomer has half of the keys", func() bool {
				from = n.e.CatchUp(w.now).From
				return n.e.Vector().Version(self) > catchUpKeys/2
			})
			here := n.e.Stats().UpdatesApplied
			for _, o := range seeded {
				if o.name == from {
					w.crash(o)
				}
			}
			if noticed {
				w.announce()
			}
			start := w.now
			w.until(time.Minute, "the newcomer has caught up", func() bool { return w.caughtUp(n) })
			if d, limit := w.now.Sub(start), 3*time.Second; d > limit || noticed && d > time.Second {
				t.Errorf("the catch-up took %v, want at most %v, or 1s if the failure was noticed", d, limit)
			}
			if s := n.e.Stats(); s.UpdatesRedundant > 2*catchUpWindow/catchUpUpdateSize {
				t.Errorf("got %d duplicate updates, want at most two windows; %d had arrived when the server died", s.UpdatesRedundant, here)
			}
			if got := n.e.Pending(); noticed && got != 0 {
				t.Errorf("Pending = %d after catching up from the other server, want 0", got)
			}
		})
	}
}

// The server's rounds do not abort the exchange in which a newcomer is about to catch up, even if
// its first PULL is slow.
func TestCatchUpBesideRounds(t *testing.T) {
	t.Parallel()
	for _, lag := range []time.Duration{10 * time.Millisecond, 100 * time.Millisecond} {
		t.Run(lag.String(), func(t *testing.T) {
			w, seeded, joiners := newCatchUpWorld(t, 1, 1)
			server, n := seeded[0].e, joiners[0].e
			pulls := map[uint64]bool{} // exchanges in which the newcomer caught up
			slow := false
			w.intercept = func(m *message.Message, d *delivery) bool {
				if slow = m.Kind == message.Pull && m.CatchUp && len(pulls) == 0; slow {
					server.Hurry(w.now)
				}
				if m.Kind == message.Pull && m.CatchUp {
					pulls[m.Exchange] = true
				}
				return true
			}
			w.lag = func(string, string, bool) time.Duration {
				if slow {
					return lag
				}
				return 10 * time.Millisecond
			}
			server.SetPeer(w.now, joiners[0].name, engine.PeerAlive) // only the server starts exchanges
			w.until(time.Minute, "the newcomer catches up", func() bool { return n.CatchUp(w.now) != engine.CatchUp{} })
			start := w.now
			w.until(time.Minute, "the newcomer has caught up", func() bool { return w.caughtUp(joiners[0]) })
			if len(pulls) != 1 {
				t.Errorf("it caught up in %d exchanges, want 1", len(pulls))
			}
			if d := w.now.Sub(start); d > 500*time.Millisecond {
				t.Errorf("the catch-up took %v, want at most 500ms", d)
			}
		})
	}
}

// A node that serves several newcomers alternates between them.
func TestCatchUpIsFair(t *testing.T) {
	t.Parallel()
	w, _, joiners := newCatchUpWorld(t, 1, 4)
	for _, n := range joiners { // they know only the server
		n.e.SetPeer(w.now, w.nodes[0].name, engine.PeerAlive)
		w.nodes[0].e.SetPeer(w.now, n.name, engine.PeerAlive)
	}
	done := map[string]time.Time{}
	w.until(time.Minute, "all newcomers have caught up", func() bool {
		for _, n := range joiners {
			if w.caughtUp(n) && done[n.name].IsZero() {
				done[n.name] = w.now
			}
		}
		return len(done) == len(joiners)
	})
	first, last := time.Time{}, time.Time{}
	for _, at := range done {
		if first.IsZero() || at.Before(first) {
			first = at
		}
		if at.After(last) {
			last = at
		}
	}
	if d := last.Sub(first); d > 100*time.Millisecond {
		t.Errorf("the last newcomer finished %v after the first, want at most 100ms", d)
	}
}

// One call sends one catch-up message, regardless of the credit.
func TestCatchUpSendsOneMessagePerCall(t *testing.T) {
	t.Parallel()
	w, seeded, _ := newCatchUpWorld(t, 1, 0)
	n := seeded[0]
	inject(t, w, n, syn(1))
	pull := catchUpPull(1, 1<<30, entry(n.e.Self(), 0))
	out := inject(t, w, n, pull)
	sent := 0
	for len(out.Send) > 0 {
		if len(out.Send) > 1 {
			t.Fatalf("one call sent %d messages, want 1", len(out.Send))
		}
		m := out.Send[0].Message
		if sent++; m.Kind != message.Push || len(m.Batches) == 0 {
			t.Fatalf("got %v with %d batches, want a PUSH with updates", m.Kind, len(m.Batches))
		}
		if !m.CatchUp {
			break
		}
		if n.e.Next().After(w.now) {
			t.Fatalf("the next message is due in %v, want now", n.e.Next().Sub(w.now))
		}
		out = n.e.Tick(w.now)
	}
	if sent < 5 {
		t.Errorf("sent %d messages, want at least 5", sent)
	}
}

// While its links carry other nodes' writes, a node sends smaller catch-up messages and pauses
// after each.
func TestCatchUpYieldsToLiveUpdates(t *testing.T) {
	t.Parallel()
	live := func(t *testing.T, w *world, from string) {
		m := newMessage(message.Live, 1)
		m.From.Node = from
		m.Batches = []message.Batch{batch(m.From, updateOf(m.From, 1, "live"))}
		inject(t, w, w.nodes[0], m)
	}
	whole, small := []int{2048, 2048, 904}, []int{1024, 1024, 1024, 1024, 904}
	for name, c := range map[string]struct {
		before func(t *testing.T, w *world)
		want   []int
	}{
		"no writes":             {func(*testing.T, *world) {}, whole},
		"only the newcomer":     {func(t *testing.T, w *world) { live(t, w, "peer") }, whole},
		"another node":          {func(t *testing.T, w *world) { live(t, w, "other") }, small},
		"this node, to another": {func(_ *testing.T, w *world) { w.feedTo("other") }, small},
		"another, a while ago":  {func(t *testing.T, w *world) { live(t, w, "other"); w.now = w.now.Add(2 * time.Second) }, whole},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, 1, engine.Config{Window: 1 << 20})
			n := w.nodes[0]
			w.mustWriteDrafts(n, "s", drafts(5000, func(i int) model.Draft { return draft(fmt.Sprint(i), "v") })...)
			for _, peer := range []string{"peer", "other"} {
				n.e.SetPeer(w.now, peer, engine.PeerAlive)
				n.e.SetLink(w.now, peer, true)
			}
			c.before(t, w)
			inject(t, w, n, syn(8))
			pull := catchUpPull(8, 1<<20, entry(n.e.Self(), 0))
			var got []int
			begun := w.now
			for out, more := inject(t, w, n, pull), true; more; out = n.e.Tick(w.now) {
				for _, env := range out.Send {
					if m := env.Message; m.Kind == message.Push {
						got = append(got, len(m.Batches[0].Updates))
						more = m.CatchUp
					}
				}
				if next := n.e.Next(); more && next.After(w.now) {
					w.now = next
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("batches of %d updates, want %d", got, c.want)
			}
			pauses := time.Duration(0)
			if len(c.want) == len(small) {
				pauses = time.Duration(len(small)-1) * time.Millisecond
			}
			if d := w.now.Sub(begun); d < pauses || d > pauses+time.Millisecond {
				t.Errorf("the catch-up took %v, want %v", d, pauses)
			}
		})
	}
}

// Every message of a catch-up comes with its size, also in a resync. The node can then encode it
// straight into the connection's buffer, without holding a lock.
func TestCatchUpMessagesAreMeasured(t *testing.T) {
	t.Parallel()
	const keys = 5000
	for _, resync := range []bool{false, true} {
		w := newWorld(t, 1, 1, engine.Config{Window: 1 << 20})
		n := w.nodes[0]
		w.mustWriteDrafts(n, "s", drafts(keys, func(i int) model.Draft { return draft(fmt.Sprintf("%0100d", i), "v") })...)
		ask := syn(8)
		ask.Cleaning = resync
		if ack := inject(t, w, n, ask).Send[0].Message; ack.Cleaning != resync {
			t.Fatalf("the ACK has Cleaning = %t, want %t", ack.Cleaning, resync)
		}
		out := inject(t, w, n, catchUpPull(8, 1<<20, entry(n.e.Self(), 0)))
		for range 10 {
			out.Send = append(out.Send, n.e.Tick(w.now).Send...)
		}
		sent := 0
		for _, env := range out.Send {
			for _, b := range env.Message.Batches {
				sent += len(b.Updates)
				if size := w.codec.Size(env.Message); env.Size < size {
					t.Errorf("resync %t: Size = %d for a message of %d bytes", resync, env.Size, size)
				}
			}
		}
		if sent != keys {
			t.Errorf("resync %t: sent %d updates, want %d", resync, sent, keys)
		}
	}
}

// feedTo makes the first node write a key and send it to peer over a link.
func (w *world) feedTo(peer string) {
	n := w.nodes[0]
	w.mustWrite(n, "s", "0", "v")
	n.e.Feed(w.now, []string{peer})
}

// The number of updates in a message is limited even if they are small, which bounds the time that
// the receiver needs to apply it.
func TestCatchUpOfSmallUpdates(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{Window: 1 << 20})
	n := w.nodes[0]
	var drafts []model.Draft
	for i := range 5000 {
		drafts = append(drafts, model.Draft{Key: fmt.Append(nil, i), Value: []byte("v")})
	}
	w.mustWriteDrafts(n, "s", drafts...)
	inject(t, w, n, syn(8))
	pull := catchUpPull(8, 1<<20, entry(n.e.Self(), 0))
	out := inject(t, w, n, pull)
	for range 10 {
		out.Send = append(out.Send, n.e.Tick(w.now).Send...)
	}
	var got []int
	for _, env := range out.Send {
		for _, b := range env.Message.Batches {
			got = append(got, len(b.Updates))
		}
	}
	if want := []int{2048, 2048, 904}; !slices.Equal(got, want) {
		t.Errorf("batches of %d updates, want %d", got, want)
	}
}

// A server builds new messages from those passed to Reuse, without corrupting their contents.
func TestCatchUpReusesMessages(t *testing.T) {
	t.Parallel()
	const updates = 8_000
	w := newWorld(t, 1, 1, engine.Config{Window: 1 << 20})
	n := w.nodes[0]
	drafts := make([]model.Draft, updates)
	for i := range drafts {
		drafts[i] = model.Draft{Key: fmt.Append(nil, i), Value: []byte("v")}
	}
	w.mustWriteDrafts(n, "s", drafts...)
	inject(t, w, n, syn(8))
	pull := catchUpPull(8, 1<<20, entry(n.e.Self(), 0))
	slices, next := map[**model.Update]bool{}, clock.Version(1)
	for out := inject(t, w, n, pull); len(out.Send) > 0; out = n.e.Tick(w.now) {
		m := out.Send[0].Message
		for _, u := range m.Batches[0].Updates {
			if u.Version != next || string(u.Key) != fmt.Sprint(next-1) {
				t.Fatalf("version %d with key %s, want %d", u.Version, u.Key, next)
			}
			next++
		}
		slices[&m.Batches[0].Updates[0]] = true
		n.e.Reuse(m)
	}
	if next != updates+1 || len(slices) > 2 {
		t.Errorf("sent %d updates in %d distinct slices, want %d in at most 2", next-1, len(slices), updates)
	}
}

// If the server gains many updates during a catch-up, a second catch-up follows in the same exchange.
// The second gets a full window, even if the last message of the first exceeded its credit.
func TestCatchUpFollowedByAnother(t *testing.T) {
	t.Parallel()
	w, seeded, _ := newCatchUpWorld(t, 1, 0)
	granted := func(m *message.Message) uint32 {
		t.Helper()
		out := inject(t, w, seeded[0], m)
		if len(out.Send) != 1 || out.Send[0].Message.Kind != message.Pull || !out.Send[0].Message.CatchUp {
			t.Fatalf("answers to a %v = %+v, want one PULL for a catch-up", m.Kind, out.Send)
		}
		return out.Send[0].Message.Credit
	}
	inject(t, w, seeded[0], syn(1, entry(writer, 2)))
	sent := granted(fin(1, message.Batch{Replica: writer})) + 100 // the FIN is an offer; the server exceeds the grant by 100 bytes

	last := newMessage(message.Push, 1, batch(writer, update(1, "i"), update(2, "j")))
	last.Credit, last.Digest = sent, message.Digest{Base: 1, Entries: []message.DigestEntry{entry(writer, 1000)}}
	if got, want := granted(last), sent+catchUpWindow; got != want {
		t.Errorf("granted a total of %d bytes after %d were sent, want %d", got, sent, want)
	}
}

// Invalid catch-up requests do no harm.
func TestCatchUpInvalidRequests(t *testing.T) {
	t.Parallel()
	w, seeded, _ := newCatchUpWorld(t, 1, 0)
	n := seeded[0]
	pull := func(exchange uint64, credit uint32, entries ...message.DigestEntry) engine.Output {
		return inject(t, w, n, catchUpPull(exchange, credit, entries...))
	}
	all := entry(n.e.Self(), 0)
	// A PULL of an unknown exchange is told that the catch-up is over.
	if out := pull(7, 1000, all); len(out.Send) != 1 || out.Send[0].Message.CatchUp || len(out.Send[0].Message.Batches) > 0 {
		t.Errorf("got %d answers to a PULL of an unknown exchange, want one empty message", len(out.Send))
	}
	inject(t, w, n, syn(8))
	for desc, out := range map[string]engine.Output{
		"no credit":        pull(8, 0, all),
		"nothing lacking":  pull(8, 1000, entry(n.e.Self(), catchUpKeys)),
		"unknown replicas": pull(8, 1000, entry(clock.Replica{Node: "x", Epoch: 1}, 0)),
		"no digest":        pull(8, 1000),
	} {
		if len(out.Send) > 0 {
			t.Errorf("%s: got %d messages, want 0", desc, len(out.Send))
		}
	}
	// Unlimited credit yields each update once.
	out := pull(8, 1<<31-1, all)
	for range 1000 {
		tick := n.e.Tick(w.now)
		out.Send = append(out.Send, tick.Send...)
	}
	updates := 0
	for _, env := range out.Send {
		for _, b := range env.Message.Batches {
			updates += len(b.Updates)
		}
	}
	if updates != catchUpKeys {
		t.Errorf("%d updates, want %d", updates, catchUpKeys)
	}
}

// A newcomer that is far behind gets all updates in its first exchange. Only without a window, as
// in the paper, does a small budget take more exchanges.
func TestCatchUpWithinBudget(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		budget, window int
		exchanges      uint64
	}{{10 << 20, 0, 1}, {150 << 10, 0, 1}, {10 << 20, -1, 1}, {150 << 10, -1, 3}} {
		w := newWorld(t, 1, 1, engine.Config{Budget: tt.budget, Window: tt.window})
		const keys = 2000
		w.skipChecks = true // O(updates) after each event is too slow
		w.mustWriteDrafts(w.nodes[0], "s", drafts(keys, func(i int) model.Draft {
			return draft(fmt.Sprintf("key-%016d", i), strings.Repeat("v", 150))
		})...)
		n := w.add("newcomer")
		n.e.SetPeer(w.now, "n00", engine.PeerAlive) // n00 starts no exchanges
		w.run(n.e.Next().Sub(w.now))
		for n.e.Vector().Version(w.nodes[0].e.Self()) < keys {
			w.step()
		}
		if got := n.e.Stats().Exchanges.Started; got != tt.exchanges {
			t.Errorf("budget %d, window %d: %d exchanges, want %d", tt.budget, tt.window, got, tt.exchanges)
		}
		if err := n.e.Check(); err != nil {
			t.Error(err)
		}
	}
}
