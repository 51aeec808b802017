package tests

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Edit writes all of its keys or none.
func TestEdit(t *testing.T) {
	t.Parallel()
	var m model.Map[int]
	h := testhost.Attach(&m)
	ctx := t.Context()
	_ = m.SetTTL(ctx, "amy", 10, time.Minute)
	_ = m.Set(ctx, "ben", 5)
	_, expires, _ := m.GetWithExpiry("amy")
	before := len(h.Log)
	move := func(n int) error {
		return m.Edit(ctx, func(e *model.MapEdit[int]) error {
			from, _ := e.Get("amy")
			to, _ := e.Get("ben")
			_ = e.Set("amy", from-n)
			if left, ok := e.Get("amy"); !ok || left < 0 {
				return errNegative
			}
			return e.Set("ben", to+n)
		})
	}
	if err := move(11); !errors.Is(err, errNegative) || len(h.Log) != before {
		t.Errorf("too much: %v, %d writes", err, len(h.Log)-before)
	}
	if err := move(3); err != nil || !maps.Equal(maps.Collect(m.All()), map[string]int{"amy": 7, "ben": 8}) {
		t.Errorf("%v, %v", maps.Collect(m.All()), err)
	}
	if _, now, _ := m.GetWithExpiry("amy"); !now.Equal(expires) {
		t.Errorf("expires at %v, was %v", now, expires)
	}
	if _, now, _ := m.GetWithExpiry("ben"); !now.IsZero() {
		t.Errorf("expires at %v, did not", now)
	}
	before = len(h.Log)
	if err := move(0); err != nil || len(h.Log) != before {
		t.Errorf("nothing new: %v, %d writes", err, len(h.Log)-before)
	}
	err := m.Edit(ctx, func(e *model.MapEdit[int]) error {
		e.Delete("ben")
		e.Delete("nobody")
		if _, ok := e.Get("ben"); ok {
			t.Error("deleted, and still there")
		}
		return e.SetTTL("amy", 7, 0)
	})
	if _, ok := m.Get("ben"); err != nil || ok || len(h.Log) != before+2 {
		t.Errorf("%v, ben %v, %d writes, want 2", err, ok, len(h.Log)-before)
	}
	if _, now, ok := m.GetWithExpiry("amy"); !ok || !now.IsZero() {
		t.Errorf("expires at %v, should not any more", now)
	}
	if err := m.TryEdit(ctx, func(e *model.MapEdit[int]) error { return e.Set("cat", 1) }); err != nil || h.Waits {
		t.Errorf("TryEdit: %v, waits %v", err, h.Waits)
	}
}

// The updates of one Edit share a timestamp, and GetAll reads them together.
func TestEditIsOneMoment(t *testing.T) {
	t.Parallel()
	var m model.Map[int]
	if got := m.GetAll("a"); len(got) > 0 {
		t.Errorf("not attached: %v", got)
	}
	h := testhost.Attach(&m)
	ctx := t.Context()
	_ = m.Set(ctx, "same", 0)
	set := func(value int) error {
		return m.Edit(ctx, func(e *model.MapEdit[int]) error {
			return errors.Join(e.Set("same", 0), e.Set("a", value), e.Set("b", value), e.Set("c", value))
		})
	}
	must(t, errors.Join(set(1), set(2)))
	first, second := h.Log[1:4], h.Log[4:]
	for _, step := range [][]*model.Update{first, second} {
		if len(step) != 3 || step[1].Time != step[0].Time || step[2].Time != step[0].Time {
			t.Errorf("updates of one step: %+v", step)
		}
	}
	if first[0].Time >= second[0].Time {
		t.Error("the second step is not later than the first")
	}
	if got := m.GetAll("b", "nobody", "a", "a"); !maps.Equal(got, map[string]int{"a": 2, "b": 2}) {
		t.Errorf("GetAll: %v", got)
	}
}

// Of several concurrent calls to Create or CompareAndSet, exactly one succeeds.
func TestCreateAndCompareAndSet(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	testhost.Attach(&m)
	race := func(write func(context.Context, string) error, lost error) (won string) {
		var wg sync.WaitGroup
		var winner atomic.Pointer[string]
		for _, name := range []string{"a", "b", "c", "d"} {
			wg.Go(func() {
				if err := write(t.Context(), name); err == nil && !winner.CompareAndSwap(nil, &name) || err != nil && !errors.Is(err, lost) {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
		wg.Wait()
		return *winner.Load()
	}
	first := race(func(ctx context.Context, name string) error { return m.Create(ctx, "k", name) }, model.ErrExists)
	if got, _ := m.Get("k"); got != first {
		t.Errorf("%q, won by %q", got, first)
	}
	second := race(func(ctx context.Context, name string) error { return m.CompareAndSet(ctx, "k", first, name+name) }, model.ErrChanged)
	if got, _ := m.Get("k"); got != second+second {
		t.Errorf("%q, won by %q", got, second)
	}
	if err := m.CompareAndSet(t.Context(), "none", "", ""); !errors.Is(err, model.ErrChanged) {
		t.Errorf("no value is none that is empty: %v", err)
	}
	if err := new(model.Map[string]).CompareAndSet(t.Context(), "k", "", ""); !errors.Is(err, model.ErrDetached) {
		t.Errorf("detached: %v", err)
	}
}
