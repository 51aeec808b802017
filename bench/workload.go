package main

import (
	"context"
	"errors"
	"sync"
	"time"
)

// workload lets all nodes of a cluster write at a rate: each one its own keys, in turn,
// again and again.
type workload struct {
	nodes       fleet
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

func newWorkload(f fleet, keys int, rate float64) *workload {
	share := min(1, max(sampleFraction, minSampleRate/rate))
	return &workload{nodes: f, keys: keys, rate: rate, lastSeq: make([]int, len(f)), sampleEvery: max(1, int(1/share))}
}

// run writes for a time, following some of the writes with s, unless it is nil. It
// returns how long that took: longer if writers had to wait at the end.
func (l *workload) run(ctx context.Context, d time.Duration, s *sampler) (time.Duration, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	begin := time.Now()
	failed := make(chan error, len(l.nodes))
	var wg sync.WaitGroup
	for node := range l.nodes {
		wg.Go(func() {
			if err := l.write(ctx, node, begin, d, s); err != nil {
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
func (l *workload) write(ctx context.Context, node int, begin time.Time, d time.Duration, s *sampler) error {
	nodeRate := l.rate / float64(len(l.nodes))
	// Nodes do not write in step, nor are their writes followed in step: what holds up one
	// of these would hold up all.
	offset := float64(node) / float64(len(l.nodes))
	phase := node * l.sampleEvery / len(l.nodes)
	value := make([]byte, valueBytes)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for i := 0; ; {
		now := time.Now()
		if now.Sub(begin) >= d {
			return nil
		}
		for due := now.Sub(begin).Seconds()*nodeRate - offset; float64(i) < due && ctx.Err() == nil; i++ {
			seq := l.lastSeq[node] + 1
			sampled := s != nil && (seq+phase)%l.sampleEvery == 0
			at := now
			if sampled || i%clockEvery == 0 {
				if at = time.Now(); at.Sub(begin) >= d {
					return nil
				}
			}
			l.lastSeq[node] = seq
			key := recordKey(node, seq%l.keys)
			fillValue(value, seq)
			if err := l.nodes[node].put(ctx, key, value); err != nil {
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

// total is how many writes there were.
func (l *workload) total() int {
	n := 0
	for _, w := range l.lastSeq {
		n += w
	}
	return n
}

// settled waits until all that was written is visible everywhere, for at most
// patience, and reports whether it is.
func (l *workload) settled(ctx context.Context, timeout time.Duration) bool {
	last := func() bool { return l.visible(1) } // which is soon looked at
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); time.Sleep(50 * pollInterval) {
		if await(ctx, time.Until(deadline), last) != nil {
			return false
		}
		if l.visible(l.keys) {
			return true
		}
	}
	return false
}

// visible reports whether the last writes of every node, so many, are visible on all
// nodes.
func (l *workload) visible(writes int) bool {
	for writer, last := range l.lastSeq {
		for seq := last; seq > max(0, last-writes); seq-- {
			key := recordKey(writer, seq%l.keys)
			for _, c := range l.nodes {
				if value, _ := c.get(key); seqOf(value) != seq {
					return false
				}
			}
		}
	}
	return true
}
