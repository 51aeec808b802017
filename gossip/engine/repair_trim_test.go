//go:build long

package engine_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A relay drops what its peers have overwritten, deleted, or expired, even while writes never pause. It
// stays clean meanwhile, and reports no repair.
func TestRelayIsTrimmed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, collecting)
	writer, relay := w.nodes[0], w.nodes[2]
	w.detach(relay)
	w.connect()
	w.writeTTL(writer, "expires", time.Second)
	w.mustWrite(writer, "s", "deleted", "value")
	w.mustWrite(writer, "s", "deleted", "")
	w.faults.delay = 20 * time.Millisecond
	most := 0
	for i := range 3000 {
		w.mustWrite(writer, "s", "k", fmt.Sprint(i))
		w.advance(10 * time.Millisecond)
		if most = max(most, relay.status().Updates); relay.e.IsUnsure() {
			t.Fatal("the relay needs a resync")
		}
	}
	w.until(time.Minute, "the relay retains only the live value", func() bool { return relay.status().Updates == 1 })
	if s := relay.e.Stats(); most > 1000 || s.Repairs+s.Resets > 0 {
		t.Errorf("the relay retained up to %d updates, with %d repairs and %d resets; want at most 1000, and none", most, s.Repairs, s.Resets)
	}
	w.attach(relay)
	w.converge(time.Minute)
	w.wantEverywhere("k", "2999")
}

// The other nodes prune the incarnation that wrote a tombstone, while a relay retains both that and the
// deleted value. Even if it never gets to trim them, the relay must not pass on the value alone.
func TestRelayKeepsTombstoneOfPrunedIncarnation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, collecting)
	w.skipChecks = true // the oracle does not know the deletes of a pruned replica
	author, deleter, relay := w.nodes[0], w.nodes[1], w.nodes[2]
	w.detach(relay)
	w.intercept = func(m *message.Message, _ *delivery) bool { return m.Kind != message.Repair }
	w.mustWrite(author, "s", "k", "value")
	w.converge(time.Minute)
	w.mustWrite(deleter, "s", "k", "")
	w.converge(time.Minute)
	former := deleter.e.Self()
	deleter = w.restart(deleter, former.Epoch+1)
	w.announce()
	w.until(time.Minute, "the relay has learned of the pruning", func() bool { return len(relay.e.Retired()) > 0 })

	w.intercept, w.queue = nil, nil
	w.crash(author)
	w.crash(deleter)
	w.add("new1")
	n := w.add("new2")
	w.announce()
	w.advance(2 * time.Minute)
	if got := n.valueOf("k"); got != "" || !n.e.Clean() {
		t.Errorf("a new node has k = %q, clean %t; want the key deleted, and clean", got, n.e.Clean())
	}
}

// A peer that prunes an incarnation during a trim no longer answers for it. The relay must then keep the
// tombstone too, because it has not learned that the incarnation's value is dead.
func TestTrimEndsIfPeerPrunes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, collecting)
	author, deleter, relay := w.nodes[0], w.nodes[1], w.nodes[2]
	w.detach(relay)
	w.intercept = func(m *message.Message, _ *delivery) bool { return m.Kind != message.Repair }
	w.mustWrite(author, "s", "k", "value")
	w.converge(time.Minute)
	w.mustWrite(deleter, "s", "k", "")
	w.until(time.Minute, "the tombstone is collected", func() bool { return relay.status().Updates == 2 && w.tombstones() == 1 })
	w.advance(10 * time.Second)

	pruned := false
	w.intercept = func(m *message.Message, d *delivery) bool {
		if m.Kind == message.Repair && m.Repair.Phase == message.RepairDiffer {
			pruned = true
			m.Repair.Hashes = slices.DeleteFunc(m.Repair.Hashes, func(h message.ReplicaHash) bool { return h.Replica == author.e.Self() })
		} else if pruned && m.Kind == message.Ack && m.From != relay.e.Self() {
			m.RetiredSum++
		}
		d.bytes = w.codec.Encode(m)
		return true
	}
	w.until(5*time.Minute, "the relay has started a trim", func() bool { return pruned })
	if w.advance(10 * time.Second); relay.status().Updates != 2 {
		t.Errorf("the relay retains %d updates, want the value and its tombstone", relay.status().Updates)
	}
}

