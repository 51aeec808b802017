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
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// newOverloadedWorld returns a world of n nodes. The first thin nodes have slow links and a budget
// so small that every delta for them is truncated. The others keep up.
func newOverloadedWorld(t testing.TB, seed int64, n, thin int, cfg engine.Config) *world {
	w := newWorld(t, seed, 0, cfg)
	for i := range n {
		w.cfg.Budget = cfg.Budget
		if i < thin {
			w.cfg.Budget = 1
		}
		w.add(fmt.Sprintf("n%02d", i))
	}
	w.announce()
	w.faults.delay = 10 * time.Millisecond
	w.lag = func(from, to string, _ bool) time.Duration {
		if from < w.nodes[thin].name || to < w.nodes[thin].name {
			return 200 * time.Millisecond
		}
		return 0
	}
	return w
}

// countSnapshots returns a counter of the snapshots that are served from now on.
func (w *world) countSnapshots() *int {
	served := new(int)
	w.intercept = func(m *message.Message, _ *delivery) bool {
		if m.Kind == message.Ack && m.Cleaning && m.Digest.Part+1 >= m.Digest.Parts { // the last part
			*served++
		}
		return true
	}
	return served
}

// A node whose deltas are all truncated, and whose peers never stop writing, repeatedly becomes
// clean within ten seconds, because it requests a snapshot after three (R5).
func TestSnapshotUnderLoad(t *testing.T) {
	t.Parallel()
	for _, every := range []time.Duration{25 * time.Millisecond, 100 * time.Millisecond} {
		w := newOverloadedWorld(t, 1, 5, 1, rareRounds)
		served := w.countSnapshots()
		times, longest := w.load(25*time.Second, every, w.nodes[1:], w.nodes[:1])
		if times[0] < 3 || longest[0] > 10*time.Second || *served < 3 {
			t.Errorf("a write every %v: became clean %d times, dirty for up to %v, %d snapshots; want at least 3, at most 10s, at least 3", every, times[0], longest[0], *served)
		}
	}
}

// If two of five nodes keep getting dirty, both are served (R5).
func TestTwoDirtyNodes(t *testing.T) {
	t.Parallel()
	w := newOverloadedWorld(t, 2, 5, 2, rareRounds)
	served := w.countSnapshots()
	times, longest := w.load(25*time.Second, 50*time.Millisecond, w.nodes[2:], w.nodes[:2])
	for i := range 2 {
		if times[i] < 3 || longest[i] > 10*time.Second {
			t.Errorf("%s became clean %d times and was dirty for up to %v, want at least 3 and at most 10s", w.nodes[i].name, times[i], longest[i])
		}
	}
	if *served < 6 {
		t.Errorf("got %d snapshots, want at least 6", *served)
	}
}

// newDirtyWorld returns a clean node p that has written the given number of updates, and a node x
// that has been dirty and cut off from p for the duration d.
func newDirtyWorld(t *testing.T, d time.Duration, updates int, cfg engine.Config) (w *world, p, x *node) {
	return newDirtyWorldAfter(t, d, cfg, func(w *world, p *node) {
		w.mustWriteDrafts(p, "s", drafts(updates-1, func(i int) model.Draft {
			return draft(fmt.Sprint("k", i), strings.Repeat("v", 100))
		})...)
	})
}

// newDirtyWorldAfter is like newDirtyWorld, but write makes all updates of p except the first.
func newDirtyWorldAfter(t *testing.T, d time.Duration, cfg engine.Config, write func(w *world, p *node)) (w *world, p, x *node) {
	w = newWorld(t, 1, 0, cfg)
	p, x = w.add("p"), w.add("x")
	first, second := update(1, "i"), update(2, "j")
	w.recordUpdate(first)
	w.recordUpdate(second)
	inject(t, w, p, newMessage(message.Push, 1, batch(writer, first, second)))
	w.mustWrite(p, "s", "i", "supersedes the first")
	write(w, p)
	last := p.e.Vector().Version(p.e.Self())
	for _, m := range []*message.Message{syn(1, entry(p.e.Self(), last), entry(writer, 2)), fin(1, batch(writer, second))} {
		m.From.Node = "dead"
		inject(t, w, x, m)
	}
	if x.e.Clean() {
		t.Fatal("the node is clean after an open hole, want dirty")
	}
	w.cut = func(string, string) bool { return true }
	w.run(d)
	w.cut, w.queue = nil, nil
	return w, p, x
}

