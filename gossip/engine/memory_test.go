package engine

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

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
			r := &replica{version: clock.Version(tt.drops + 1)}
			r.log.Insert(updates.Owned{Entry: updates.Entry{Update: &model.Update{Dot: clock.Dot{Version: r.version}}}}, updates.NewHasher(""))
			for v := clock.Version(1); v < r.version; v++ {
				r.replacedIn(0).add(v, r, r.version, tt.replicas)
			}
			known := 0
			for v := clock.Version(1); v < r.version; v++ {
				if by, next, ok := r.successor(0, v); ok {
					known++
					if by != r || next != r.version {
						t.Fatalf("next of %d is %d, want %d", v, next, r.version)
					}
				}
			}
			if len(*r.replacedIn(0)) != tt.length || known != tt.known {
				t.Errorf("length %d with %d known, want %d with %d", len(*r.replacedIn(0)), known, tt.length, tt.known)
			}
		})
	}
}

// In a large cluster, each node keeps a peer and a replica for every other node, so both must stay
// within their allocator size classes.
func TestPeersAndReplicasAreSmall(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		kind reflect.Type
		most uintptr
	}{
		{reflect.TypeFor[peer](), 208},
		{reflect.TypeFor[replica](), 192},
	} {
		if tt.kind.Size() > tt.most {
			t.Errorf("a %s has %d bytes, want %d at most", tt.kind.Name(), tt.kind.Size(), tt.most)
		}
	}
}

// Removing a stream peer removes all of its state.
func TestGuestIsForgotten(t *testing.T) {
	t.Parallel()
	p := &peer{name: "a", state: PeerRemoved}
	c := newPeerTable("b", func(_, _ string) uint64 { return 0 })
	c.add(p)
	c.setRole(p, streamPeer)
	c.setGoal(p)
	if c.remove(p); p.isStreamPeer() || p.stream.ptr != nil || len(c.streamPeers)+len(c.withGoal) > 0 {
		t.Errorf("after removal, the peer is %+v and the table is %+v; want no stream state", p, c)
	}
}

// A lazy value is allocated on the first edit, not on reads.
func TestRare(t *testing.T) {
	t.Parallel()
	var r lazy[peerProblems]
	if r.get().modelTypes["space"] != "" || r.ptr != nil {
		t.Error("get allocated the value")
	}
	at := time.Unix(1, 0)
	r.edit().failedAt = at
	r.edit().gapRepairAt = at
	if got := r.get(); got.failedAt != at || got.gapRepairAt != at {
		t.Errorf("got %+v after two edits, want both applied", got)
	}
}
