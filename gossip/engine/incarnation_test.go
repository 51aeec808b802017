//go:build long

package engine_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// If there is no room for another replica, a node keeps its current replica ID and its writes (R1).
func TestNewEpochNeedsRoom(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{MaxReplicas: 1})
	n := w.nodes[0]
	self := n.e.Self()
	w.mustWrite(n, "s", "k", "v")
	later := clock.Replica{Node: self.Node, Epoch: self.Epoch + 5}
	inject(t, w, n, syn(1, entry(later, 1)))
	inject(t, w, n, syn(2, entry(self, 9))) // another process writes with the same ID
	if n.e.Self() != self || n.e.Stats().Epochs != 0 || len(n.e.Retained(self)) != 1 {
		t.Errorf("Self = %v, want %v with its one update; it retains %v", n.e.Self(), self, n.e.Retained(self))
	}
	w.mustWrite(n, "s", "k", "again")
}

// A digest with many later incarnations of the node causes one new epoch, later than all of them.
// No further epoch starts until Timeout has passed (R1).
func TestOneNewEpochPerTimeout(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	self := n.e.Self()
	for range 100 {
		w.mustWrite(n, "s", "k", "v")
	}
	w.mustWrite(n, "s", "j", "v")
	var incarnations []message.DigestEntry
	last := self
	for range 300 {
		last.Epoch += 5
		incarnations = append(incarnations, entry(last, 1))
	}
	inject(t, w, n, syn(1, incarnations...))
	first := n.e.Self()
	if first.Epoch <= last.Epoch || n.e.Stats().Epochs != 1 {
		t.Fatalf("Self = %v after %d new epochs, want one new epoch after %v", first, n.e.Stats().Epochs, last)
	}
	if got := len(n.e.Retained(first)); got != 2 {
		t.Errorf("reissued %d updates, want the 2 live ones", got)
	}
	last.Epoch = first.Epoch + 1
	inject(t, w, n, syn(2, entry(last, 1)))
	if n.e.Self() != first {
		t.Errorf("Self = %v, want no second epoch before the timeout", n.e.Self())
	}
	w.now = w.now.Add(5 * time.Second)
	inject(t, w, n, syn(3, entry(last, 1)))
	if n.e.Self().Epoch <= last.Epoch {
		t.Errorf("Self = %v after the timeout, want an epoch after %v", n.e.Self(), last)
	}
}

// After a replica ID conflict, a node is dirty until it has the other writer's updates, even if its
// horizon already included that replica (R1, R4).
func TestReplicaIDConflictMakesNodeDirty(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	w.mustWrite(n, "s", "k", "mine")
	old := n.e.Self()
	inject(t, w, n, syn(7, entry(old, 1), entry(writer, 2)))
	inject(t, w, n, fin(7, batch(writer, update(2, "j"))))
	if !n.e.Clean() || n.e.Horizon().Version(old) != 1 {
		t.Fatalf("clean %t, horizon %v; want clean, with the node's own write in the horizon", n.e.Clean(), n.e.Horizon())
	}
	inject(t, w, n, syn(8, entry(old, 2), entry(writer, 2)))
	if n.e.Clean() || n.e.Self() == old {
		t.Fatalf("clean %t as %v after a replica ID conflict, want dirty with a new epoch", n.e.Clean(), n.e.Self())
	}
	inject(t, w, n, newMessage(message.Push, 9, batch(old, updateOf(old, 1, "q"), updateOf(old, 2, "r"))))
	if v := n.e.Vector(); v.Version(old) != 2 || v.Version(old) < n.e.Horizon().Version(old) || !n.e.IsUnsure() {
		t.Errorf("IsUnsure = %t at %v, want true with both updates of the other writer", n.e.IsUnsure(), v)
	}
	if u := n.models["s"].byKey["k"]; u == nil || u.Replica != n.e.Self() {
		t.Errorf("k = %v, want it reissued by %v", u, n.e.Self())
	}
}