// A snapshot contains the server's state at the time it was taken, even if all of it is overwritten
// before it is sent in the smallest possible messages (R5). The world checks I3 and I11.
func TestSnapshotIsConsistent(t *testing.T) {
	t.Parallel()
	const updates = 60
	w, p, x := newDirtyWorld(t, 4*time.Second, updates, tinyMessages)
	self := p.e.Self()
	overwritten, served, pushed := false, w.countSnapshots(), 0
	count := w.intercept
	w.intercept = func(m *message.Message, d *delivery) bool {
		if m.Kind == message.Push {
			pushed++
			for _, b := range m.Batches {
				if b.Replica == self && b.Through > updates {
					t.Errorf("batch %+v has updates from after the snapshot", b)
				}
			}
		}
		return count(m, d)
	}
	w.now = w.now.Add(time.Second)
	x.e.SetPeer(w.now, "p", engine.PeerAlive)
	w.until(10*time.Second, "x is clean", func() bool {
		if *served > 0 && !overwritten {
			overwritten = true
			w.mustWriteDrafts(p, "s", drafts(updates, func(i int) model.Draft { return draft(fmt.Sprint("k", i), "later") })...)
		}
		return x.e.Clean()
	})
	if got := x.e.Vector().Version(self); *served != 1 || pushed < 5 || got != updates {
		t.Errorf("got %d snapshots, %d PUSHes, and version %d of p at x; want 1, at least 5, and %d", *served, pushed, got, updates)
	}
	w.intercept = nil
	w.converge(time.Minute)
}

// A snapshot ends early if its values are deleted while it is being sent, so that the receiver does
// not fetch and show them all. It continues if they are overwritten, or if most of them stay,
// because a new snapshot would be about as large (R5).
func TestOutdatedSnapshot(t *testing.T) {
	t.Parallel()
	const keys = 200
	value := strings.Repeat("v", 2000)
	for _, tt := range []struct {
		name      string
		changed   int    // how many of the oldest keys change
		newValue  string // empty for a delete
		endsEarly bool
	}{
		{"all deleted", keys, "", true},
		{"all overwritten", keys, strings.ToUpper(value), false},
		{"a quarter deleted", keys / 4, "", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cfg := collecting
			cfg.Window = 8 << 10
			w, p, x := newDirtyWorldAfter(t, 4*time.Second, cfg, func(w *world, p *node) {
				for i := range keys {
					w.mustWrite(p, "s", fmt.Sprint("big", i), value)
				}
			})
			self := p.e.Self()
			last := p.e.Vector().Version(self)

			served := w.countSnapshots()
			x.e.SetPeer(w.now, "p", engine.PeerAlive)
			w.until(10*time.Second, "x is fetching", func() bool { return x.models["s"].byKey["big0"] != nil })
			if *served != 1 {
				t.Fatalf("x is fetching after %d snapshots, want 1", *served)
			}
			for i := range tt.changed {
				w.mustWrite(p, "s", fmt.Sprint("big", i), tt.newValue)
			}

			oldValues := 0
			count := w.intercept
			w.intercept = func(m *message.Message, d *delivery) bool {
				for _, b := range m.Batches {
					for _, u := range b.Updates {
						if b.Replica == self && u.Version <= last {
							oldValues++
						}
					}
				}
				return count(m, d)
			}
			w.until(time.Minute, "x is clean", x.e.Clean)

			if tt.endsEarly && oldValues > keys/5 {
				t.Errorf("p sent %d deleted values, want at most %d", oldValues, keys/5)
			}
			if got := x.e.Vector().Version(self); !tt.endsEarly && (*served != 1 || got != last) {
				t.Errorf("x is clean at version %d after %d snapshots, want %d after 1", got, *served, last)
			}
			w.converge(time.Minute)
		})
	}
}

