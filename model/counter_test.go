package model_test

import (
	"context"
	"errors"
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

func TestCounterKeepsTheLaws(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	names := []string{"", "a"}
	modeltest.Check(t, modeltest.Config[*model.Counter]{
		New: func() *model.Counter { return new(model.Counter) },
		Write: func(rng *rand.Rand, m *model.Counter) error {
			ctx, name := context.Background(), names[rng.IntN(len(names))]
			before, n := m.Value(name), int64(rng.IntN(9)-3)
			if reset := rng.IntN(8); reset < 2 {
				n = -before
				if err := [...]func(context.Context, string) error{m.Reset, m.Delete}[reset](ctx, name); err != nil {
					return err
				}
				if _, ok := maps.Collect(m.All())[name]; ok && reset == 1 {
					return fmt.Errorf("%q still exists after Delete", name)
				}
			} else if ttl := rng.IntN(6); ttl > 0 && ttl < 4 && n != 0 {
				if err := m.AddTTL(ctx, name, n, time.Duration(ttl)*time.Millisecond); err != nil {
					return err
				}
			} else if err := m.Add(ctx, name, n); err != nil {
				return err
			}
			if got := m.Value(name); got != before+n {
				return fmt.Errorf("%q is %d after %d and %d more", name, got, before, n)
			}
			return nil
		},
		// Malformed updates can arrive from other programs.
		Drafts: func(rng *rand.Rand, m *model.Counter) []model.Draft {
			return []model.Draft{{Key: []byte("a"), Value: make([]byte, rng.IntN(4)), Kind: model.Kind(rng.IntN(2))}}
		},
		Value: func(m *model.Counter) any { return []any{m.Len(), maps.Collect(m.All())} },
		Cases: *lawCases, Seed: *lawSeed,

		ShortInput: true,
	})
}

// A reset cancels exactly the additions that its writer had seen, despite concurrent additions and
// restarts.
func TestCounterMatchesReference(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		c := newCluster(t, seed, func() model.Handle { return new(model.Counter) })
		added, n := map[clock.Dot]int64{}, int64(0)
		c.carries = func(d clock.Dot) bool { return added[d] == 0 } // only resets
		for step := range 40 {
			h := c.step(func(h *testhost.Host) error {
				m := h.Model.(*model.Counter)
				if n = int64(c.rng.IntN(20) - 6); c.rng.IntN(4) == 0 {
					n = 0
					return m.Reset(t.Context(), "c")
				}
				return m.Add(t.Context(), "c", n)
			}, func(u *model.Update) { added[u.Dot] = n })
			gone, want := c.seenBy(h, c.carries), int64(0)
			for dot := range c.known[h] {
				if !gone[dot] {
					want += added[dot]
				}
			}
			if got := h.Model.(*model.Counter).Value("c"); got != want {
				t.Fatalf("seed %d, step %d: %d, want %d", seed, step, got, want)
			}
		}
	}
}

func TestCounterOverflow(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	var here, there model.Counter
	a, b := testhost.Attach(&here), testhost.Attach(&there)
	b.Replica.Node = "b"
	add := func(m *model.Counter, n int64, overflows bool) {
		t.Helper()
		if err := m.Add(ctx, "c", n); errors.Is(err, model.ErrOverflow) != overflows {
			t.Fatalf("Add(%d) = %v, want overflow: %t", n, err, overflows)
		}
	}
	add(&here, math.MaxInt64, false)
	add(&here, 1, true)
	add(&there, 5, false)
	for _, u := range a.Log {
		b.Receive(u)
	}
	// Each addition was valid on its own node. The sum is out of range, but exact.
	if got := there.Value("c"); got != math.MaxInt64 {
		t.Errorf("Value = %d, want the largest int64", got)
	}
	add(&there, 1, true)
	add(&there, -3, false)
	if got := there.Value("c"); got != math.MaxInt64 {
		t.Errorf("Value = %d, want the largest int64", got)
	}
	add(&there, -4, false)
	if got := there.Value("c"); got != math.MaxInt64-2 {
		t.Errorf("Value = %d, want two less than the largest int64", got)
	}
	add(&there, math.MinInt64, false)
	add(&there, math.MinInt64, true)
	if got := there.Value("c"); got != -3 {
		t.Errorf("Value = %d, want -3", got)
	}
}

// A replica's running total can overflow even though the counter's value does not.
func TestCounterTotalOverflow(t *testing.T) {
	t.Parallel()
	var m model.Counter
	testhost.Attach(&m)
	for range 2 {
		for _, n := range []int64{math.MaxInt64, -math.MaxInt64} {
			must(t, m.Add(t.Context(), "c", n))
		}
	}
	if err := m.Add(t.Context(), "c", 2); !errors.Is(err, model.ErrOverflow) || m.Value("c") != 0 {
		t.Errorf("Add = %v, value %d, want an overflow and 0", err, m.Value("c"))
	}
}

