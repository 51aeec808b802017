package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// A Workload writes to a cluster at a fixed rate. Each writer cycles through its own
// keys.
type Workload struct {
	// random makes a writer overwrite its keys in random order, once it has written each of them.
	random bool

	nodes       Nodes
	keys        int // per writer
	valueSize   int
	rate        float64 // total writes per second
	lastSeq     []int   // for each writer, the sequence number of its last write
	sampleEvery int     // one in this many writes of a writer is sampled
	unstarted   atomic.Int64
	visibleAt   time.Time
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

// NewWorkload returns a workload with the given keys per writer and total writes per second.
func (v Variant) NewWorkload(nodes Nodes, keys int, rate float64) *Workload {
	share := min(1, maxSampleRate/rate, max(sampleFraction, minSampleRate/rate))
	return &Workload{
		random:      v.Random,
		nodes:       nodes,
		keys:        keys,
		valueSize:   cmp.Or(v.ValueSize, ValueSize),
		rate:        rate,
		lastSeq:     make([]int, cmp.Or(v.Writers, len(nodes))),
		sampleEvery: max(1, int(1/share)),
	}
}

// NewWorkload returns the workload of the zero [Variant], which has one writer per node.
func NewWorkload(nodes Nodes, keys int, rate float64) *Workload {
	return Variant{}.NewWorkload(nodes, keys, rate)
}

// Run writes for the duration d, and samples writes with s unless it is nil. It returns the elapsed
// time, which exceeds d if a writer was behind at the end.
func (w *Workload) Run(ctx context.Context, d time.Duration, s *Sampler) (time.Duration, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w.unstarted.Store(0)
	begin := time.Now()
	failed := make(chan error, len(w.lastSeq))
	var wg sync.WaitGroup
	for writer := range w.lastSeq {
		wg.Go(func() {
			if err := w.write(ctx, writer, begin, d, s); err != nil {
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
	value := make([]byte, w.valueSize)
	timer := time.NewTimer(0)
	defer timer.Stop()
	var sleptUntil time.Duration // since begin
	for i := 0; i < count && ctx.Err() == nil; i++ {
		due := dueTime(i)
		now := time.Since(begin)
		if now >= d+drainTime {
			w.unstarted.Add(int64(count - i))
			for ; s != nil && i < count; i += w.sampleEvery {
				s.addUnstarted(now - dueTime(i))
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

// keyIndex returns the index of the key that a writer's write with this sequence number sets.
func (w *Workload) keyIndex(seq int) int {
	if w.random && seq > w.keys {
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
		w.visibleAt = time.Now()
		if w.visible(w.keys) {
			return true
		}
	}
	return false
}

// VisibleAt returns when the last writes had arrived, if [Workload.AwaitVisible] has returned true. It
// excludes the time that the final comparison of all values took.
func (w *Workload) VisibleAt() time.Time { return w.visibleAt }

// visible reports whether the last values of each writer's most recently written keys are visible on
// all nodes.
func (w *Workload) visible(keys int) bool {
	want := make([]byte, w.valueSize)
	for writer, last := range w.lastSeq {
		checked := map[int]bool{}
		for seq := last; seq > 0 && len(checked) < keys; seq-- {
			i := w.keyIndex(seq)
			if checked[i] {
				continue
			}
			checked[i] = true
			key := Key(writer, i)
			fillValue(want, seq)
			for _, c := range w.nodes {
				if value, _ := c.Get(key); !bytes.Equal(value, want) {
					return false
				}
			}
		}
	}
	return true
}

// Fill writes each key once, as fast as possible.
func (w *Workload) Fill(ctx context.Context) error {
	return w.nodes.each(func(node int, c Node) error {
		value := make([]byte, w.valueSize)
		for writer := node; writer < len(w.lastSeq); writer += len(w.nodes) {
			for seq := 1; seq <= w.keys; seq++ {
				w.lastSeq[writer] = seq
				fillValue(value, seq)
				if err := c.Put(ctx, Key(writer, w.keyIndex(seq)), value); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
