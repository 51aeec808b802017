//go:build long

package cluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// A slowNode takes a fixed time for each write, and records when each one started.
type slowNode struct {
	Node
	delay  time.Duration
	starts []time.Time
}

func (n *slowNode) Put(context.Context, string, []byte) error {
	n.starts = append(n.starts, time.Now())
	time.Sleep(n.delay)
	return nil
}

// Under overload, every write counts from when it was due, even if it never starts.
func TestLateWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorkload(Nodes{&slowNode{delay: 50 * time.Millisecond}}, 10, 100)
		var s Sampler // never started, so samples stay in incoming
		begin := time.Now()
		if _, err := w.Run(t.Context(), time.Second, &s); err != nil {
			t.Fatal(err)
		}
		for i, sampled := range s.incoming {
			if got, want := sampled.at.Sub(begin), time.Duration(i)*10*time.Millisecond; got != want {
				t.Fatalf("write %d is timed from %v, want %v", i, got, want)
			}
		}
		if ages := s.Stop(); len(ages) != 75 || ages[0] != 1000 || w.Unstarted() != 75 {
			t.Errorf("%d unstarted writes have the latencies %v ms, want 75, from 1000 ms down", w.Unstarted(), ages)
		}
	})
}

// A system that takes no time gets every write, and is not charged for the writer's sleep.
func TestSleepIsNotLatency(t *testing.T) {
	for _, rate := range []int{3, 100, 33_333} {
		synctest.Test(t, func(t *testing.T) {
			n := new(slowNode)
			w := NewWorkload(Nodes{n}, 10, float64(rate))
			var s Sampler
			took, err := w.Run(t.Context(), time.Second, &s)
			if err != nil || w.Total() != rate || took < time.Second || took > time.Second+minSleep {
				t.Errorf("rate %d: %d writes in %v, %v; want all in a second", rate, w.Total(), took, err)
			}
			for _, sampled := range s.incoming {
				if wait := n.starts[sampled.seq-1].Sub(sampled.at); wait != 0 {
					t.Fatalf("rate %d: write %d is charged %v, want 0", rate, sampled.seq, wait)
				}
			}
		})
	}
}

// A damagedNode changes the last byte of every value that it returns.
type damagedNode struct{ Node }

func (n damagedNode) Get(key string) ([]byte, bool) {
	value, ok := n.Node.Get(key)
	value = bytes.Clone(value)
	value[len(value)-1]++
	return value, ok
}

// Each workload replicates, is compared byte for byte, and leaves no files.
func TestOwnWorkloads(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Setenv("TMP", dir) // for Windows
	for _, v := range []Variant{
		{Writers: 1, ValueSize: MaxValueSize},
		{Writers: 101, ValueSize: MinValueSize},
		{Writers: 2, Type: "register", Store: "never"},
		{Writers: 3, Type: "set", ValueSize: 300},
		{Writers: 2, Type: "counter"},
		{Writers: 2, Structs: true},
	} {
		t.Run(fmt.Sprintf("%+v", v), func(t *testing.T) {
			s := Network{}.Scuttlebutt()
			s.Variant = v
			nodes, err := s.Launch(t.Context(), 2)
			t.Cleanup(func() { nodes.Close() })
			if err != nil {
				t.Fatal(err)
			}
			w := v.NewWorkload(nodes, 2, 1000)
			if err := w.Fill(t.Context()); err != nil {
				t.Fatal(err)
			}
			if _, err := w.Run(t.Context(), 3*time.Millisecond, nil); err != nil {
				t.Fatal(err)
			}
			if !w.AwaitVisible(t.Context(), time.Minute) || nodes[1].Len() != 2*v.Writers {
				t.Fatalf("the second node has %d keys, want %d with their last values", nodes[1].Len(), 2*v.Writers)
			}
			nodes[1] = damagedNode{nodes[1]}
			if w.visible(1) {
				t.Error("a damaged value passed the check")
			}
		})
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the temporary directory has %v, %v; want no files", left, err)
	}
}

func TestDamagedRecord(t *testing.T) {
	r := newRecord("k", Value(1))
	r.Token[0]++
	if got := r.value("k"); got != nil {
		t.Errorf("a record with a damaged token has the value %x, want none", got)
	}
}
