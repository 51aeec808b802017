//go:build long || race

package model_test

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

var errLimit = errors.New("limit reached")

// below returns a function for AddIf that accepts values below limit.
func below(limit int64) func(int64) error {
	return func(old int64) error {
		if old >= limit {
			return errLimit
		}
		return nil
	}
}

// wantAddIf calls AddIf on the counter "c". It checks the results, and that the counter has that value.
func wantAddIf(t *testing.T, m *model.Counter, n int64, ttl time.Duration, f func(int64) error, want int64, wantErr error) {
	t.Helper()
	got, err := m.AddIf(ctx, "c", n, ttl, f)
	if value := m.Value("c"); got != want || value != want || !errors.Is(err, wantErr) {
		t.Fatalf("AddIf(%d, %v) = %d, %v, and Value = %d; want %d, %v", n, ttl, got, err, value, want, wantErr)
	}
}

func TestCounterAddIf(t *testing.T) {
	t.Parallel()
	for _, ttl := range []time.Duration{0, time.Hour} {
		var m, other model.Counter
		sync := attachPair(&m, &other)
		wantAddIf(t, &m, 2, ttl, below(3), 2, nil)
		must(t, m.Delete(ctx, "c")) // with a tombstone
		wantAddIf(t, &m, 2, ttl, below(3), 2, nil)
		wantAddIf(t, &m, 0, ttl, below(3), 2, nil)
		wantAddIf(t, &m, 1, ttl, below(3), 3, nil)
		wantAddIf(t, &m, 1, ttl, below(3), 3, errLimit)
		wantAddIf(t, &m, 0, ttl, below(3), 3, errLimit)
		wantAddIf(t, &m, -1, ttl, below(3), 3, errLimit)
		wantAddIf(t, &m, -5, ttl, nil, -2, nil)
		must(t, m.Reset(ctx, "c"))
		wantAddIf(t, &m, 1, ttl, below(1), 1, nil)

		// Each node admits up to the limit until it hears from the other.
		wantAddIf(t, &other, 1, ttl, below(1), 1, nil)
		sync()
		wantAddIf(t, &m, 1, ttl, below(2), 2, errLimit)

		// A concurrent delete cancels only the additions that it had seen.
		must(t, other.Delete(ctx, "c"))
		wantAddIf(t, &m, 1, ttl, below(3), 3, nil)
		sync()
		wantAddIf(t, &m, 1, ttl, below(3), 2, nil)
		must(t, m.Delete(ctx, "c")) // with a reset
		wantAddIf(t, &m, 1, ttl, below(1), 1, nil)
	}
}

func TestCounterAddIfExpires(t *testing.T) {
	t.Parallel()
	var m model.Counter
	h := testhost.Attach(&m)
	wantAddIf(t, &m, 1, 0, below(3), 1, nil)
	wantAddIf(t, &m, 1, time.Second, below(3), 2, nil)
	wantAddIf(t, &m, 1, 2*time.Second, below(3), 3, nil)
	h.Expire(1500)
	// Neither of these restarts the TTL.
	wantAddIf(t, &m, 1, time.Hour, below(3), 3, errLimit)
	wantAddIf(t, &m, 0, time.Hour, nil, 3, nil)
	if len(h.Log) != 3 {
		t.Errorf("%d updates, want 3", len(h.Log))
	}
	h.Expire(2500) // the expired update is still retained
	wantAddIf(t, &m, 1, time.Hour, below(3), 2, nil)
}

func TestCounterAddIfOverflow(t *testing.T) {
	t.Parallel()
	var m, other model.Counter
	sync := attachPair(&m, &other)
	wantAddIf(t, &m, math.MaxInt64, 0, nil, math.MaxInt64, nil)
	wantAddIf(t, &m, 1, 0, func(int64) error { return nil }, math.MaxInt64, model.ErrOverflow)
	wantAddIf(t, &m, 1, 0, below(math.MaxInt64), math.MaxInt64, errLimit)
	must(t, other.Add(ctx, "c", 5))
	sync() // the sum is now out of range
	wantAddIf(t, &m, -3, 0, nil, math.MaxInt64, nil)
	wantAddIf(t, &m, -4, 0, nil, math.MaxInt64-2, nil)
	wantAddIf(t, &m, math.MinInt64, 0, nil, -3, nil)
	wantAddIf(t, &m, math.MinInt64, time.Hour, nil, -3, model.ErrOverflow)
}

func TestCounterAddIfFails(t *testing.T) {
	t.Parallel()
	var m model.Counter
	wantAddIf(t, &m, 1, 0, below(0), 0, model.ErrDetached)
	h := testhost.Attach(&m)
	wantAddIf(t, &m, 1, 0, nil, 1, nil)
	if got, err := m.AddIf(ctx, "c", 1, -time.Second, nil); got != 1 || err == nil || len(h.Log) != 1 {
		t.Errorf("AddIf with a negative TTL = %d, %v with %d updates in all, want 1 and an error with 1", got, err, len(h.Log))
	}
	h.Err = errors.New("the host rejects the draft")
	wantAddIf(t, &m, 1, 0, below(3), 1, h.Err)
}

// throttlingHost treats each write as throttled. It discards the drafts of a first call of the write's
// function, and calls meanwhile before the second.
type throttlingHost struct {
	*testhost.Host
	meanwhile func()
}

func (h *throttlingHost) Write(ctx context.Context, wait bool, f func(*model.Tx) error) error {
	if meanwhile := h.meanwhile; meanwhile != nil {
		h.meanwhile = nil
		if err := f(new(model.Tx)); err != nil {
			return err
		}
		meanwhile()
	}
	return h.Host.Write(ctx, wait, f)
}

func TestCounterAddIfChecksAgainAfterWaiting(t *testing.T) {
	t.Parallel()
	var m model.Counter
	h := &throttlingHost{Host: testhost.New(&m)}
	must(t, m.Bind(h))
	addOne := func() { must(t, m.Add(ctx, "c", 1)) }
	h.meanwhile = addOne
	wantAddIf(t, &m, 1, 0, below(3), 2, nil)
	h.meanwhile = addOne
	wantAddIf(t, &m, 1, 0, below(3), 3, errLimit)
}

// A write can wait for flow control before its function runs, so a refusal must not start one.
func TestCounterAddIfRefusesWithoutWriting(t *testing.T) {
	t.Parallel()
	var m model.Counter
	h := testhost.Attach(&m)
	must(t, m.TryAdd(ctx, "c", 3))
	if wantAddIf(t, &m, 1, 0, below(3), 3, errLimit); h.Waits {
		t.Error("AddIf at the limit started a write that may wait")
	}
}