// While a node receives a snapshot, it refuses open holes from other exchanges. If the server is
// silent for a second, the node accepts them again and asks another peer (R5).
func TestSnapshotBlocksOtherOpenHoles(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	makeDirty(t, w, n, writer, update(2, "j"))
	r := clock.Replica{Node: "r", Epoch: 1}
	hole := func(from string, kind message.Kind, exchange uint64, first, last clock.Version) {
		t.Helper()
		m := newMessage(kind, exchange, message.Batch{Replica: r, From: first, Through: last, Updates: []*model.Update{updateOf(r, last, fmt.Sprint("k", last))}})
		m.From.Node, m.Digest.Base = from, exchange
		inject(t, w, n, m)
	}
	exchange := func() *message.Message { // returns the next round's SYN
		t.Helper()
		if next := n.e.Next(); next.After(w.now) {
			w.now = next
		}
		out := n.e.Tick(w.now)
		if len(out.Send) != 1 || out.Send[0].Message.Kind != message.Syn {
			t.Fatalf("the round sent %+v, want one SYN", out.Send)
		}
		return out.Send[0].Message
	}
	wantVersion := func(want clock.Version) {
		t.Helper()
		if got := n.e.Vector().Version(r); got != want {
			t.Fatalf("got version %d of %v, want %d", got, r, want)
		}
	}
	n.e.SetPeer(w.now, "server", engine.PeerAlive)
	if exchange().Cleaning {
		t.Fatal("the node requested a snapshot at once, want it to wait")
	}
	w.now = w.now.Add(3 * time.Second)
	ask := exchange()
	if !ask.Cleaning {
		t.Fatal("the node did not request a snapshot after three seconds of being dirty")
	}
	ack := newMessage(message.Ack, ask.Exchange, message.Batch{Replica: r, Through: 3, Updates: []*model.Update{updateOf(r, 3, "k3")}})
	ack.From.Node, ack.Cleaning, ack.Digest = "server", true, message.Digest{Full: true, Base: ask.Exchange, Entries: []message.DigestEntry{entry(r, 9), entry(writer, 2)}}
	inject(t, w, n, ack)
	wantVersion(3)
	other := syn(77, entry(r, 20), entry(writer, 2))
	other.From.Node = "other"
	inject(t, w, n, other)
	hole("other", message.Fin, 77, 3, 20)
	wantVersion(3)
	inject(t, w, n, syn(78, entry(r, 20), entry(writer, 2))) // any other exchange is refused too
	hole("peer", message.Fin, 78, 3, 20)
	wantVersion(3)
	hole("server", message.Push, ask.Exchange, 3, 6)
	wantVersion(6)
	w.now = w.now.Add(900 * time.Millisecond)
	other = syn(79, entry(r, 20), entry(writer, 2))
	other.From.Node = "other"
	inject(t, w, n, other)
	hole("other", message.Fin, 79, 6, 20)
	wantVersion(6)
	w.now = w.now.Add(200 * time.Millisecond) // the server is silent
	other = syn(80, entry(r, 20), entry(writer, 2))
	other.From.Node = "other"
	inject(t, w, n, other)
	hole("other", message.Fin, 80, 6, 20)
	wantVersion(20)
	n.e.SetPeer(w.now, "server", engine.PeerRemoved)
	n.e.SetPeer(w.now, "other", engine.PeerAlive)
	if !exchange().Cleaning {
		t.Error("the node did not request a snapshot from another peer")
	}
}

// If the server dies halfway through a snapshot, another node serves one (R5).
func TestSnapshotServerDies(t *testing.T) {
	t.Parallel()
	w, p, x := newDirtyWorld(t, 4*time.Second, 60, tinyMessages)
	q := w.add("q")
	self := p.e.Self()
	w.isolate(x)
	w.announce()
	w.until(time.Minute, "q has caught up with p", func() bool { return sameVector(q, p) && q.e.Clean() })
	w.cut, w.queue = nil, nil
	servers := map[string]int{}
	w.intercept = func(m *message.Message, d *delivery) bool {
		if m.Kind == message.Ack && m.Cleaning {
			servers[m.From.Node]++
		}
		return true
	}
	p.e.SetPeer(w.now, "x", engine.PeerRemoved) // p and q only answer
	q.e.SetPeer(w.now, "x", engine.PeerRemoved)
	x.e.SetPeer(w.now, "q", engine.PeerRemoved) // p is asked first
	w.until(10*time.Second, "p has served half of it", func() bool { return x.e.Vector().Version(self) > 30 })
	w.crash(p)
	w.queue = nil
	if x.e.Clean() {
		t.Fatal("x is clean after half a snapshot, want dirty")
	}
	x.e.SetPeer(w.now, "p", engine.PeerFailed)
	x.e.SetPeer(w.now, "q", engine.PeerAlive)
	w.until(10*time.Second, "x is clean", x.e.Clean)
	if servers["p"] != 1 || servers["q"] == 0 {
		t.Errorf("snapshots by server = %v, want one by p and at least one by q", servers)
	}
}

