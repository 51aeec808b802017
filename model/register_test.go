package model_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

func TestRegisterKeepsTheLaws(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	names := []string{"", "a"}
	modeltest.Check(t, modeltest.Config[*model.Register[int]]{
		New: func() *model.Register[int] { return new(model.Register[int]) },
		Write: func(rng *rand.Rand, m *model.Register[int]) error {
			ctx, name, v := context.Background(), names[rng.IntN(len(names))], rng.IntN(4)
			n := 1
			switch ttl := time.Duration(1+rng.IntN(3)) * time.Millisecond; rng.IntN(9) {
			case 7:
				return m.SetTTL(ctx, name, v, ttl)
			case 8:
				return m.UpdateTTL(ctx, name, ttl, func(all []int) int { return slices.Max(append(all, v)) })
			case 0:
				n = 0
				if err := m.Delete(ctx, name); err != nil {
					return err
				}
			case 1:
				n = min(len(m.Values(name)), 1)
				if err := m.Resolve(ctx, name, slices.Max[[]int]); err != nil {
					return err
				}
			case 2:
				if err := m.Update(ctx, name, func(all []int) int { return slices.Max(append(all, v)) }); err != nil {
					return err
				}
			case 3:
				n = 0
				if err := m.DeleteIf(ctx, name, func([]int) error { return nil }); err != nil {
					return err
				}
			default:
				if err := m.Set(ctx, name, v); err != nil {
					return err
				}
				if got, ok := m.Get(name); !ok || got != v {
					return fmt.Errorf("%q is %d, %t after Set to %d", name, got, ok, v)
				}
			}
			if got := m.Values(name); len(got) != n {
				return fmt.Errorf("%q has %v, want %d values", name, got, n)
			}
			return nil
		},
		Value: func(m *model.Register[int]) any { return []any{m.Len(), maps.Collect(m.All())} },
		Cases: *lawCases, Seed: *lawSeed,

		ShortInput: true,
	})
}

// A register's values are the writes that no known write has seen, directly or transitively.
func TestRegisterMatchesReference(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		c := newCluster(t, seed, func() model.Handle { return new(model.Register[int]) })
		value, next := map[clock.Dot]int{}, 0
		for step := range 40 {
			h := c.step(func(h *testhost.Host) error {
				m := h.Model.(*model.Register[int])
				if next++; c.rng.IntN(5) == 0 {
					return m.Delete(t.Context(), "r")
				}
				return m.Set(t.Context(), "r", next)
			}, func(u *model.Update) {
				if value[u.Dot] = next; u.IsTombstone() {
					value[u.Dot] = 0
				}
			})
			gone := c.seenBy(h, func(clock.Dot) bool { return true })
			var want, got []int
			for dot := range c.known[h] {
				if !gone[dot] && value[dot] > 0 {
					want = append(want, value[dot])
				}
			}
			for _, s := range h.Model.(*model.Register[int]).Values("r") {
				got = append(got, s.Value)
			}
			slices.Sort(want)
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, step %d: %v, want %v", seed, step, got, want)
			}
		}
	}
}

// Values reports each sibling's writer and time, newest first, and merges equal values.
func TestRegisterValues(t *testing.T) {
	t.Parallel()
	var m model.Register[string]
	h := testhost.Attach(&m)
	ctx := t.Context()
	for i, v := range []string{"old", "same", "new", "same"} {
		h.Receive(update(string(rune('b'+i)), 1, clock.Timestamp(i+1), "r", v))
	}
	want := []model.Sibling[string]{
		{Value: "same", Replica: clock.Replica{Node: "e", Epoch: 1}, Time: 4},
		{Value: "new", Replica: clock.Replica{Node: "d", Epoch: 1}, Time: 3},
		{Value: "old", Replica: clock.Replica{Node: "b", Epoch: 1}, Time: 1},
	}
	if got := m.Values("r"); !slices.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
	join := func(all []string) string {
		if !slices.Equal(all, []string{"same", "new", "old"}) {
			t.Errorf("Resolve passed %q, want [same new old]", all)
		}
		return "joined"
	}
	must(t, m.Resolve(ctx, "r", join))
	n := len(h.Log)
	if v, ok := m.Get("r"); !ok || v != "joined" || len(m.Values("r")) != 1 {
		t.Errorf("Values after Resolve = %v, want only the joined value", m.Values("r"))
	}
	if err := m.Resolve(ctx, "r", join); err != nil || len(h.Log) != n {
		t.Errorf("Resolve of one value = %v with %d writes, want nil with 0", err, len(h.Log)-n)
	}
	if err := m.TrySet(ctx, "q", "x"); err != nil || h.Waits || m.Len() != 2 {
		t.Errorf("TrySet = %v with wait %t and Len %d; want nil, false, 2", err, h.Waits, m.Len())
	}
}

func TestRegisterUpdate(t *testing.T) {
	t.Parallel()
	var m model.Register[string]
	h := testhost.Attach(&m)
	check := func(state string, want ...string) {
		t.Helper()
		var got []string
		must(t, m.Update(t.Context(), "r", func(values []string) string {
			got = values
			return state
		}))
		if !slices.Equal(got, want) {
			t.Errorf("%s: Update passed %q, want %q", state, got, want)
		}
		if after := m.Values("r"); len(after) != 1 || after[0].Value != state {
			t.Errorf("%s: Values after Update = %v, want only the result", state, after)
		}
	}
	check("unused")
	check("one value", "unused")
	for i, v := range []string{"same", "new", "same"} {
		h.Receive(update(string(rune('b'+i)), 1, h.HLC.Last()+1, "r", v))
	}
	check("siblings", "same", "new", "one value")
	must(t, m.Delete(t.Context(), "r"))
	check("deleted")
}

