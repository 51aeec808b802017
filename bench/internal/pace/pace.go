// Package pace makes writes on a fixed schedule, so that their latency can be measured from when they
// were due. A writer that instead waits for each write before it schedules the next one records a stall
// only once, however many writes it delays (coordinated omission).
package pace

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// TimerNote explains the smallest latencies in a table.
const TimerNote = "Times since a write was due include the lateness of the writer's timer, up to about 1 ms in an idle process."

// visibleTimeout limits the wait for the last writes of a measurement.
const visibleTimeout = 2 * time.Minute

// Until waits until the due time, or returns the context's error.
func Until(ctx context.Context, due time.Time) error {
	if wait := time.Until(due); wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// A Stopwatch times a write every 10 ms, from when it was due until another node shows it.
type Stopwatch struct {
	Writer, Reader model.Map[int] // the caller attaches them to one space on two nodes
	last           int            // the latest value written
}

const interval = 10 * time.Millisecond

// During makes every write that becomes due while f runs, and at least one. It returns the latencies
// in milliseconds.
func (s *Stopwatch) During(ctx context.Context, f func() error) ([]float64, error) {
	first := s.last + 1
	write := func(ctx context.Context) error {
		s.last++
		return s.Writer.Set(ctx, "key", s.last)
	}
	watch := func(ctx context.Context, shows func(writes int)) {
		for c := range s.Reader.Watch(ctx, model.WatchConfig{State: true}) {
			shows(c.Value - first + 1) // a value supersedes the earlier ones
		}
	}
	return measure(ctx, f, write, watch)
}

// measure implements [Stopwatch.During]. Until its context is done, watch reports how many writes the
// reader shows.
func measure(ctx context.Context, f func() error, write func(context.Context) error, watch func(context.Context, func(writes int))) ([]float64, error) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	begin := time.Now()
	due := func(i int) time.Time { return begin.Add(time.Duration(i) * interval) }
	var (
		mu        sync.Mutex // guards the following
		latencies []float64
		end       time.Time // when f returned
		failure   error     // of f
	)
	running.Go(func() {
		watch(ctx, func(writes int) {
			mu.Lock()
			defer mu.Unlock()
			for i := len(latencies); i < writes; i++ {
				latencies = append(latencies, report.Milliseconds(time.Since(due(i))))
			}
		})
	})
	running.Go(func() {
		err := f()
		mu.Lock()
		defer mu.Unlock()
		end = time.Now()
		failure = err
	})

	written := 0
	for tick := 0; ; tick++ {
		if err := Until(ctx, due(tick)); err != nil {
			return nil, err
		}
		mu.Lock()
		shown := latencies
		ended := end
		err := failure
		mu.Unlock()
		isDue := ended.IsZero() || !due(tick).After(ended)
		switch {
		case err != nil:
			return nil, err
		case isDue:
			if err := write(ctx); err != nil {
				return nil, err
			}
			written++
		case len(shown) == written:
			return shown, nil
		case time.Since(ended) > visibleTimeout:
			return nil, fmt.Errorf("%d writes are not visible after %v", written-len(shown), visibleTimeout)
		}
	}
}