// A dirty node serves no snapshot, and continues with an ordinary exchange instead (R5).
func TestDirtyNodeServesNoSnapshot(t *testing.T) {
	t.Parallel()
	for _, dirty := range []bool{false, true} {
		w := newWorld(t, 1, 1, engine.Config{Budget: 1})
		n := w.nodes[0]
		w.mustWrite(n, "s", "a", "1")
		w.mustWrite(n, "s", "b", "2")
		if dirty {
			makeDirty(t, w, n, writer, update(2, "j"))
		} else {
			inject(t, w, n, newMessage(message.Push, 1, batch(writer, update(1, "i"), update(2, "j"))))
		}
		ask := syn(5)
		ask.Cleaning = true
		out := inject(t, w, n, ask)
		if len(out.Send) != 1 {
			t.Fatalf("sent %+v, want one ACK", out.Send)
		}
		ack := out.Send[0].Message
		updates := 0
		for _, b := range ack.Batches {
			updates += len(b.Updates)
		}
		if want := map[bool]int{false: 4, true: 1}[dirty]; ack.Cleaning == dirty || updates != want {
			t.Errorf("dirty %t: ACK has Cleaning %t and %d updates, want %d updates, and Cleaning only if clean", dirty, ack.Cleaning, updates, want)
		}
	}
}

// A snapshot arrives completely, in messages within the size limit, for any size of updates (R5,
// I11).
func TestSnapshotOfAllSizes(t *testing.T) {
	t.Parallel()
	for size := range 60 {
		w := newWorld(t, 1, 1, tinyMessages)
		n := w.nodes[0]
		var want, got []clock.Dot
		for _, r := range replicas(8) {
			var us []*model.Update
			for v := range clock.Version(3) {
				u := updateOf(r, v+1, fmt.Sprint(r.Node, v))
				u.Value = []byte(strings.Repeat("v", size+30*int(v)))
				us = append(us, u)
				want = append(want, u.Dot)
			}
			inject(t, w, n, newMessage(message.Push, 1, batch(r, us...)))
		}
		var have clock.Vector
		digest := func() (all []message.DigestEntry) {
			for _, r := range replicas(8) {
				all = append(all, entry(r, have.Version(r)))
			}
			return all
		}
		ask := syn(2)
		ask.Cleaning = true
		for m := ask; len(got) < len(want); {
			out := inject(t, w, n, m)
			if len(out.Send) == 0 {
				t.Fatalf("size %d: the snapshot ended after %d of %d updates", size, len(got), len(want))
			}
			for _, env := range out.Send {
				if b := len(w.codec.Encode(env.Message)); b > n.cfg.MaxStream || !env.Stream && b > n.cfg.MaxDatagram {
					t.Fatalf("size %d: %v of %d bytes (stream %t) exceeds its limit", size, env.Message.Kind, b, env.Stream)
				}
				for _, b := range env.Message.Batches {
					if b.From != have.Version(b.Replica) || len(b.Updates) == 0 {
						t.Fatalf("size %d: got batch %+v, want a nonempty one that continues %v", size, b, have)
					}
					have.Set(b.Replica, b.Through)
					for _, u := range b.Updates {
						got = append(got, u.Dot)
					}
				}
			}
			m = newMessage(message.Pull, 2)
			m.Digest.Entries = digest()
		}
		slices.SortFunc(got, clock.Dot.Compare)
		if !slices.Equal(got, want) {
			t.Errorf("size %d: got %v, want %v", size, got, want)
		}
	}
}

// measuringCodec counts the calls of UpdateSize.
type measuringCodec struct {
	*wire.Codec
	calls int
}

func (c *measuringCodec) UpdateSize(u *model.Update) int {
	c.calls++
	return c.Codec.UpdateSize(u)
}