// A clean relay can complete a resync. Otherwise a node would have to survey all members, and would stay
// dirty while one of them is down.
func TestRelayMakesNodeClean(t *testing.T) {
	t.Parallel()
	for _, attached := range []bool{true, false} {
		w := newWorld(t, 1, 3, collecting)
		n, relay := w.nodes[0], w.nodes[1]
		w.mustWrite(n, "s", "k", "value")
		w.converge(time.Minute)
		if w.detach(relay); !attached {
			w.detach(n)
		}
		w.crash(w.nodes[2])
		w.announce()
		n.e.RequireResync()
		w.until(collecting.RemoveAfter/2, "the node is clean", n.e.Clean)
	}
}

// A relay passes on a chain of three updates whose last has a short context. In whatever order they
// arrive, the first one must not be shown beside the last.
func TestRelayedChainInAnyOrder(t *testing.T) {
	t.Parallel()
	first, second, third := shadowHistory()
	second.Kind, second.Value = first.Kind, []byte("second")
	third.Dot = clock.Dot{Replica: clock.Replica{Node: "third", Epoch: 1}, Version: 1}
	all := []message.Batch{batch(first.Replica, first), batch(second.Replica, second), batch(third.Replica, third)}
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		w := newWorld(t, 1, 1, collecting)
		n := w.nodes[0]
		values := shadowRegister(t, n)
		for _, i := range order {
			m := newMessage(message.Push, 1, all[i])
			m.Relays = true
			inject(t, w, n, m)
		}
		if got := values(); len(got) != 1 {
			t.Errorf("in the order %v, the register has %q, want one value", order, got)
		}
	}
}

// startRelaying makes n a relay in a manual world. Its first trim is due in its third syncOnce.
func (w *world) startRelaying(n *node) {
	w.detach(n)
	w.tickUnheard(n) // computes the report interval, on which the schedule of trims depends
}

// trimAround makes relay start a trim with peer, calls event before the two compare their updates, and
// then lets the trim finish. The trim must be due.
func (w *world) trimAround(relay, peer *node, event func()) {
	w.t.Helper()
	var held []delivery
	w.intercept = func(m *message.Message, d *delivery) bool {
		if m.Kind == message.Repair {
			held = append(held, *d)
		}
		return m.Kind != message.Repair
	}
	if w.syncOnce(relay, peer); len(held) == 0 {
		w.t.Fatal("the relay has not started a trim")
	}
	event()
	w.intercept, w.queue = nil, held
	w.drain()
}

// A trim compares only the updates that the peer had at its start. If a deleted value is not among them,
// the relay must keep the tombstone, even though the peer has collected it.
func TestTrimKeepsTombstoneOfUncomparedValue(t *testing.T) {
	t.Parallel()
	w := newManualWorld(t, 3)
	author, deleter, relay := w.nodes[0], w.nodes[1], w.nodes[2]
	w.startRelaying(relay)
	w.mustWrite(deleter, "s", "earlier", "")
	w.now = w.now.Add(time.Second)
	w.mustWrite(author, "s", "k", "value")
	w.now = w.now.Add(time.Second)
	w.mustWrite(deleter, "s", "k", "")
	w.syncOnce(relay, deleter)
	w.syncOnce(relay, author)

	w.trimAround(relay, deleter, func() { w.forceCollection(deleter) })
	w.attach(relay)
	if got := relay.valueOf("k"); got != "" {
		t.Errorf("the relay has k = %q after the trim, want the key deleted", got)
	}
	if got := relay.e.Stats().Trimmed; got != 1 {
		t.Errorf("the relay dropped %d updates, want only the tombstone that is earlier than the value", got)
	}
}

