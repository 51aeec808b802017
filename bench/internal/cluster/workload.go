package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"time"
)

// The sizes in bytes of each record's key and value, in all systems.
const (
	KeySize   = 20
	ValueSize = 100
)

// Key returns a node's i-th key, such as "n00-0000000000000000".
func Key(node, i int) string {
	b := [KeySize]byte([]byte("n00-0000000000000000"))
	putDigits(b[1:3], node)
	putDigits(b[4:], i)
	return string(b[:])
}

// putDigits writes the low decimal digits of n to the end of b. Using fmt would take as long as the
// write being measured.
func putDigits(b []byte, n int) {
	for i := len(b) - 1; i >= 0 && n > 0; i-- {
		b[i] = byte('0' + n%10)
		n /= 10
	}
}

// randomBytes supplies the contents of values, so that they cannot be compressed.
var randomBytes = func() []byte {
	b := make([]byte, 64<<10)
	rng := rand.NewChaCha8([32]byte{1})
	_, _ = rng.Read(b) // never fails
	return b
}()

// Value returns the value of a node's write with the sequence number seq, which starts at 1. The
// value begins with that number, so a reader can tell which write is visible.
func Value(seq int) []byte {
	v := make([]byte, ValueSize)
	fillValue(v, seq)
	return v
}

// fillValue is like [Value] but writes to v.
func fillValue(v []byte, seq int) {
	n := binary.PutUvarint(v, uint64(seq))
	copy(v[n:], randomBytes[seq*ValueSize%(len(randomBytes)-ValueSize):])
}

// Seq returns the sequence number in a value, or 0 if it is not a valid value.
func Seq(value []byte) int {
	seq, n := binary.Uvarint(value)
	if n <= 0 || len(value) != ValueSize {
		return 0
	}
	return int(seq)
}

// A Workload makes all nodes of a cluster write at a fixed rate. Each node cycles through its own
// keys.
type Workload struct {
	// Random makes a node overwrite its keys in random order, once it has written each of them.
	Random bool

	nodes       Nodes
	keys        int     // per node
	rate        float64 // total writes per second
	lastSeq     []int   // for each node, the sequence number of its last write
	sampleEvery int     // one in this many writes of a node is sampled
}

const (
	// sampleFraction is the fraction of writes to sample, if that reaches minSampleRate.
	sampleFraction = 0.01
	// minSampleRate is the minimum number of samples per second, if there are enough writes.
	minSampleRate = 100.0
	// A writer that is catching up reads the clock only every clockEvery writes, and for samples.
	// Reading it for every write would add about 5% to the writer's cost.
	clockEvery = 16
)

// NewWorkload returns a workload with the given keys per node and total writes per second.
func NewWorkload(nodes Nodes, keys int, rate float64) *Workload {
	share := min(1, max(sampleFraction, minSampleRate/rate))
	return &Workload{nodes: nodes, keys: keys, rate: rate, lastSeq: make([]int, len(nodes)), sampleEvery: max(1, int(1/share))}
}

// Run writes for the duration d, and samples writes with s unless it is nil. It returns the elapsed
// time, which exceeds d if a writer was blocked at the end.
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

// write is one node's write loop. When it falls behind, it writes as fast as it can to catch up,
// but not past d.
func (w *Workload) write(ctx context.Context, node int, begin time.Time, d time.Duration, s *Sampler) error {
	nodeRate := w.rate / float64(len(w.nodes))
	// Stagger the nodes' writes and samples, so that one stall does not affect them all.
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
			key := Key(node, w.keyIndex(seq))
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

// keyIndex returns the index of the key that a node's write with this sequence number sets.
func (w *Workload) keyIndex(seq int) int {
	if w.Random && seq > w.keys {
		return int(rand.NewPCG(uint64(seq), uint64(seq)).Uint64() % uint64(w.keys))
	}
	return seq % w.keys
}

// Total returns the number of writes so far.
func (w *Workload) Total() int {
	n := 0
	for _, seq := range w.lastSeq {
		n += seq
	}
	return n
}

// AwaitVisible waits until all writes are visible on all nodes, and reports whether that happened
// within the timeout.
func (w *Workload) AwaitVisible(ctx context.Context, timeout time.Duration) bool {
	last := func() bool { return w.visible(1) } // a cheap check to poll first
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

// visible reports whether the last values of each node's most recently written keys are visible on
// all nodes.
func (w *Workload) visible(keys int) bool {
	for writer, last := range w.lastSeq {
		checked := map[int]bool{}
		for seq := last; seq > 0 && len(checked) < keys; seq-- {
			i := w.keyIndex(seq)
			if checked[i] {
				continue
			}
			checked[i] = true
			key := Key(writer, i)
			for _, c := range w.nodes {
				if value, _ := c.Get(key); Seq(value) != seq {
					return false
				}
			}
		}
	}
	return true
}

// Fill makes every node write each of its keys once, as fast as possible.
func (w *Workload) Fill(ctx context.Context) error {
	return w.nodes.each(func(node int, c Node) error {
		for seq := 1; seq <= w.keys; seq++ {
			w.lastSeq[node] = seq
			if err := c.Put(ctx, Key(node, w.keyIndex(seq)), Value(seq)); err != nil {
				return err
			}
		}
		return nil
	})
}