// The work of sending a large write from a snapshot is proportional to its size.
func TestSnapshotMeasuresLargeWriteOnce(t *testing.T) {
	t.Parallel()
	const count = 1000
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	codec := &measuringCodec{Codec: w.codec}
	n.cfg.Codec = codec
	var err error
	if n.e, err = engine.New(w.now, n.cfg); err != nil {
		t.Fatal(err)
	}

	var write []*model.Update
	for v := range clock.Version(count) {
		u := update(v+1, fmt.Sprint(v))
		u.Time = clock.TimestampOf(startTime)
		u.Value = make([]byte, 500)
		write = append(write, u)
	}
	inject(t, w, n, newMessage(message.Push, 1, batch(writer, write...)))

	codec.calls = 0
	ask := syn(2)
	ask.Cleaning = true
	sent := 0
	for _, env := range inject(t, w, n, ask).Send {
		for _, b := range env.Message.Batches {
			sent += len(b.Updates)
		}
	}
	if sent != count || codec.calls > 3*count {
		t.Errorf("sent %d updates with %d measurements, want %d with at most three each", sent, codec.calls, count)
	}
}

// The server of a snapshot sends the hashes of its spaces if they leave room for updates.
func TestSnapshotIncludesHashesIfTheyFit(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ spaces, want int }{{1, 1}, {60, 0}} {
		w := newWorld(t, 1, 0, tinyMessages)
		w.spaces = nil
		for i := range tt.spaces {
			w.spaces = append(w.spaces, fmt.Sprintf("a-space-with-a-name-%02d", i))
		}
		n := w.add("n")
		w.mustWrite(n, w.spaces[0], "k", "v")
		ask := syn(2)
		ask.Cleaning = true
		out := inject(t, w, n, ask)
		ack := out.Send[len(out.Send)-1].Message
		if !ack.Cleaning || len(ack.Hashes) != tt.want || len(ack.Batches) != 1 {
			t.Errorf("%d spaces: cleaning %t with %d hashes and the batches %+v, want %d hashes", tt.spaces, ack.Cleaning, len(ack.Hashes), ack.Batches, tt.want)
		}
	}
}

// One exchange transfers a snapshot of many replicas, without resending completed ones (R5).
func TestSnapshotOfManyReplicas(t *testing.T) {
	t.Parallel()
	w, p, x := newDirtyWorld(t, 4*time.Second, 2, tinyMessages)
	for i := range 60 {
		r := clock.Replica{Node: fmt.Sprintf("replica-%04d", i), Epoch: 1_700_000_000_000}
		b := batch(r, updateOf(r, 1, fmt.Sprint("a", i)), updateOf(r, 2, fmt.Sprint("b", i)))
		for _, u := range b.Updates {
			w.recordUpdate(u)
		}
		inject(t, w, p, newMessage(message.Push, 1, b))
	}
	p.e.SetPeer(w.now, "x", engine.PeerRemoved)
	x.e.SetPeer(w.now, "p", engine.PeerAlive)
	w.until(10*time.Second, "x has caught up", func() bool { return sameVector(x, p) })
	if s := x.e.Stats(); s.Exchanges.Started != 1 || s.UpdatesRedundant > 10 {
		t.Errorf("got %d duplicate updates and exchanges %+v, want at most 10 in one exchange", s.UpdatesRedundant, s.Exchanges)
	}
}

// A node whose horizon includes lost updates becomes clean within ten seconds, even if its peers
// write so often that vectors are never equal (R5).
func TestLostHorizonUnderConstantWrites(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{20 * time.Millisecond, 100 * time.Millisecond} {
		w := newWorld(t, 1, 3, engine.Config{})
		w.skipChecks = true
		a, b, x := w.nodes[0], w.nodes[1], w.nodes[2]
		w.isolate(x)
		w.mustWrite(a, "s", "k", "first")
		w.mustWrite(a, "s", "j", "other")
		w.until(time.Minute, "b has a's writes", func() bool { return sameVector(b, a) })
		makeDirty(t, w, x, a.e.Self(), a.e.Retained(a.e.Self())[1])
		w.cut, w.queue = nil, nil
		w.faults.delay = delay
		for i := 0; i < 1000 && !x.e.Clean(); i++ {
			w.mustWrite([]*node{a, b}[i%2], "s", fmt.Sprint("w", i%50), fmt.Sprint(i))
			w.run(10 * time.Millisecond)
		}
		if !x.e.Clean() || x.models["s"].byKey["k"] == nil {
			t.Errorf("delay %v: after 10s, x clean %t, peers clean %t and %t, x has k %t; want x clean with k", delay, x.e.Clean(), a.e.Clean(), b.e.Clean(), x.models["s"].byKey["k"] != nil)
		}
	}
}
