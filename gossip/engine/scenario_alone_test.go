package engine_test

import (
	"testing"
	"time"
)

// A node that may show what was deleted waits for somebody who can tell. One that is alone,
// and knows of nobody else, is clean without, and goes on collecting.
func TestAloneNobodyIsWaitedFor(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, collecting)
	n := w.nodes[0]
	w.mustWrite(n, "s", "deleted", "value")
	w.mustWrite(n, "s", "kept", "value")
	w.mustWrite(n, "s", "deleted", "")
	w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })
	w.relay(n)
	w.attach(n) // what it retains may be dead, for all it can tell
	if n.e.Clean() {
		t.Fatal("clean after it has attached a space of which something was collected")
	}
	w.until(time.Minute, "it is clean", n.e.Clean)
	w.mustWrite(n, "s", "kept", "")
	w.until(time.Minute, "the other tombstone is collected", func() bool { return w.tombstones() == 0 })
}
