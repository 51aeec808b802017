package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	writePause   = 10 * time.Millisecond // between one write becoming visible and the next
	writeTimeout = 2 * time.Minute
)

// A Stopwatch times writes, one at a time, until they are visible on another node.
type Stopwatch struct {
	Writer, Reader model.Map[int] // the caller attaches them to one space on two nodes
	last           int            // the latest value written
}

// During writes for as long as f runs, and at least once. It returns the latencies in milliseconds.
func (s *Stopwatch) During(ctx context.Context, f func() error) (latencies []float64, err error) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	visible, done := make(chan int), make(chan error, 1)
	running.Go(func() {
		for c := range s.Reader.Watch(ctx, model.WatchConfig{State: true}) {
			select {
			case visible <- c.Value:
			case <-ctx.Done():
			}
		}
	})
	running.Go(func() { done <- f() })
	for {
		s.last++
		begin, expired := time.Now(), time.After(writeTimeout)
		if err := s.Writer.Set(ctx, "key", s.last); err != nil {
			return nil, err
		}
		for seen := 0; seen != s.last; {
			select {
			case seen = <-visible:
			case <-expired:
				return nil, fmt.Errorf("a write is not visible after %v", writeTimeout)
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		latencies = append(latencies, report.Milliseconds(time.Since(begin)))
		select {
		case err := <-done:
			return latencies, err
		case <-time.After(writePause):
		}
	}
}
