//go:build long

package random

import (
	"context"
	"math/rand/v2"
	"testing/synctest"
	"time"
)

// A driver lets the goroutine that plays a run wait, and meanwhile runs the functions that other
// goroutines post to it.
type driver struct {
	ctx    context.Context // ends with the run
	posted chan func()
}

// post makes the driver call f at the current virtual time. Only other goroutines may call it.
func (d *driver) post(f func()) {
	select {
	case d.posted <- f:
	case <-d.ctx.Done():
	}
}

// quiesce returns once all other goroutines are blocked. No virtual time passes.
func (d *driver) quiesce() {
	for {
		synctest.Wait()
		select {
		case f := <-d.posted:
			f()
		default:
			return
		}
	}
}

// block runs a call that may wait, with the given timeout, and returns its error.
func (d *driver) block(timeout time.Duration, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(d.ctx, timeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- call(ctx) }()
	for {
		select {
		case f := <-d.posted:
			synctest.Wait()
			f()
		case err := <-done:
			d.quiesce()
			return err
		}
	}
}

// sleep lets virtual time pass.
func (d *driver) sleep(duration time.Duration) {
	d.block(duration, func(ctx context.Context) error { <-ctx.Done(); return nil })
}

// spawn starts a call in the background. The driver passes its error to done when it returns.
func (d *driver) spawn(timeout time.Duration, call func(context.Context) error, done func(error)) {
	go func() {
		ctx, cancel := context.WithTimeout(d.ctx, timeout)
		defer cancel()
		err := call(ctx)
		d.post(func() { done(err) })
	}()
	d.quiesce()
}

// dice makes the random choices of a run.
type dice struct{ *rand.Rand }

// percent returns true with a probability of p percent.
func (d dice) percent(p int) bool { return d.IntN(100) < p }

// between returns a number from low to high, inclusive.
func (d dice) between(low, high int) int { return low + d.IntN(high-low+1) }

// upTo returns a whole number of milliseconds that is less than limit.
func (d dice) upTo(limit time.Duration) time.Duration {
	return time.Duration(d.Int64N(int64(limit))).Truncate(time.Millisecond)
}

func oneOf[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

// filter returns a new slice with the elements of s that keep accepts.
func filter[T any](s []T, keep func(T) bool) (kept []T) {
	for _, v := range s {
		if keep(v) {
			kept = append(kept, v)
		}
	}
	return kept
}
