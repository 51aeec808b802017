package engine_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// vmRestore describes how a machine is restored from a snapshot that includes its memory.
type rewound struct {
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
		how := rewound{i&1 > 0, i&2 > 0, i&4 > 0, i&8 > 0, i&16 > 0}
		t.Run(fmt.Sprintf("%+v", how), func(t *testing.T) {
			t.Parallel()
			how.run(t)
		})
	}
}

// mustConfirmKey waits until all nodes have confirmed n's writes, and checks that they have key.
func (w *world) confirmed(n *node, key string) {
	w.t.Helper()
	q := w.inquire(n, engine.All)
	w.until(time.Minute, key+" is confirmed", func() bool { return n.e.IsConfirmed(w.clock(n), q) })
	n.e.EndInquiries()
	for _, m := range w.nodes {
		if m.models["s"].byKey[key] == nil {
			w.t.Errorf("%s is confirmed, but %s lacks it", key, m.name)
		}
	}
}

func (how rewound) run(t *testing.T) {
	begin := func() *world { // deterministic, so two calls give identical worlds
		w := newWorld(t, 1, 3, collecting)
		w.lax = true // one dot may have two contents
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
			w.confirmed(a, "alone")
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
				t.Errorf("%s shows %q = %q, want %q", n.name, key, u.Value, want[key])
			}
		}
		for key := range want {
			if u := shown[key]; u == nil || u.IsTombstone() {
				t.Errorf("%s does not show %q", n.name, key)
			}
		}
	}
}
