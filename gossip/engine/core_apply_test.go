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

// This test feeds batches to a single engine and checks each rule of R3.
func TestBatchRules(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	send := func(m *message.Message) engine.Output {
		t.Helper()
		return inject(t, w, n, m)
	}
	wantVersion := func(want clock.Version) {
		t.Helper()
		if got := n.e.Vector().Version(writer); got != want {
			t.Fatalf("V is %d, want %d", got, want)
		}
	}
	u := func(vs ...clock.Version) (all []*model.Update) {
		for _, v := range vs {
			all = append(all, update(v, fmt.Sprint("k", v)))
		}
		return all
	}
	// A gapless batch is applied without an exchange.
	send(newMessage(message.Push, 99, message.Batch{Replica: writer, Through: 2, Updates: u(1, 2)}))
	wantVersion(2)
	// A duplicate has no effect.
	send(newMessage(message.Push, 99, message.Batch{Replica: writer, Through: 2, Updates: u(1, 2)}))
	wantVersion(2)
	// If a batch starts below the vector, the known part is skipped.
	send(newMessage(message.Push, 99, message.Batch{Replica: writer, From: 1, Through: 3, Updates: u(2, 3)}))
	wantVersion(3)
	// A batch that starts above the vector triggers one PULL, and no other while that is in flight.
	out := send(newMessage(message.Push, 99, message.Batch{Replica: writer, From: 5, Through: 6, Updates: u(6)}))
	wantVersion(3)
	if len(out.Send) != 1 || out.Send[0].Message.Kind != message.Pull || out.Send[0].Message.Digest.Entries[0].Version != 3 {
		t.Fatalf("a gap was answered with %+v, want one pull from 3 on", out.Send)
	}
	if out := send(newMessage(message.Push, 99, message.Batch{Replica: writer, From: 5, Through: 6, Updates: u(6)})); len(out.Send) != 0 {
		t.Fatalf("got a second PULL %+v, want none", out.Send)
	}
	// An open hole in an unknown exchange is refused, because the sender's vector is unknown (R4).
	send(newMessage(message.Fin, 98, message.Batch{Replica: writer, From: 3, Through: 6, Updates: u(6)}))
	wantVersion(3)
	if s := n.e.Stats(); s.BatchesRefused != 1 || s.Gaps != 2 || s.Pulls != 1 {
		t.Fatalf("Stats = %+v, want 1 refused batch, 2 gaps, and 1 pull", s)
	}
	// A closed hole is accepted and leaves the node clean.
	send(newMessage(message.Fin, 98, message.Batch{Replica: writer, From: 3, Through: 6, Closed: true, Updates: u(6)}))
	wantVersion(6)
	if !n.e.Clean() {
		t.Fatal("the node is dirty after a closed hole, want clean")
	}
}

// A message with any number of gaps triggers one PULL for at most 256 replicas, in order. No
// further PULL is sent until that one times out (R3).
func TestManyGaps(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	n.e.SetPeer(w.now, "peer", engine.PeerFailed) // otherwise the peer and its pulls are forgotten
	gaps := func() *message.Message {
		m := newMessage(message.Push, 1)
		for i := range 300 {
			r := clock.Replica{Node: fmt.Sprintf("r%03d", 299-i), Epoch: 1}
			m.Batches = append(m.Batches, message.Batch{Replica: r, From: 5, Through: 6, Updates: []*model.Update{updateOf(r, 6, "k")}})
		}
		return m
	}
	for i, want := range []int{1, 0} {
		out := inject(t, w, n, gaps())
		if len(out.Send) != want {
			t.Fatalf("message %d: got %d answers, want %d", i+1, len(out.Send), want)
		}
		if want == 0 {
			continue
		}
		m := out.Send[0].Message
		sorted := slices.IsSortedFunc(m.Digest.Entries, func(a, b message.DigestEntry) int { return a.Replica.Compare(b.Replica) })
		if m.Kind != message.Pull || len(m.Digest.Entries) != 256 || !sorted {
			t.Errorf("got %v for %d replicas, sorted %t; want a sorted PULL for 256", m.Kind, len(m.Digest.Entries), sorted)
		}
	}
	w.now = w.now.Add(5 * time.Second)
	if out := inject(t, w, n, gaps()); len(out.Send) != 1 {
		t.Errorf("after the timeout: got %d answers, want another PULL", len(out.Send))
	}
	if got := n.e.Vector().Len(); got != 0 {
		t.Errorf("the vector has %d replicas, want 0", got)
	}
}

