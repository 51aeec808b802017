package engine_test

import (
	"testing"
	"time"
)

// A node that may retain deleted values normally waits for a peer to resync with. A node without
// peers becomes clean by itself and continues to collect.
func TestAloneNobodyIsWaitedFor(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, collecting)
	n := w.nodes[0]
	w.mustWrite(n, "s", "deleted", "value")
	w.mustWrite(n, "s", "kept", "value")
	w.mustWrite(n, "s", "deleted", "")
	w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })
	w.relay(n)
	w.attach(n) // its updates may be dead, as far as it can tell
	if n.e.Clean() {
		t.Fatal("the node is clean after attaching a space with collected tombstones, want dirty")
	}
	w.until(time.Minute, "the node is clean", n.e.Clean)
	w.mustWrite(n, "s", "kept", "")
	w.until(time.Minute, "the other tombstone is collected", func() bool { return w.tombstones() == 0 })
}
