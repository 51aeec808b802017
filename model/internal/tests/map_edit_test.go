package tests

import (
	"context"
	"errors"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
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
		t.Errorf("Edit that fails = %v with %d writes, want errNegative with 0", err, len(h.Log)-before)
	}
	if err := move(3); err != nil || !maps.Equal(maps.Collect(m.All()), map[string]int{"amy": 7, "ben": 8}) {
		t.Errorf("after moving 3: map = %v, error %v; want amy=7 and ben=8", maps.Collect(m.All()), err)
	}
	if _, now, _ := m.GetWithExpiry("amy"); !now.Equal(expires) {
		t.Errorf("expiry after Edit = %v, want the original %v", now, expires)
	}
	if _, now, _ := m.GetWithExpiry("ben"); !now.IsZero() {
		t.Errorf("expiry of a permanent key after Edit = %v, want none", now)
	}
	before = len(h.Log)
	if err := move(0); err != nil || len(h.Log) != before {
		t.Errorf("Edit with unchanged values = %v with %d writes, want nil with 0", err, len(h.Log)-before)
	}
	err := m.Edit(ctx, func(e *model.MapEdit[int]) error {
		e.Delete("ben")
		e.Delete("nobody")
		if _, ok := e.Get("ben"); ok {
			t.Error("Get finds a key that was deleted in the same edit")
		}
		return e.SetTTL("amy", 7, 0)
	})
	if _, ok := m.Get("ben"); err != nil || ok || len(h.Log) != before+2 {
		t.Errorf("Edit = %v, ben exists: %v, %d writes; want nil, false, 2", err, ok, len(h.Log)-before)
	}
	if _, now, ok := m.GetWithExpiry("amy"); !ok || !now.IsZero() {
		t.Errorf("expiry after SetTTL with 0 = %v, want none", now)
	}
	if err := m.TryEdit(ctx, func(e *model.MapEdit[int]) error { return e.Set("cat", 1) }); err != nil || h.Waits {
		t.Errorf("TryEdit = %v with wait %v, want nil with false", err, h.Waits)
	}
}

// The updates of one Edit share a timestamp, and GetAll reads them together.
func TestEditIsAtomic(t *testing.T) {
	t.Parallel()
	var m model.Map[int]
	if got := m.GetAll("a"); len(got) > 0 {
		t.Errorf("GetAll on a detached map = %v, want nothing", got)
	}
	h := testhost.Attach(&m)
	ctx := t.Context()
	_ = m.Set(ctx, "same", 0)
	set := func(value int) error {
		return m.Edit(ctx, func(e *model.MapEdit[int]) error {
			return errors.Join(e.Set("same", 0), e.Set("a", value), e.Set("b", value), e.Set("c", value))
		})
	}
	must(t, set(1), set(2))
	first, second := h.Log[1:4], h.Log[4:]
	for _, step := range [][]*model.Update{first, second} {
		if len(step) != 3 || step[1].Time != step[0].Time || step[2].Time != step[0].Time {
			t.Errorf("Edit wrote %+v, want 3 updates with one timestamp", step)
		}
	}
	if first[0].Time >= second[0].Time {
		t.Error("the second Edit is not later than the first")
	}
	if got := m.GetAll("b", "nobody", "a", "a"); !maps.Equal(got, map[string]int{"a": 2, "b": 2}) {
		t.Errorf("GetAll = %v, want a=2 and b=2", got)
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
		t.Errorf("Get = %q, want the value of the winner %q", got, first)
	}
	second := race(func(ctx context.Context, name string) error { return m.CompareAndSet(ctx, "k", first, name+name) }, model.ErrChanged)
	if got, _ := m.Get("k"); got != second+second {
		t.Errorf("Get = %q, want the value of the winner %q", got, second)
	}
	if err := m.CompareAndSet(t.Context(), "none", "", ""); !errors.Is(err, model.ErrChanged) {
		t.Errorf("CompareAndSet of a missing key = %v, want ErrChanged", err)
	}
	if err := new(model.Map[string]).CompareAndSet(t.Context(), "k", "", ""); !errors.Is(err, model.ErrDetached) {
		t.Errorf("write to a detached map = %v, want ErrDetached", err)
	}
}