// When an update must wait for a dependency, the vector advances to just before it, including
// holes. This avoids a deadlock if an update depends on a superseded update of its own replica, or
// if two replicas depend on each other's superseded updates.
func TestWaitingUpdateStopsJustBeforeIt(t *testing.T) {
	t.Parallel()
	r1, r2 := clock.Replica{Node: "r1"}, clock.Replica{Node: "r2"}
	after := func(u *model.Update, d ...clock.Dot) *model.Update { u.Deps = clock.NewDots(d); return u }
	for name, batches := range map[string][]message.Batch{
		"own":    {batch(r1, after(updateOf(r1, 2, "k"), clock.Dot{Replica: r1, Version: 1}))},
		"mutual": {batch(r1, after(updateOf(r1, 4, "k"), clock.Dot{Replica: r2, Version: 1})), batch(r2, after(updateOf(r2, 2, "j"), clock.Dot{Replica: r1, Version: 3}))},
	} {
		w := newWorld(t, 1, 1, engine.Config{})
		n := w.nodes[0]
		for i := range uint64(5) {
			x := 10 + i
			inject(t, w, n, syn(x, entry(r1, batches[0].Through), entry(r2, 2)))
			inject(t, w, n, fin(x, batches...))
			w.now = w.now.Add(2 * time.Second)
		}
		if got, want := n.e.Vector().Version(r1), batches[0].Through; got != want {
			t.Errorf("%s: V is %d, want %d", name, got, want)
		}
	}
}

// An update that waits for a dependency is held until that arrives, so it cannot use up a small
// budget again and again.
func TestWaitingUpdateMakesRoom(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{Budget: 1, Order: engine.Span})
	a := w.nodes[0]
	first, then := clock.Replica{Node: "first"}, clock.Replica{Node: "then"}
	waits := []*model.Update{updateOf(then, 1, "k1"), updateOf(then, 2, "k2"), updateOf(then, 3, "k3")}
	waits[0].Deps = clock.NewDots([]clock.Dot{{Replica: first, Version: 1}})
	for _, b := range []message.Batch{batch(first, updateOf(first, 1, "j")), batch(then, waits...)} {
		for _, u := range b.Updates {
			w.recordUpdate(u)
		}
		inject(t, w, a, newMessage(message.Push, 1, b))
	}
	w.add("b")
	w.announce()
	w.converge(20 * time.Second)
}

// A dependency on a retired incarnation may be gone, so it is awaited only for Timeout. Each update
// gets its own timeout, regardless of how long earlier updates waited.
func TestDependencyTimeoutIsPerUpdate(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{Timeout: time.Second})
	n := w.nodes[0]
	living, retired, r := clock.Replica{Node: "living"}, clock.Replica{Node: "over", Epoch: 1}, clock.Replica{Node: "r"}
	n.e.SetPeer(w.now, "peer", engine.PeerAlive)
	one, two := updateOf(r, 1, "k1"), updateOf(r, 2, "k2")
	one.Deps, two.Deps = clock.NewDots([]clock.Dot{{Replica: living, Version: 1}}), clock.NewDots([]clock.Dot{{Replica: retired, Version: 1}})
	exchange := uint64(0)
	wantVersion := func(want clock.Version, why string, batches ...message.Batch) {
		t.Helper()
		exchange++
		m := newMessage(message.Push, exchange, batches...)
		m.Retired = []message.Retirement{{Node: retired.Node, Gone: retired.Epoch + 1}}
		inject(t, w, n, m)
		if got := n.e.Vector().Version(r); got != want {
			t.Fatalf("%s: got version %d, want %d", why, got, want)
		}
	}
	wantVersion(0, "the first one waits", batch(r, one, two))
	w.now = w.now.Add(2 * time.Second)
	wantVersion(1, "the first dependency has arrived", batch(living, updateOf(living, 1, "j")), batch(r, one, two))
	w.now = w.now.Add(time.Second / 2)
	wantVersion(1, "the second one waits", batch(r, one, two))
	w.now = w.now.Add(time.Second)
	wantVersion(2, "the second dependency has timed out", batch(r, one, two))
}

// An update waits for a dependency, which arrives. The update is overwritten before it is sent again. The next
// update gets a timeout of its own.
func TestDependencyTimeoutRestartsAfterArrival(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{Timeout: time.Second})
	n := w.nodes[0]
	n.e.SetPeer(w.now, "peer", engine.PeerAlive)
	retired := clock.Replica{Node: "retired", Epoch: 1}
	r := clock.Replica{Node: "r"}
	first := updateOf(r, 1, "k")
	first.Deps = clock.NewDots([]clock.Dot{{Replica: retired, Version: 1}})
	second := updateOf(r, 2, "k")
	second.Deps = clock.NewDots([]clock.Dot{{Replica: retired, Version: 2}})
	overwrite := message.Batch{Replica: r, Through: 2, Closed: true, Updates: []*model.Update{second}}

	for i, step := range []struct {
		batch message.Batch
		want  clock.Version
	}{
		{batch(r, first), 0},
		{batch(retired, updateOf(retired, 1, "j")), 0},
		{overwrite, 1},
		{overwrite, 2},
	} {
		m := newMessage(message.Push, uint64(i+1), step.batch)
		m.Retired = []message.Retirement{{Node: retired.Node, Gone: retired.Epoch + 1}}
		inject(t, w, n, m)
		if got := n.e.Vector().Version(r); got != step.want {
			t.Fatalf("after message %d: got version %d, want %d", i+1, got, step.want)
		}
		w.now = w.now.Add(2 * time.Second)
	}
}