// After a replica ID conflict, the other writer's update with the same dot is not the successor of
// the updates that this node superseded, so their holes are open (R3).
func TestReplicaIDConflictClosesNoHole(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	old := n.e.Self()
	inject(t, w, n, newMessage(message.Push, 1, batch(writer, update(1, "k"))))
	w.mustWrite(n, "s", "k", "mine") // supersedes writer:1
	more := newMessage(message.Push, 1, batch(writer, update(2, "j")))
	more.Batches[0].From = 1
	inject(t, w, n, more)
	inject(t, w, n, syn(5, entry(old, 2)))
	inject(t, w, n, newMessage(message.Push, 1, batch(old, updateOf(old, 1, "q"), updateOf(old, 2, "r"))))
	if got := n.e.Vector().Version(old); got != 2 {
		t.Fatalf("got version %d of the old replica, want 2", got)
	}
	ask := syn(6, entry(old, 2))
	ask.Credit = 1
	out := inject(t, w, n, ask)
	for _, b := range out.Send[0].Message.Batches {
		if b.Replica == writer && b.Closed {
			t.Errorf("batch %+v is closed, want open: the peer's update of %v is not the successor", b, old)
		}
	}
}

// A writer that sees one of its dots with different contents starts a new epoch. It reissues its
// own write and not the other writer's, whichever wins the fork (R1).
func TestWriterSeesItsFork(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"a", "b", "c", "d"} {
		w := newWorld(t, 1, 1, engine.Config{})
		n := w.nodes[0]
		w.mustWrite(n, "s", "k", "one")
		old := n.e.Self()
		inject(t, w, n, newMessage(message.Push, 1, batch(old, updateOf(old, 1, key))))
		if n.e.Self() == old || n.e.Stats().Forks != 1 {
			t.Fatalf("Self = %v (was %v) with %d forks, want a new epoch and 1 fork", n.e.Self(), old, n.e.Stats().Forks)
		}
		if u := n.models["s"].byKey["k"]; u == nil || string(u.Value) != "one" || u.Replica != n.e.Self() {
			t.Errorf("other writer set %q: k = %v, want it reissued by %v", key, u, n.e.Self())
		}
		if u := n.models["s"].byKey[key]; u != nil && u.Replica == n.e.Self() {
			t.Errorf("other writer set %q: the node reissued that write as %v", key, u.Dot)
		}
		w.mustWrite(n, "s", "k", "two")
		if got := n.e.Vector().Version(old); got > 1 {
			t.Errorf("the old replica is at version %d, want 1", got)
		}
	}
}

// A fork does not block replication. The replica's later writes arrive, even if the vectors
// differed when the fork was found, and all nodes converge (R1, R12).
func TestForkDoesNotBlockReplication(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, engine.Config{})
	a := w.nodes[0]
	w.mustWrite(a, "s", "k", "one")
	w.converge(time.Minute)
	w.skipChecks = true // one dot has two contents
	w.nodes[2].e.Replace(clock.Dot{Replica: a.e.Self(), Version: 1}, "another")
	for i := range 10 {
		w.mustWrite(w.nodes[i%3], "s", "later", "write")
		w.run(3 * time.Second)
	}
	w.waitHealed()
	forks := uint64(0)
	for _, n := range w.nodes {
		forks += n.e.Stats().Forks
		if n.models["s"].byKey["later"] == nil {
			t.Errorf("%s lacks the later write", n.name)
		}
	}
	if forks == 0 {
		t.Error("no fork was counted")
	}
}

// Two processes with the same name keep starting new epochs, but each adds at most one replica per
// Timeout (R1).
func TestTwoLiveNodesOfOneName(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, engine.Config{})
	w.skipChecks = true
	twin := w.start("n00", w.nodes[0].e.Self().Epoch+5, engine.Config{})
	w.nodes = append(w.nodes, twin)
	w.mustWrite(w.nodes[0], "s", "a", "1")
	w.mustWrite(twin, "s", "b", "1")
	w.announce()
	const seconds = 30
	for range seconds {
		w.run(time.Second)
		w.nodes[0], w.nodes[3] = w.nodes[3], w.nodes[0] // both receive messages sent to the name
	}
	for _, n := range []*node{w.nodes[0], w.nodes[3]} {
		if got := n.e.Stats().Epochs; got == 0 || got > seconds/5+1 {
			t.Errorf("got %d new epochs in %d seconds, want at least one, and at most one per 5 seconds", got, seconds)
		}
	}
	if got := w.nodes[1].e.Vector().Len(); got > 2*(seconds/5+2) {
		t.Errorf("got %d replicas of one name, want at most one per process and Timeout", got)
	}
}