// A peer that loses a damaged update during a trim appears to report the update as dead. The relay must
// keep it, because it may have the last copy.
func TestTrimKeepsValueThatPeerLoses(t *testing.T) {
	t.Parallel()
	w := newManualWorld(t, 2)
	peer, relay := w.nodes[0], w.nodes[1]
	w.startRelaying(relay)
	u := update(1, "k")
	shadowPush(t, w, peer, u)
	w.syncOnce(relay, peer)
	w.syncOnce(relay, peer)

	w.trimAround(relay, peer, func() { peer.e.DiscardDamaged(u.Dot) })
	w.attach(relay)
	w.converge(time.Minute)
	w.wantEverywhere("k", "v1")
}

// An overwritten value is live again if its successor loses a fork. A relay that learns of that during a
// trim must keep the value, although the peer still considers it dead.
func TestTrimKeepsValueWhoseSuccessorIsWithdrawn(t *testing.T) {
	t.Parallel()
	w := newManualWorld(t, 2)
	peer, relay := w.nodes[0], w.nodes[1]
	w.startRelaying(relay)
	for _, u := range []*model.Update{update(1, "k"), update(2, "k")} {
		shadowPush(t, w, peer, u)
		w.syncOnce(relay, peer)
	}

	w.trimAround(relay, peer, func() {
		for i := 0; !relay.e.IsUnsure(); i++ { // the larger content hash wins a fork
			if i == 1000 {
				t.Fatal("no fork has replaced the successor")
			}
			shadowPush(t, w, relay, update(2, fmt.Sprint("other", i)))
		}
	})
	w.attach(relay)
	if got := relay.valueOf("k"); got != "v1" {
		t.Errorf("the relay has k = %q after the trim, want v1", got)
	}
}

// A relay sends a deleted value in a comparison, and then drops it together with its tombstone,
// which the peer has yet to ask for. That comparison must not make the peer clean.
func TestResyncOutlastsTrimOfRelay(t *testing.T) {
	t.Parallel()
	w := newManualWorld(t, 4)
	author, deleter, relay, newcomer := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
	w.startRelaying(relay)
	w.mustWrite(author, "s", "kept", "value")
	w.syncOnce(newcomer, author)
	w.mustWrite(author, "s", "k", "value")
	w.syncOnce(deleter, author)
	w.syncOnce(relay, author)
	w.mustWrite(deleter, "s", "k", "")
	w.syncOnce(author, deleter)
	w.syncOnce(deleter, relay)
	w.forceCollection(author)
	w.forceCollection(deleter)

	// The newcomer gets the whole vector, but its resync breaks off before the comparison.
	w.intercept = func(m *message.Message, _ *delivery) bool { return m.Kind != message.Repair }
	w.resyncOnce(newcomer, deleter)
	w.now = w.now.Add(2 * time.Second)
	w.tickUnheard(newcomer)

	var held []delivery
	w.intercept = func(m *message.Message, d *delivery) bool {
		asksForTombstone := m.Kind == message.Repair && m.From == newcomer.e.Self() &&
			m.Repair.Phase == message.RepairAsk && m.Repair.Range.Replica == deleter.e.Self()
		if asksForTombstone {
			held = append(held, *d)
		}
		return !asksForTombstone
	}
	w.syncOnce(newcomer, relay)
	for range 3 {
		w.syncOnce(relay, author)
	}
	if len(held) == 0 || newcomer.valueOf("k") == "" || relay.status().Updates != 1 {
		t.Fatalf("%d requests are held, the newcomer has k = %q, and the relay retains %d updates; want some, the value, and 1",
			len(held), newcomer.valueOf("k"), relay.status().Updates)
	}

	w.intercept = nil
	w.queue = held
	w.drain()
	wantDirtyOrDeleted(t, newcomer, "k")

	w.resyncOnce(newcomer, relay)
	if got := newcomer.valueOf("k"); got != "" || !newcomer.e.Clean() {
		t.Errorf("after another resync, the newcomer has k = %q, clean %t; want the key deleted, and clean", got, newcomer.e.Clean())
	}
}
