package share

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
)

// The callers that arrive during a read share the next one, and each waits under its own context.
func TestCallersShareTheNextRead(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var (
			r     Reads[string, int]
			wg    sync.WaitGroup
			reads int
		)
		finish := make(chan struct{})
		read := func() (int, error) {
			<-finish
			reads++
			return reads, nil
		}
		for i := range 200 {
			wg.Go(func() {
				want := min(i+1, 2)
				if got, err := r.Do(t.Context(), "k", read); got != want || err != nil {
					t.Errorf("caller %d got read %d and %v, want read %d", i, got, err, want)
				}
			})
			synctest.Wait()
		}

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := r.Do(ctx, "k", read); !errors.Is(err, context.Canceled) {
			t.Errorf("a canceled caller got %v, want %v", err, context.Canceled)
		}
		close(finish)
		wg.Wait()
	})
}

// No result is older than its call, although other reads fail or panic.
func TestStress(t *testing.T) {
	var (
		r     Reads[int, int64]
		wg    sync.WaitGroup
		state atomic.Int64
	)
	call := func(key int) {
		defer func() { _ = recover() }()
		written := state.Add(1)
		got, err := r.Do(t.Context(), key, func() (int64, error) {
			seen := state.Load()
			runtime.Gosched()
			switch written % 5 {
			case 0:
				return 0, errors.New("failed")
			case 1:
				panic("failed")
			}
			return seen, nil
		})
		hasOwnError := err != nil && written%5 == 0
		if !hasOwnError && got < written {
			t.Errorf("got %d and %v, want at least %d", got, err, written)
		}
	}
	for i := range 50 {
		wg.Go(func() {
			for range 200 {
				call(i % 3)
			}
		})
	}
	wg.Wait()
	if len(r.queues) > 0 {
		t.Errorf("%d queues are left, want 0", len(r.queues))
	}
}