// A hole that is closed for the receiver is open for its next incarnation, which starts empty. A
// message therefore names the incarnation that it is for (R4).
func TestMessageForEarlierIncarnation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 0, engine.Config{})
	a, b, x := w.add("a"), w.add("b"), w.add("x")
	w.announce()
	equal := func() {
		for !sameVector(a, b) {
			w.step()
		}
	}
	w.cutAllBut(a, b)
	w.mustWrite(a, "s", "k", "first")
	equal()
	w.mustWrite(b, "s", "k", "second") // supersedes a:1
	w.mustWrite(a, "s", "j", "other")
	equal()
	inject(t, w, x, newMessage(message.Push, 1, batch(b.e.Self(), b.e.Retained(b.e.Self())...)))
	var late []delivery
	w.intercept = func(m *message.Message, d *delivery) bool {
		for _, batch := range m.Batches {
			if d.to == "x" && batch.Closed {
				late = append(late, *d)
				return false
			}
		}
		return true
	}
	for w.cutAllBut(b, x); len(late) == 0; {
		w.step()
	}
	w.intercept, w.queue = nil, nil
	w.now = w.now.Add(time.Second)
	x = w.restart(x, uint64(w.now.UnixMilli()))
	w.deliver(late[0])
	if x.e.Vector().Len() != 0 {
		t.Errorf("the new incarnation applied %v from a message to the old one, want nothing", x.e.Vector())
	}
}

// A message for an earlier incarnation is also ignored if its sender has restarted since (R4).
func TestLateMessageForEarlierIncarnation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n, r := w.nodes[0], clock.Replica{Node: "r", Epoch: 1}
	later := syn(1)
	later.From.Epoch = 2
	inject(t, w, n, later)
	for _, tt := range []struct {
		to   uint64
		want clock.Version
	}{{n.e.Self().Epoch - 1, 0}, {n.e.Self().Epoch, 1}} {
		m := newMessage(message.Push, 1, message.Batch{Replica: r, Through: 1, Closed: true})
		m.To = tt.to
		if _, err := n.e.Step(w.now, m); err != nil {
			t.Fatal(err)
		}
		if got := n.e.Vector().Version(r); got != tt.want {
			t.Errorf("message to epoch %d: got version %d, want %d", tt.to, got, tt.want)
		}
	}
}

// A batch of the node's own replica that goes beyond its last write reveals a replica ID conflict,
// as a digest does. The node starts a new epoch and reissues its writes (R1).
func TestReplicaIDConflictInBatch(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	w.mustWrite(n, "s", "k", "mine")
	old := n.e.Self()
	inject(t, w, n, newMessage(message.Push, 1, batch(old, updateOf(old, 1, "q"), updateOf(old, 2, "r"))))
	if n.e.Self() == old || n.e.Stats().Epochs != 1 {
		t.Fatalf("Self = %v (was %v) after %d new epochs, want 1", n.e.Self(), old, n.e.Stats().Epochs)
	}
	if u := n.models["s"].byKey["k"]; u == nil || u.Replica != n.e.Self() || string(u.Value) != "mine" {
		t.Errorf("k = %v, want it reissued by %v", u, n.e.Self())
	}
	if u := n.models["s"].byKey["r"]; u != nil {
		t.Errorf("the other writer's update %v was applied", u.Dot)
	}
}

// The same side of a fork wins in either order of arrival, and the loser changes nothing (R1).
func TestForkWinnerIsDeterministic(t *testing.T) {
	t.Parallel()
	var winners []string
	for _, keys := range [][]string{{"a", "b"}, {"b", "a"}} {
		w := newWorld(t, 1, 1, engine.Config{})
		n := w.nodes[0]
		inject(t, w, n, newMessage(message.Push, 1, batch(writer, update(1, keys[0]))))
		out := inject(t, w, n, newMessage(message.Push, 1, batch(writer, update(1, keys[1]))))
		if got := n.e.Stats().Forks; got != 1 {
			t.Errorf("order %v: got %d forks, want 1", keys, got)
		}
		key := string(n.e.Retained(writer)[0].Key)
		if len(n.e.Retained(writer)) != 1 || n.models["s"].byKey[key] == nil || len(n.models["s"].byKey) != 1 {
			t.Errorf("order %v: the node retains %v and the model has %v, want the same single update", keys, n.e.Retained(writer), n.models["s"].byKey)
		}
		if changed := len(out.Changed) > 0; changed != (key == keys[1]) {
			t.Errorf("order %v: %s won and the second update changed %v, want changes only if it won", keys, key, out.Changed)
		}
		winners = append(winners, key)
	}
	if winners[0] != winners[1] {
		t.Errorf("the winners are %v, want the same in both orders", winners)
	}
}