func TestCounterSkipsNoOpWrites(t *testing.T) {
	t.Parallel()
	var m model.Counter
	h := testhost.Attach(&m)
	for _, f := range []func() error{
		func() error { return m.Reset(t.Context(), "c") },
		func() error { return m.Add(t.Context(), "c", 0) },
	} {
		if err := f(); err != nil || len(h.Log) > 0 {
			t.Errorf("error %v, %d updates, want none", err, len(h.Log))
		}
	}
	if err := m.TryAdd(t.Context(), "c", 1); err != nil || h.Waits {
		t.Errorf("TryAdd = %v with wait %t, want nil with false", err, h.Waits)
	}
	for range 2 {
		if err := m.Reset(t.Context(), "c"); err != nil || len(h.Log) != 2 {
			t.Errorf("error %v, %d updates, want one add and one reset", err, len(h.Log))
		}
	}
}

func TestCounterDetached(t *testing.T) {
	t.Parallel()
	var m model.Counter
	if err := m.Add(t.Context(), "c", 1); !errors.Is(err, model.ErrDetached) {
		t.Errorf("Add = %v, want ErrDetached", err)
	}
	if err := m.Reset(t.Context(), "c"); !errors.Is(err, model.ErrDetached) {
		t.Errorf("Reset = %v, want ErrDetached", err)
	}
	for range m.Watch(t.Context(), model.WatchConfig{State: true}) {
		t.Error("a detached counter shows a change")
	}
	if m.Value("c") != 0 || m.Len() != 0 || len(maps.Collect(m.All())) != 0 {
		t.Error("a detached counter is not empty")
	}
	h := testhost.Attach(&m)
	if err := m.Bind(h); err == nil {
		t.Error("second Bind succeeded, want an error")
	}
}

// A deleted counter exists again after a later or concurrent addition.
func TestCounterDelete(t *testing.T) {
	t.Parallel()
	var a, b model.Counter
	ha, hb := testhost.Attach(&a), testhost.Attach(&b)
	hb.Replica.Node = "b"
	ctx := t.Context()
	want := func(when string, want map[string]int64) {
		t.Helper()
		exchange(ha, hb)
		for _, m := range []*model.Counter{&a, &b} {
			if got := maps.Collect(m.All()); !maps.Equal(got, want) || m.Len() != len(want) {
				t.Errorf("%s: %v, %d counters, want %v", when, got, m.Len(), want)
			}
		}
	}
	must(t, a.Add(ctx, "x", 5), b.Add(ctx, "x", 2), a.Add(ctx, "y", 1))
	want("at first", map[string]int64{"x": 7, "y": 1})
	before := len(ha.Log)
	must(t, a.Delete(ctx, "x"), a.Delete(ctx, "x"), a.Delete(ctx, "nothing"), a.Reset(ctx, "x"))
	if n := len(ha.Log) - before; n != 1 {
		t.Errorf("%d writes, want 1: the others change nothing", n)
	}
	want("deleted", map[string]int64{"y": 1})
	must(t, b.Add(ctx, "x", 3))
	want("added to again", map[string]int64{"x": 3, "y": 1})
	must(t, b.Reset(ctx, "x"))
	want("reset", map[string]int64{"x": 0, "y": 1})
	must(t, a.Delete(ctx, "x"), b.Add(ctx, "x", 4))
	want("deleted, with a concurrent add", map[string]int64{"x": 4, "y": 1})
}

func TestCounterWatch(t *testing.T) {
	t.Parallel()
	var m model.Counter
	h := testhost.Attach(&m)
	ctx := t.Context()
	add := func(name string, n int64) {
		t.Helper()
		must(t, m.Add(ctx, name, n))
	}
	add("x/a", 1)
	add("x/b", 2)
	add("y", 3)
	var got []model.CounterChange
	for c := range m.Watch(ctx, model.WatchConfig{Prefix: "x/", State: true}) {
		got = append(got, c)
		if len(got) == 2 {
			add("x/b", 5)
			add("x/a", 1)
			add("x/a", -1)
			add("x/c", 4)
			add("y", 1)
			must(t, m.Reset(ctx, "x/b"), m.Delete(ctx, "x/a"))
		}
	}
	want := []model.CounterChange{
		{Name: "x/a", Value: 1, More: true}, {Name: "x/b", Value: 2},
		{Name: "x/c", Value: 4, More: true}, {Name: "x/b", Old: 2, More: true}, {Name: "x/a", Old: 1, Deleted: true},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	if len(h.Watches) != 0 {
		t.Error("the watch is still registered after its loop ended")
	}
}
