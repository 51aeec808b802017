package main

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
)

// The writes of servers and clients reach every copy and every watch, and count as traffic.
func TestNATS(t *testing.T) {
	t.Parallel()
	const count, keys = 4, 10
	for _, s := range peers {
		s.Variant = cluster.Variant{Structs: true, Watch: true}
		nodes, err := s.Launch(t.Context(), count)
		t.Cleanup(func() { nodes.Close() }) // some may have started despite an error
		if err != nil {
			t.Fatalf("%s: %v", s.Name, err)
		}
		before := nodes.Traffic().Wire
		w := cluster.NewWorkload(nodes, keys, 0)
		if err := w.Fill(t.Context()); err != nil || !w.AwaitVisible(t.Context(), time.Minute) {
			t.Fatalf("%s: the writes did not become visible on all nodes: %v", s.Name, err)
		}
		for i, n := range nodes {
			if cluster.Await(t.Context(), time.Minute, func() bool { return n.Watched() == count*keys }) != nil {
				t.Errorf("%s: node %d watched %d changes, want %d", s.Name, i, n.Watched(), count*keys)
			}
		}
		if got, want := nodes.Traffic().Wire-before, uint64(count*keys*(count-1)*cluster.ValueSize); got < want {
			t.Errorf("%s: traffic = %d bytes, want at least %d", s.Name, got, want)
		}
	}
}

// When all nodes age at the same time, every call returns and no delete marker remains.
func TestNATSAge(t *testing.T) {
	t.Parallel()
	for _, s := range peers {
		nodes, err := s.Launch(t.Context(), 4)
		t.Cleanup(func() { nodes.Close() }) // some may have started despite an error
		if err != nil {
			t.Fatalf("%s: %v", s.Name, err)
		}
		const rounds = 100
		for range rounds {
			if err := nodes.Age(t.Context()); err != nil {
				t.Fatalf("%s: %v", s.Name, err)
			}
		}
		stream, err := nodes[0].(*natsNode).js.Stream(t.Context(), bucketStream)
		if err != nil {
			t.Fatalf("%s: %v", s.Name, err)
		}
		if state := stream.CachedInfo().State; state.Msgs != 0 || state.LastSeq != uint64(rounds*len(nodes)) {
			t.Errorf("%s: the bucket retains %d of %d delete markers, want 0 of %d", s.Name, state.Msgs, state.LastSeq, rounds*len(nodes))
		}
	}
}

// Few writes request an acknowledgment, and a burst still loses none.
func TestNATSAcknowledgments(t *testing.T) {
	t.Parallel()
	const keys = 3 * maxInFlight
	nodes, err := natsSystem("nats-single", 1).Launch(t.Context(), 1)
	t.Cleanup(func() { nodes.Close() })
	if err != nil {
		t.Fatal(err)
	}
	w := cluster.NewWorkload(nodes, keys, 0)
	if err := w.Fill(t.Context()); err != nil || !w.AwaitVisible(t.Context(), time.Minute) {
		t.Fatalf("the writes did not become visible: %v", err)
	}
	if got := nodes[0].(*natsNode).conn.Stats().InMsgs; got > keys*11/10 {
		t.Errorf("the client received %d messages for %d writes, want about one each", got, keys)
	}
}
