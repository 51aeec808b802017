package processes

import (
	"context"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
)

// A load changes the data of a cluster during the pause and the window of a phase.
type load interface {
	// prepare readies the nodes, and returns the commands to send.
	prepare(ctx context.Context) (schedule, error)

	// finish waits for the effects of the commands, and adds their figures to r. It is given the
	// time at which each command was sent, and leaves out those before the window's start.
	finish(ctx context.Context, sent []time.Time, windowStart time.Time, r *result) error
}

// A schedule is a series of evenly spaced commands.
type schedule struct {
	count    int
	interval time.Duration
	send     func(i int) error // runs on its own goroutine, so it must not use the fleet
}

// run sends the commands, and returns the time at which it sent each.
func (s schedule) run(ctx context.Context) ([]time.Time, error) {
	var sent []time.Time
	begin := time.Now()
	for i := range s.count {
		due := begin.Add(time.Duration(i) * s.interval)
		if err := cluster.Sleep(ctx, time.Until(due)); err != nil {
			return nil, err
		}

		sent = append(sent, time.Now())
		if err := s.send(i); err != nil {
			return nil, err
		}
	}
	return sent, nil
}

// measureUnderLoad is like measure, but also runs the phase's load.
func (o options) measureUnderLoad(ctx context.Context, f *fleet, p phase, r *result) error {
	commands, err := p.load.prepare(ctx)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var sent []time.Time
	done := make(chan error, 1)
	go func() {
		var err error
		sent, err = commands.run(ctx)
		done <- err
	}()

	windowStart := time.Now().Add(p.pause)
	if err := o.measure(ctx, f, p, r); err != nil {
		return err
	}
	if err := <-done; err != nil {
		return err
	}
	return p.load.finish(ctx, sent, windowStart, r)
}

// await polls until done returns true or the timeout has passed, and reports whether done returned
// true. It fails if a node stops by itself.
func (f *fleet) await(ctx context.Context, timeout time.Duration, done func() bool) (bool, error) {
	deadline := time.Now().Add(timeout)
	for !done() {
		if time.Now().After(deadline) {
			return false, nil
		}
		if err := cluster.Sleep(ctx, pollInterval); err != nil {
			return false, err
		}
		if _, err := f.sample(); err != nil {
			return false, err
		}
	}
	return true, nil
}

// spread returns at most n of the items, evenly spaced and beginning with the first.
func spread[T any](items []T, n int) []T {
	picked := make([]T, min(n, len(items)))
	for i := range picked {
		picked[i] = items[i*len(items)/len(picked)]
	}
	return picked
}
