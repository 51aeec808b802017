//go:build long

package engine_test

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A shadow is a delete that a node no longer retains, but remembers for as long as it needs a
// resync. The tests in this file cover the ways in which such a node can drop a delete.

// shadowDeleter is the replica that deletes the value of writer.
var shadowDeleter = clock.Replica{Node: "deleter", Epoch: 1}

// shadowHistory returns three updates to one key of a model.Register in space "r": a value, its
// tombstone, and a replacement. All members had applied the tombstone when the replacement was
// written, so the context of the replacement does not name the deleted value.
func shadowHistory() (deleted, tombstone, replacement *model.Update) {
	after := func(u *model.Update) clock.Vector { return clock.NewVector([]clock.Entry{clock.Entry(u.Dot)}) }
	at := clock.TimestampOf(startTime)
	deleted = &model.Update{
		Replica: writer, Version: 1, Time: at + 1, Space: "r", Key: []byte("k"), Value: []byte("deleted"),
	}
	tombstone = &model.Update{
		Replica: shadowDeleter, Version: 1, Time: at + 2, Space: "r", Key: []byte("k"), Kind: model.Tombstone,
		Context: after(deleted),
	}
	replacement = &model.Update{
		Replica: shadowDeleter, Version: 2, Time: at + 3, Space: "r", Key: []byte("k"), Value: []byte("new"),
		Context: after(tombstone),
	}
	return deleted, tombstone, replacement
}

// shadowRegister attaches a model.Register to space "r" of n, and returns a function that reads the
// values of the key that shadowHistory writes.
func shadowRegister(t *testing.T, n *node) (values func() []string) {
	t.Helper()
	m := &model.Register[string]{}
	if err := m.Bind(noHost{}); err != nil {
		t.Fatal(err)
	}
	if err := n.e.Attach("r", m); err != nil {
		t.Fatal(err)
	}
	return func() (all []string) {
		for _, s := range m.Values("k") {
			all = append(all, s.Value)
		}
		return all
	}
}

// shadowPush delivers updates to n in order, each in its own message.
func shadowPush(t *testing.T, w *world, n *node, all ...*model.Update) {
	t.Helper()
	for _, u := range all {
		b := batch(u.Replica, u)
		b.From = u.Version - 1
		inject(t, w, n, newMessage(message.Push, 1, b))
	}
}

// A new node receives a tombstone and its replacement before the value that the tombstone deleted.
// The replacement does not name that value, so the node must remember the tombstone. Otherwise it
// would show the deleted value next to the new one.
func TestShadowRejectsValueThatArrivesLast(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, collecting)
	n := w.nodes[0]
	values := shadowRegister(t, n)
	deleted, tombstone, replacement := shadowHistory()

	shadowPush(t, w, n, tombstone, replacement)
	if n.e.Clean() {
		t.Error("the node is clean before the deleted value has arrived, want it to need a resync")
	}
	shadowPush(t, w, n, deleted)
	if got, want := values(), []string{"new"}; !slices.Equal(got, want) {
		t.Errorf("values = %q, want %q", got, want)
	}
}

// A node that needs a resync applies a value, its tombstone, and the tombstone's replacement. It
// then resyncs with a relay, which received a hole in place of the tombstone and still has the value.
// The node's accounted vector does not cover the value, so only the dropped tombstone shows that the
// value is dead. Without it, the node would take the deleted value back from the relay.
func TestShadowRejectsValueFromRelay(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, collecting)
	n, relay := w.nodes[0], w.nodes[1]
	values := shadowRegister(t, n)
	deleted, tombstone, replacement := shadowHistory()

	n.e.RequireResync()
	shadowPush(t, w, n, deleted, tombstone, replacement)
	withHole := batch(shadowDeleter, replacement)
	withHole.Closed = true
	inject(t, w, relay, newMessage(message.Push, 1, withHole, batch(writer, deleted)))
	wantSameVector(t, n, relay)

	w.until(time.Minute, "the node has resynced with the relay", func() bool { return n.e.Stats().Rebased > 0 })
	w.drain()
	if got, want := values(), []string{"new"}; !slices.Equal(got, want) {
		t.Errorf("values = %q, want %q", got, want)
	}
}

// A node that needs a resync retains a delete whose replica is then pruned. The node drops the
// delete when it resyncs, and its peer, which missed the delete, still has the value. The node's
// accounted vector does not cover the value, so it must remember the delete. Otherwise it would take
// the value back. An expired update deletes the value that it replaced in the same way.
func TestShadowOutlivesPrunedReplica(t *testing.T) {
	t.Parallel()
	for name, makeDelete := range map[string]func(*model.Update){
		"tombstone": func(u *model.Update) { u.Kind, u.Value = model.Tombstone, nil },
		"expired":   func(u *model.Update) { u.Expires = u.Time.Add(time.Millisecond) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 1, 2, collecting)
			w.skipChecks = true // the oracle does not know the injected updates
			n, stale := w.nodes[0], w.nodes[1]
			w.advance(time.Second)
			value, del := update(1, "k"), updateOf(shadowDeleter, 1, "k")
			del.Time = value.Time + 1
			makeDelete(del)

			n.e.RequireResync()
			shadowPush(t, w, n, value, del)
			shadowPush(t, w, stale, value)
			pruneAnnounce(t, w, shadowDeleter, 1, n, stale)
			w.until(time.Minute, "both nodes are clean and have dropped the key", func() bool {
				if u := n.models["s"].byKey["k"]; u != nil && u.Dot == value.Dot {
					t.Fatal("the deleted value is back")
				}
				return w.equal() && n.valueOf("k") == "" && stale.valueOf("k") == ""
			})
		})
	}
}
