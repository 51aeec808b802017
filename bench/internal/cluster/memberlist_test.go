//go:build long

package cluster

import (
	"testing"
	"time"
)

// In the tuned configurations, a write reaches every node, and only its writer sends it.
func TestMemberlistDelivery(t *testing.T) {
	systems, err := Builtin().Parse("memberlist-tuned,memberlist-direct")
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range systems {
		t.Run(s.Name, func(t *testing.T) {
			nodes, err := s.Launch(t.Context(), 8)
			t.Cleanup(func() { nodes.Close() })
			if err != nil {
				t.Fatal(err)
			}
			w := Variant{Writers: 1}.NewWorkload(nodes, 50, 0)
			if err := w.Fill(t.Context()); err != nil || !w.AwaitVisible(t.Context(), time.Minute) {
				t.Fatalf("the writes did not become visible: %v", err)
			}
			// A periodic state exchange may add a few copies.
			if copies := nodes[1:].Traffic().Payload / (50 * RawSize); copies > 6 {
				t.Errorf("the other nodes sent each write %d times, want no forwarding", copies)
			}
		})
	}
}

// A fetch allocates each key and value, but does not grow the map step by step.
func TestMemberlistPresizes(t *testing.T) {
	const keys = 500
	var state []byte
	for i := range keys {
		state = RawCodec{}.Append(state, Key(0, i), Entry{Value: Value(1)})
	}
	allocs := testing.AllocsPerRun(20, func() {
		n := &memberlistNode{codec: RawCodec{}, table: map[string]Entry{}}
		n.active.Store(true)
		n.MergeRemoteState(state, true)
	})
	if want := 2.0*keys + 12; allocs > want {
		t.Errorf("a fetch of %d keys made %v allocations, want at most %v", keys, allocs, want)
	}
}