// A dependency on a late update of a pruned incarnation is awaited if the incarnation can be revived.
func TestDependencyOnPrunedIncarnation(t *testing.T) {
	t.Parallel()
	pruned := clock.Replica{Node: "pruned", Epoch: 1}
	for _, tt := range []struct {
		name       string
		dependency clock.Version
		turn       uint64
		waits      bool
	}{
		{"within the pruning", 1, 0, false},
		{"late", 2, 0, true},
		{"late and sealed", 2, message.Sealed, false},
	} {
		w := newWorld(t, 1, 1, engine.Config{Timeout: time.Second})
		n := w.nodes[0]
		n.e.SetPeer(w.now, "peer", engine.PeerAlive)
		u := updateOf(clock.Replica{Node: "r"}, 1, "k")
		u.Deps = clock.NewDots([]clock.Dot{{Replica: pruned, Version: tt.dependency}})
		for i, want := range []bool{!tt.waits, true} {
			m := newMessage(message.Push, uint64(i+1), batch(u.Replica, u))
			m.Retired = []message.Retirement{{
				Node: pruned.Node, Vanished: []uint64{pruned.Epoch}, Prunings: []message.Pruning{{Epoch: pruned.Epoch, Version: 1, Turn: tt.turn}},
			}}
			inject(t, w, n, m)
			if got := n.e.Vector().Covers(u.Dot); got != want {
				t.Errorf("%s: applied = %t after %d timeouts, want %t", tt.name, got, i, want)
			}
			w.now = w.now.Add(time.Second)
		}
	}
}

// Many updates that wait for one dependency do not crowd it out. They are held, and peers send
// other updates first (R3).
func TestDependenciesComeFirst(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, engine.Config{Budget: 4000})
	w.skipChecks = true // too many updates to check after every event
	a, b, x := w.nodes[0], w.nodes[1], w.nodes[2]
	w.isolate(x)
	w.mustWrite(b, "s", "referent", "1")
	ref := clock.Dot{Replica: b.e.Self(), Version: 1}
	w.until(time.Minute, "a has the referent", func() bool { return a.e.Vector().Covers(ref) })
	const many = 500
	w.mustWriteDrafts(a, "s", drafts(many, func(i int) model.Draft {
		return model.Draft{Key: fmt.Append(nil, "k", i), Value: []byte(strings.Repeat("v", 100)), Deps: []clock.Dot{ref}}
	})...)
	w.until(time.Minute, "b has all updates of a", func() bool { return b.e.Vector().Version(a.e.Self()) == many })
	w.cut = nil
	w.until(10*time.Second, "x has the referent", func() bool { return x.e.Vector().Covers(ref) })
	w.converge(time.Minute)
}

// An update whose space exceeds MaxSpaces blocks only its own replica.
func TestMaxSpacesBlocksOnlyOneReplica(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 0, engine.Config{Budget: 2000})
	w.spaces = []string{"other", "s"}
	a, b := w.add("a"), w.add("b")
	w.spaces, w.cfg.MaxSpaces = []string{"s"}, 1
	x := w.add("x")
	w.skipChecks = true
	all := drafts(300, func(i int) model.Draft { return draft(fmt.Sprint("k", i), strings.Repeat("v", 100)) })
	w.mustWriteDrafts(a, "other", all...)
	w.mustWriteDrafts(b, "s", all...)
	w.announce()
	w.until(20*time.Second, "x has all updates of b", func() bool { return x.e.Vector().Version(b.e.Self()) == 300 })
	w.until(20*time.Second, "a has all updates of b", func() bool { return a.e.Vector().Version(b.e.Self()) == 300 })
	if got := x.e.Vector().Version(a.e.Self()); got != 0 {
		t.Errorf("x has version %d of the replica whose space has no room, want 0", got)
	}
}

// A refused batch does not answer the request for a gap. If it did, the next batch would cause another
// request, and two nodes would repeat the same transfer without a pause.
func TestRefusedBatchCausesNoPullLoop(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, collecting)
	refused := message.Batch{Replica: writer, Through: 2} // an open hole, outside any exchange
	afterGap := message.Batch{Replica: writer, From: 2, Through: 3}
	pulls := func() uint64 {
		inject(t, w, w.nodes[0], newMessage(message.Push, 1, refused))
		inject(t, w, w.nodes[0], newMessage(message.Push, 1, afterGap))
		return w.nodes[0].e.Stats().Pulls
	}
	if first, total := pulls(), pulls(); first != 1 || total != 1 {
		t.Errorf("%d pulls after the first transfer and %d after the second, want 1 and 1", first, total)
	}
}