// Two nodes whose wall clocks stepped back each mistake the other for an earlier incarnation. Each
// learns from the other's answer that it needs a new epoch (R1).
func TestTwoNodesWithStaleEpochs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{})
	for _, n := range w.nodes {
		w.mustWrite(n, "s", n.name, "first")
	}
	w.converge(10 * time.Second)
	incarnations := []clock.Replica{w.nodes[0].e.Self(), w.nodes[1].e.Self()}
	for _, n := range slices.Clone(w.nodes) {
		w.restart(n, n.e.Self().Epoch-1000)
	}
	w.announce()
	for i, n := range w.nodes { // a delayed SYN of the peer's previous incarnation
		m := syn(1000)
		m.From, m.HLC = incarnations[1-i], clock.TimestampOf(w.now)
		inject(t, w, n, m)
	}
	for _, n := range w.nodes {
		w.mustWrite(n, "s", n.name, "second")
	}
	w.converge(20 * time.Second)
}

// A node that restarts with an earlier epoch than the cluster knows, or with a replica ID that was
// used before, starts a new epoch and reissues its writes (R1).
func TestNewEpoch(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{})
	a := w.nodes[0]
	w.mustWrite(a, "s", "before", "crash")
	w.converge(10 * time.Second)
	old := a.e.Self()
	start := w.now
	w.nodes = w.nodes[1:]
	for _, back := range []time.Duration{time.Hour, 0} { // first the wall clock steps back, then an epoch is reused
		now := w.now
		w.now = start.Add(-back)
		if back == 0 {
			w.now = time.UnixMilli(int64(old.Epoch))
		}
		n := w.add("n00")
		w.now = now
		w.skipChecks = back == 0 // a reused epoch causes a fork, which the node must resolve
		w.mustWrite(n, "s", "again", fmt.Sprint("later", back))
		w.announce()
		w.converge(time.Minute)
		w.run(5 * time.Second)
		if n.e.Self().Epoch <= old.Epoch || n.e.Stats().Epochs == 0 {
			t.Fatalf("Self = %v, want an epoch after %v; %d new epochs", n.e.Self(), old, n.e.Stats().Epochs)
		}
		for _, m := range w.nodes {
			if u := m.models["s"].byKey["again"]; u == nil || string(u.Value) != fmt.Sprint("later", back) {
				t.Fatalf("%s has %v, want the write from after the restart", m.name, u)
			}
			if m.models["s"].byKey["before"] == nil {
				t.Fatalf("%s lost the write from before the restart", m.name)
			}
			if err := m.e.Check(); err != nil {
				t.Fatal(err)
			}
		}
		w.mustWrite(n, "s", "more", "than the twin will have")
		w.converge(time.Minute)
		old = n.e.Self()
		w.nodes = w.nodes[:1]
	}
}

// Two incarnations of a node whose wall clock stepped back choose different epochs, because the
// first one's updates may still be in flight (R1).
func TestNewEpochsDiffer(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	later := clock.Replica{Node: n.name, Epoch: n.e.Self().Epoch + 60_000}
	taken := map[clock.Replica]bool{}
	for i := range 3 {
		inject(t, w, n, syn(uint64(i+1), entry(later, 5)))
		if taken[n.e.Self()] {
			t.Errorf("incarnation %d reuses the ID %v", i+1, n.e.Self())
		}
		taken[n.e.Self()] = true
		w.mustWrite(n, "s", "k", fmt.Sprint(i))
		w.now = w.now.Add(time.Second)
		n = w.restart(n, uint64(w.now.UnixMilli()))
	}
}

// Incarnations whose wall clock stepped back to the same millisecond usually choose different
// epochs, even if they never learn of each other (R1).
func TestNewEpochIsRandomized(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	first := n.e.Self().Epoch
	w.now = w.now.Add(time.Minute)
	taken := map[uint64]bool{}
	for i := range 20 {
		inject(t, w, n, syn(uint64(i+1), entry(n.e.Self(), 5)))
		taken[n.e.Self().Epoch] = true
		n = w.restart(n, first)
	}
	if len(taken) < 10 {
		t.Errorf("20 incarnations chose %d distinct epochs, want at least 10: %v", len(taken), taken)
	}
}

