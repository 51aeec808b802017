package state

import (
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The successors of a hot key form a chain. One lookup compresses the path, so looking up all of
// its holes takes linear time (R3).
func TestSuccessorCompressesPath(t *testing.T) {
	t.Parallel()
	r := &Replica{}
	const last = maxRingSize
	r.Log.Insert(updates.Hashed{Update: &model.Update{Version: last}}, updates.NewHasher(""))
	for v := clock.Version(1); v < last; v++ {
		r.replacedIn(0).add(v, r, v+1, 2)
	}
	for v := clock.Version(1); v < last; v++ {
		if by, version, ok := r.successor(0, v); !ok || by != r || version != last {
			t.Fatalf("successor of %d: %v:%d, %t; want %d", v, by, version, ok, last)
		}
		for w := v; w < last; w++ {
			if got := r.replaced.at(w).version; got != last {
				t.Fatalf("after looking up the successor of %d, %d points to %d, want %d", v, w, got, last)
			}
		}
	}
}

// A cycle of replacements, which a faulty model can cause, has no successor, and the lookup
// terminates.
func TestSuccessorCycle(t *testing.T) {
	t.Parallel()
	a, b := &Replica{}, &Replica{}
	a.replacedIn(0).add(1, b, 1, 2)
	b.replacedIn(0).add(1, a, 1, 2)
	if by, version, ok := a.successor(0, 1); ok {
		t.Errorf("successor = %p:%d, want none", by, version)
	}
}

// A successor that was recorded in one era is unknown in the next, even after further replacements.
func TestSuccessorsAreForgotten(t *testing.T) {
	t.Parallel()
	r := &Replica{}
	r.Log.Insert(updates.Hashed{Update: &model.Update{Version: 3}}, updates.NewHasher(""))
	r.replacedIn(0).add(1, r, 3, 1)
	_, _, atOnce := r.successor(1, 1)
	r.replacedIn(1).add(2, r, 3, 1)
	_, _, later := r.successor(1, 1)
	if _, _, newer := r.successor(1, 2); atOnce || later || !newer {
		t.Errorf("old successor known: %t, and after another replacement: %t; new successor known: %t; want false, false, true", atOnce, later, newer)
	}
}

// The ring of replacements grows as needed and loses no entry until it reaches its maximum length,
// which is smaller if there are many replicas.
func TestReplacementsGrow(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ replicas, drops, length, known int }{
		{1, 1, 1, 1},
		{1, 2, 2, 2},
		{1, 100, 128, 100},
		{1, 1000, 256, 256},
		{4096, 1000, 256, 256},
		{4097, 1000, 128, 128},
		{100_000, 1, 1, 1},
		{100_000, 1000, 16, 16},
	} {
		t.Run(fmt.Sprint(tt.replicas, " replicas, ", tt.drops, " drops"), func(t *testing.T) {
			r := &Replica{Version: clock.Version(tt.drops + 1)}
			r.Log.Insert(updates.Hashed{Update: &model.Update{Version: r.Version}}, updates.NewHasher(""))
			for v := clock.Version(1); v < r.Version; v++ {
				r.replacedIn(0).add(v, r, r.Version, tt.replicas)
			}
			known := 0
			for v := clock.Version(1); v < r.Version; v++ {
				if by, next, ok := r.successor(0, v); ok {
					known++
					if by != r || next != r.Version {
						t.Fatalf("next of %d is %d, want %d", v, next, r.Version)
					}
				}
			}
			if len(*r.replacedIn(0)) != tt.length || known != tt.known {
				t.Errorf("length %d with %d known, want %d with %d", len(*r.replacedIn(0)), known, tt.length, tt.known)
			}
		})
	}
}
