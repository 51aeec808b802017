package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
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
	unstarted   atomic.Int64
}

const (
	// sampleFraction is the fraction of writes to sample, if that reaches minSampleRate.
	sampleFraction = 0.01
	// minSampleRate is the minimum number of samples per second, if there are enough writes.
	minSampleRate = 100.0
	// maxSampleRate is the maximum number of samples per second. It bounds the memory for unstarted writes.
	maxSampleRate = 10_000.0

	// minSleep is a writer's shortest sleep. At high rates, it makes several writes after each one.
	minSleep = time.Millisecond
	// timerSlack is how late a timer may fire in an idle process. Any further delay is a wait for a
	// processor, which counts as latency.
	timerSlack = time.Millisecond
	// drainTime is how long a writer may continue after the end of a run, to make its late writes.
	drainTime = 250 * time.Millisecond
)

// NewWorkload returns a workload with the given keys per node and total writes per second.
func NewWorkload(nodes Nodes, keys int, rate float64) *Workload {
	share := min(1, maxSampleRate/rate, max(sampleFraction, minSampleRate/rate))
	return &Workload{nodes: nodes, keys: keys, rate: rate, lastSeq: make([]int, len(nodes)), sampleEvery: max(1, int(1/share))}
}

// Run writes for the duration d, and samples writes with s unless it is nil. It returns the elapsed
// time, which exceeds d if a writer was behind at the end.
func (w *Workload) Run(ctx context.Context, d time.Duration, s *Sampler) (time.Duration, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w.unstarted.Store(0)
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

// write is one writer's loop. It makes the writes that are due within d of begin. When it falls
// behind, it writes as fast as it can.
//
// A write is timed from when it was due, so its latency includes the wait for earlier writes and for
// a processor. Only the writer's own sleep is excluded.
func (w *Workload) write(ctx context.Context, writer int, begin time.Time, d time.Duration, s *Sampler) error {
	writers := len(w.lastSeq)
	node := writer % len(w.nodes)
	// Stagger the writers and their samples, so that one stall does not affect them all.
	dueTime := func(i int) time.Duration {
		return time.Duration((float64(i)*float64(writers) + float64(writer)) * float64(time.Second) / w.rate)
	}
	phase := writer * w.sampleEvery / writers
	count := int(math.Ceil((d.Seconds()*w.rate - float64(writer)) / float64(writers)))
	value := make([]byte, ValueSize)
	timer := time.NewTimer(0)
	defer timer.Stop()
	var sleptUntil time.Duration // since begin
	for i := 0; i < count && ctx.Err() == nil; i++ {
		due := dueTime(i)
		now := time.Since(begin)
		if now >= d+drainTime {
			w.unstarted.Add(int64(count - i))
			for ; s != nil && i < count; i += w.sampleEvery {
				s.addUnstarted(begin.Add(dueTime(i)))
			}
			return nil
		}
		if due > now {
			wake := max(due, now+minSleep)
			timer.Reset(wake - now)
			select {
			case <-timer.C:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
			now = time.Since(begin)
			sleptUntil = min(now, wake+timerSlack)
		}
		w.lastSeq[writer]++
		seq := w.lastSeq[writer]
		key := Key(writer, w.keyIndex(seq))
		fillValue(value, seq)
		if err := w.nodes[node].Put(ctx, key, value); err != nil {
			return err
		}
		if s != nil && (seq+phase)%w.sampleEvery == 0 {
			s.add(node, key, seq, begin.Add(max(due, sleptUntil)))
		}
	}
	return Sleep(ctx, d-time.Since(begin))
}

// Unstarted returns the number of writes that were due in the last run, but never started.
func (w *Workload) Unstarted() int { return int(w.unstarted.Load()) }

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