// vmRestore describes how a machine is restored from a snapshot that includes its memory.
type vmRestore struct {
	wrote     bool // the node wrote more after the snapshot
	restarted bool // the node restarted after the snapshot
	late      bool // its last write before the snapshot was unpublished
	frozen    bool // its clock resumes from the time of the snapshot
	alone     bool // it writes before it hears from any peer
}

// A machine is restored with its memory, so its node resumes an incarnation that other nodes know
// to have advanced. Keys that were deleted or overwritten in the meantime stay that way, and the
// node's new writes are kept.
func TestRestoredWithItsMemory(t *testing.T) {
	t.Parallel()
	for i := range 1 << 5 {
		how := vmRestore{i&1 > 0, i&2 > 0, i&4 > 0, i&8 > 0, i&16 > 0}
		t.Run(fmt.Sprintf("%+v", how), func(t *testing.T) {
			t.Parallel()
			how.run(t)
		})
	}
}

// mustConfirmKey waits until all nodes have confirmed n's writes, and checks that they have key.
func (w *world) mustConfirmKey(n *node, key string) {
	w.t.Helper()
	q := w.requestAcks(n, engine.All)
	w.until(time.Minute, key+" is confirmed", func() bool { return n.e.IsConfirmed(w.clock(n), q) })
	n.e.EndInquiries()
	for _, m := range w.nodes {
		if m.models["s"].byKey[key] == nil {
			w.t.Errorf("%s is confirmed, but %s lacks it", key, m.name)
		}
	}
}

func (how vmRestore) run(t *testing.T) {
	begin := func() *world { // deterministic, so two calls give identical worlds
		w := newWorld(t, 1, 3, collecting)
		w.skipChecks = true // one dot may have two contents
		a, b := w.nodes[0], w.nodes[1]
		w.mustWrite(a, "s", "kept", "v")
		w.mustWrite(a, "s", "deleted", "v")
		w.mustWrite(a, "s", "changed", "old")
		w.mustWrite(b, "s", "deleted, too", "v")
		w.converge(time.Minute)
		w.run(5 * time.Second)
		if how.late {
			w.mustWrite(a, "s", "late", "v")
		}
		return w
	}
	w, earlier := begin(), begin()
	want := map[string]string{"kept": "v", "changed": "new", "new": "v"}
	w.converge(time.Minute)
	b := w.nodes[1]
	for _, key := range []string{"deleted", "deleted, too", "late"} {
		w.mustWrite(b, "s", key, "")
	}
	w.mustWrite(b, "s", "changed", "new")
	w.converge(time.Minute)
	if how.restarted {
		w.restart(w.nodes[0], w.nodes[0].e.Self().Epoch+1000)
		w.announce()
		w.converge(time.Minute)
	}
	if how.wrote {
		for i := range 5 {
			w.mustWrite(w.nodes[0], "s", "more", fmt.Sprint(i))
		}
		want["more"] = "4"
	}
	w.until(time.Minute, "the tombstones are collected", func() bool { return w.equal() && w.tombstones() == 0 })
	w.run(time.Minute)

	a := earlier.nodes[0]
	if how.frozen {
		a.skew = earlier.now.Sub(w.now)
	}
	w.nodes[0] = a
	if how.alone {
		w.mustWrite(a, "s", "alone", "v")
		if !how.wrote || !how.frozen || how.restarted { // otherwise it looks like a later write that was deleted
			want["alone"] = "v"
			w.mustConfirmKey(a, "alone")
		}
	}
	w.run(10 * time.Second)
	w.mustWrite(a, "s", "new", "v")
	w.converge(time.Minute)
	w.run(time.Minute)
	for _, n := range w.nodes {
		shown := n.models["s"].byKey
		for key, u := range shown {
			if !u.IsTombstone() && want[key] != string(u.Value) {
				t.Errorf("%s has %q = %q, want %q", n.name, key, u.Value, want[key])
			}
		}
		for key := range want {
			if u := shown[key]; u == nil || u.IsTombstone() {
				t.Errorf("%s lacks %q", n.name, key)
			}
		}
	}
}