func TestRegisterDeleteIf(t *testing.T) {
	t.Parallel()
	var m model.Register[string]
	h := testhost.Attach(&m)
	must(t, m.Set(t.Context(), "r", "old"))
	h.Receive(update("b", 1, h.HLC.Last()+1, "r", "new"))
	for _, tt := range []struct {
		result      error
		passed      []string
		writes, len int
	}{
		{errors.New("refused"), []string{"new", "old"}, 0, 1},
		{nil, []string{"new", "old"}, 1, 0},
		{nil, nil, 0, 0},
	} {
		before := len(h.Log)
		var passed []string
		err := m.DeleteIf(t.Context(), "r", func(values []string) error {
			passed = values
			return tt.result
		})
		if writes := len(h.Log) - before; !errors.Is(err, tt.result) || !slices.Equal(passed, tt.passed) || writes != tt.writes || m.Len() != tt.len {
			t.Errorf("DeleteIf = %v, passed %q, wrote %d, left %d; want %+v", err, passed, writes, m.Len(), tt)
		}
	}
}

// A function that has not seen a value must not replace it, even if it is the only one.
func TestRegisterKeepsUndecodableValues(t *testing.T) {
	t.Parallel()
	for decodable := range 3 {
		var m model.Register[int]
		h := testhost.Attach(&m)
		h.Receive(update("text", 1, 1, "r", "\xa1x"))
		for i := range decodable {
			h.Receive(update(fmt.Sprint("n", i), 1, 2, "r", string(rune(i+1))))
		}
		before, called := len(h.Log), false
		for method, err := range map[string]error{
			"Update":   m.Update(t.Context(), "r", func([]int) int { called = true; return 0 }),
			"DeleteIf": m.DeleteIf(t.Context(), "r", func([]int) error { called = true; return nil }),
		} {
			if !errors.Is(err, model.ErrUndecodable) {
				t.Errorf("with %d other siblings, %s = %v, want ErrUndecodable", decodable, method, err)
			}
		}
		if called || len(h.Log) != before {
			t.Errorf("with %d other siblings: function called: %t, %d writes; want false, 0", decodable, called, len(h.Log)-before)
		}
	}
}

func TestRegisterUpdateRejectsUnencodableResult(t *testing.T) {
	t.Parallel()
	var m model.Register[any]
	testhost.Attach(&m)
	must(t, m.Set(t.Context(), "r", "kept"))
	err := m.Update(t.Context(), "r", func([]any) any { return make(chan int) })
	if got, _ := m.Get("r"); err == nil || got != "kept" {
		t.Errorf("Update to a channel = %v and left %v, want an error and the old value", err, got)
	}
}

// The function owns its arguments, so changing them does not change the updates that peers receive.
func TestRegisterUpdatePassesCopies(t *testing.T) {
	t.Parallel()
	var m model.Register[[]byte]
	h := testhost.Attach(&m)
	must(t, m.Set(t.Context(), "r", []byte("old")))
	first := h.Log[0]
	must(t, m.Update(t.Context(), "r", func(values [][]byte) []byte {
		copy(values[0], "new")
		return values[0]
	}))
	if got, _ := m.Get("r"); string(got) != "new" || string(first.Value) != "old" {
		t.Errorf("the register has %q and its first update %q, want new and old", got, first.Value)
	}
}

func TestRegisterDetached(t *testing.T) {
	t.Parallel()
	var m model.Register[string]
	for _, err := range []error{
		m.Set(t.Context(), "r", "x"), m.Delete(t.Context(), "r"),
		m.Resolve(t.Context(), "r", func([]string) string { return "" }),
		m.Update(t.Context(), "r", func([]string) string { return "" }),
		m.DeleteIf(t.Context(), "r", func([]string) error { return nil }),
	} {
		if !errors.Is(err, model.ErrDetached) {
			t.Errorf("write to a detached handle = %v, want ErrDetached", err)
		}
	}
	for range m.Watch(t.Context(), model.WatchConfig{State: true}) {
		t.Error("a detached register shows a change")
	}
	if _, ok := m.Get("r"); ok || m.Len() != 0 || len(maps.Collect(m.All())) != 0 {
		t.Error("a detached register is not empty")
	}
	if h := testhost.Attach(&m); m.Bind(h) == nil {
		t.Error("second Bind succeeded, want an error")
	}
}

func TestRegisterWatch(t *testing.T) {
	t.Parallel()
	var m model.Register[string]
	h := testhost.Attach(&m)
	ctx := t.Context()
	must(t, m.Set(ctx, "x", "1"))
	must(t, m.Set(ctx, "y", "1"))
	var got []string
	for c := range m.Watch(ctx, model.WatchConfig{State: true}) {
		line := c.Name
		for _, s := range c.Values {
			line += " " + s.Value
		}
		got = append(got, fmt.Sprint(line, c.More))
		if len(got) == 2 {
			h.Receive(update("b", 1, h.HLC.Last()+1, "x", "2"))
			must(t, m.Set(ctx, "z", "3"))
			must(t, m.Delete(ctx, "z"))
			must(t, m.Delete(ctx, "y"))
		}
	}
	if want := []string{"x 1true", "y 1false", "x 2 1true", "z 3true", "ztrue", "yfalse"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
