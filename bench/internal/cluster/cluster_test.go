//go:build long

package cluster

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(ProbeGoroutine))
}

// fakeNode is a Node with a single value, which the test sets.
type fakeNode struct {
	Node  // nil: the tests call only Get and Put
	mu    sync.Mutex
	value []byte
	shown bool // Get has returned a value
}

func (n *fakeNode) Get(string) ([]byte, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.shown = n.value != nil
	return n.value, n.shown
}

func (n *fakeNode) Put(context.Context, string, []byte) error { return nil }

// A sample's latency lasts until the last node shows the write. A write that never becomes visible
// counts with its age.
func TestSampler(t *testing.T) {
	nodes := Nodes{new(fakeNode), new(fakeNode), new(fakeNode)}
	show := func(node, seq int) {
		c := nodes[node].(*fakeNode)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.value = Value(seq)
	}
	s := StartSampler(nodes)
	begin := time.Now()
	show(0, 1)
	s.add(0, "k", 1, begin)
	s.add(1, "k", 9, begin) // never becomes visible
	show(1, 2)              // a later write implies the earlier one

	time.Sleep(20*time.Millisecond - time.Since(begin)) // sets a lower bound for the latency
	show(2, 1)
	gossiptest.Eventually(t, "the sampler sees the write", func() bool {
		c := nodes[2].(*fakeNode)
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.shown
	})
	got := s.Stop()
	if len(got) != 2 || got[0] < 20 || got[1] < got[0] {
		t.Errorf("latencies = %v ms, want one of at least 20 ms and then a longer one", got)
	}
}

// One in sampleEvery writes of each node is sampled, at a different phase for each node.
func TestWorkloadSampling(t *testing.T) {
	nodes := Nodes{new(fakeNode), new(fakeNode), new(fakeNode), new(fakeNode)}
	w := NewWorkload(nodes, 10, 40_000)
	var s Sampler // never started, so samples stay in incoming
	for slices.Min(w.lastSeq) < 3*w.sampleEvery {
		if _, err := w.Run(t.Context(), 10*time.Millisecond, &s); err != nil {
			t.Fatal(err)
		}
	}
	writers := map[int]int{} // by phase
	for _, sampled := range s.incoming {
		phase := sampled.seq % w.sampleEvery
		if other, ok := writers[phase]; ok && other != sampled.writer {
			t.Errorf("nodes %d and %d are both sampled at phase %d, want different phases", other, sampled.writer, phase)
		}
		writers[phase] = sampled.writer
	}
	if len(writers) != len(nodes) || len(s.incoming) < w.Total()/w.sampleEvery-len(nodes) {
		t.Errorf("sampled %d of %d writes at %d phases, want one in %d at %d phases", len(s.incoming), w.Total(), len(writers), w.sampleEvery, len(nodes))
	}
}

func TestRecords(t *testing.T) {
	for _, seq := range []int{1, 127, 128, 1_000_000_000} {
		if v := Value(seq); len(v) != ValueSize || Seq(v) != seq {
			t.Errorf("Value(%d) has %d bytes and Seq %d, want %d bytes and the same Seq", seq, len(v), Seq(v), ValueSize)
		}
	}
	if n := Seq(nil); n != 0 {
		t.Errorf("Seq(nil) = %d, want 0", n)
	}
	if a, b := Key(3, 4), Key(4, 3); len(a) != KeySize || len(b) != KeySize || a == b {
		t.Errorf("Key(3, 4) = %q and Key(4, 3) = %q, want different keys of %d bytes", a, b, KeySize)
	}
}

// The later of two writes of a key wins in any order of arrival, and both codecs round-trip.
func TestMemberlistMap(t *testing.T) {
	for _, code := range []codec{RawCodec{}, msgpackCodec{}} {
		n := &memberlistNode{table: map[string]Entry{}}
		for _, e := range []Entry{{[]byte("b"), 2}, {[]byte("a"), 1}, {[]byte("c"), 2}, {[]byte("b"), 2}} {
			key, back, rest, err := code.Decode(code.Encode("k", e))
			if err != nil || key != "k" || len(rest) > 0 || back.Time != e.Time || !bytes.Equal(back.Value, e.Value) {
				t.Fatalf("%T: round trip of key k and %v = %q, %v, %v; want the input", code, e, key, back, err)
			}
			n.merge(key, back)
		}
		if v, _ := n.Get("k"); string(v) != "c" {
			t.Errorf("Get(k) = %q, want c", v)
		}
		whole := map[string]Entry{}
		if err := code.DecodeAll(code.EncodeAll(n.table), func(k string, e Entry) { whole[k] = e }); err != nil || string(whole["k"].Value) != "c" {
			t.Errorf("%T: round trip of the map = %v, %v; want k=c", code, whole, err)
		}
	}
}
