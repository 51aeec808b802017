package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"time"
)

// Every record has a key and a value of these sizes, in every system.
const (
	KeySize   = 20
	ValueSize = 100
)

// Key is a node's i-th key: "n00-0000000000000000".
func Key(node, i int) string {
	b := [KeySize]byte([]byte("n00-0000000000000000"))
	putDigits(b[1:3], node)
	putDigits(b[4:], i)
	return string(b[:])
}

// putDigits puts the last digits of a number at the end of b: formatting would take as long as
// a write.
func putDigits(b []byte, n int) {
	for i := len(b) - 1; i >= 0 && n > 0; i-- {
		b[i] = byte('0' + n%10)
		n /= 10
	}
}

// randomBytes is what values are made of: random bytes, which no compression makes
// smaller and no system has seen before.
var randomBytes = func() []byte {
	b := make([]byte, 64<<10)
	rng := rand.NewChaCha8([32]byte{1})
	_, _ = rng.Read(b) // never fails
	return b
}()

// Value is the value of a node's write number seq, from 1: it begins with that
// number, so that a look at it tells which write is visible.
func Value(seq int) []byte {
	v := make([]byte, ValueSize)
	fillValue(v, seq)
	return v
}

// fillValue makes v that value.
func fillValue(v []byte, seq int) {
	n := binary.PutUvarint(v, uint64(seq))
	copy(v[n:], randomBytes[seq*ValueSize%(len(randomBytes)-ValueSize):])
}

// Seq is the number of the write that left a value, 0 for no value.
func Seq(value []byte) int {
	seq, n := binary.Uvarint(value)
	if n <= 0 || len(value) != ValueSize {
		return 0
	}
	return int(seq)
}

// Workload lets all nodes of a cluster write at a rate: each one its own keys, in turn,
// again and again.
type Workload struct {
	nodes       Nodes
	keys        int     // of each node
	rate        float64 // writes per second of all nodes
	lastSeq     []int   // by each node so far: the number of its last write
	sampleEvery int     // every how many writes of a node one is followed
}

const (
	// sampleFraction is the part of writes that are followed, where that is enough.
	sampleFraction = 0.01
	// minSampleRate is how many per second are, if there are so many.
	minSampleRate = 100.0
	// clockEvery is every how many writes that are late a writer looks at the clock, besides
	// those that are followed. To look at each takes a twentieth of what writers take.
	clockEvery = 16
)

func NewWorkload(nodes Nodes, keys int, rate float64) *Workload {
	share := min(1, max(sampleFraction, minSampleRate/rate))
	return &Workload{nodes: nodes, keys: keys, rate: rate, lastSeq: make([]int, len(nodes)), sampleEvery: max(1, int(1/share))}
}

// Run writes for a time, following some of the writes with s, unless it is nil. It
// returns how long that took: longer if writers had to wait at the end.
func (w *Workload) Run(ctx context.Context, d time.Duration, s *Sampler) (time.Duration, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	begin := time.Now()
	failed := make(chan error, len(w.nodes))
	var wg sync.WaitGroup
	for node := range w.nodes {
		wg.Go(func() {
			if err := w.write(ctx, node, begin, d, s); err != nil {
				failed <- err
				cancel()
			}
		})
	}
	wg.Wait()
	took := time.Since(begin)
	close(failed)
	return took, errors.Join(<-failed, context.Cause(ctx))
}

// write is one node's writer. It makes up for what it is late, but not for what it
// has had to wait for its turn.
func (w *Workload) write(ctx context.Context, node int, begin time.Time, d time.Duration, s *Sampler) error {
	nodeRate := w.rate / float64(len(w.nodes))
	// Nodes do not write in step, nor are their writes followed in step: what holds up one
	// of these would hold up all.
	offset := float64(node) / float64(len(w.nodes))
	phase := node * w.sampleEvery / len(w.nodes)
	value := make([]byte, ValueSize)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for i := 0; ; {
		now := time.Now()
		if now.Sub(begin) >= d {
			return nil
		}
		for due := now.Sub(begin).Seconds()*nodeRate - offset; float64(i) < due && ctx.Err() == nil; i++ {
			seq := w.lastSeq[node] + 1
			sampled := s != nil && (seq+phase)%w.sampleEvery == 0
			at := now
			if sampled || i%clockEvery == 0 {
				if at = time.Now(); at.Sub(begin) >= d {
					return nil
				}
			}
			w.lastSeq[node] = seq
			key := Key(node, seq%w.keys)
			fillValue(value, seq)
			if err := w.nodes[node].Put(ctx, key, value); err != nil {
				return err
			}
			if sampled {
				s.add(node, key, seq, at)
			}
		}
		timer.Reset(max(time.Millisecond, time.Duration((float64(i)+1+offset)/nodeRate*float64(time.Second))-time.Since(begin)))
		select {
		case <-timer.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Total is how many writes there were.
func (w *Workload) Total() int {
	n := 0
	for _, seq := range w.lastSeq {
		n += seq
	}
	return n
}

// AwaitVisible waits until all that was written is visible everywhere, for at most
// patience, and reports whether it is.
func (w *Workload) AwaitVisible(ctx context.Context, timeout time.Duration) bool {
	last := func() bool { return w.visible(1) } // which is soon looked at
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); time.Sleep(50 * pollInterval) {
		if Await(ctx, time.Until(deadline), last) != nil {
			return false
		}
		if w.visible(w.keys) {
			return true
		}
	}
	return false
}

// visible reports whether the last writes of every node, so many, are visible on all
// nodes.
func (w *Workload) visible(writes int) bool {
	for writer, last := range w.lastSeq {
		for seq := last; seq > max(0, last-writes); seq-- {
			key := Key(writer, seq%w.keys)
			for _, c := range w.nodes {
				if value, _ := c.Get(key); Seq(value) != seq {
					return false
				}
			}
		}
	}
	return true
}

// Fill has every node write each of its keys once, as fast as it may.
func (w *Workload) Fill(ctx context.Context) error {
	for k := range w.keys {
		for node, c := range w.nodes {
			w.lastSeq[node] = k + 1
			if err := c.Put(ctx, Key(node, (k+1)%w.keys), Value(k+1)); err != nil {
				return err
			}
		}
	}
	return nil
}
