//go:build long

package engine

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/lazy"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/state"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// In a large cluster, each node keeps a peer and a replica for every other node, so both must stay
// within their allocator size classes.
func TestPeersAndReplicasAreSmall(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		kind  reflect.Type
		limit uintptr
	}{
		{reflect.TypeFor[peer](), 208},
		{reflect.TypeFor[state.Replica](), 192},
	} {
		if tt.kind.Size() > tt.limit {
			t.Errorf("a %s has %d bytes, want %d at most", tt.kind.Name(), tt.kind.Size(), tt.limit)
		}
	}
}

// Removing a stream peer removes all of its state.
func TestRemovedStreamPeerIsForgotten(t *testing.T) {
	t.Parallel()
	p := &peer{name: "a", state: PeerRemoved}
	c := newPeerTable("b", "", func(_, _ string) uint64 { return 0 })
	c.add(p)
	c.setAttrs(p, peerAttrs{state: PeerAlive, role: streamPeer})
	c.setGoal(p, 0)
	if c.remove(p); p.isStreamPeer() || p.stream.Ptr != nil || len(c.streamPeers)+len(c.withGoal) > 0 {
		t.Errorf("after removal, the peer is %+v and the table is %+v; want no stream state", p, c)
	}
}

// A lazy value is allocated on the first edit, not on reads.
func TestLazy(t *testing.T) {
	t.Parallel()
	var r lazy.Value[peerProblems]
	if r.Get().models.types["space"] != "" || r.Ptr != nil {
		t.Error("get allocated the value")
	}
	r.IfAllocated(func(*peerProblems) { t.Error("IfAllocated edited a value that is not allocated") })
	at := time.Unix(1, 0)
	r.Edit().failedAt = at
	r.Edit().gapRepair.start(at)
	if got := r.Get(); got.failedAt != at || got.gapRepair.startedAt != at {
		t.Errorf("got %+v after two edits, want both applied", got)
	}
}

// A peer may name any number of spaces, but the model types of at most MaxSpaces are kept.
func TestTypesOfAPeerAreLimited(t *testing.T) {
	t.Parallel()
	e := &Engine{}
	e.cfg.MaxSpaces = 100
	p := &peer{}
	var hashes []message.SpaceHash
	for i := range 10_000 {
		hashes = append(hashes, message.SpaceHash{Space: fmt.Sprint(i), Type: "map"})
	}
	if e.checkModelTypes(p, hashes); len(p.problems.Get().models.types) != 100 {
		t.Errorf("%d types are kept, want 100", len(p.problems.Get().models.types))
	}
}

// An ACK shows this node's vector just as a SYN does, so an answered exchange counts too.
func TestAnsweredExchangeCounts(t *testing.T) {
	n := newResyncFixture(t, Config{})
	if n.hasExchanged {
		t.Fatal("hasExchanged is true before the first exchange")
	}

	n.answerSyn(t, 1)
	if !n.hasExchanged {
		t.Error("hasExchanged is false after this node has answered a SYN")
	}
}
