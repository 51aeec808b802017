//go:build long || race

package model_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

func listOf[T any](m *model.List[T], name string) []T {
	all := []T{}
	for _, elem := range m.All(name) {
		all = append(all, elem)
	}
	return all
}

// editList makes a random edit, and checks the list that the writer then reads.
func editList(rng *rand.Rand, m *model.List[int]) error {
	ctx, name := context.Background(), []string{"", "n"}[rng.IntN(2)]
	before := listOf(m, name)
	want, at, n := slices.Clone(before), rng.IntN(len(before)+1), 0
	var err error
	switch kind := rng.IntN(10); {
	case kind == 0:
		return m.Tend(ctx)
	case kind == 1:
		want, err = nil, m.Delete(ctx, name)
	case kind < 4:
		n = rng.IntN(min(len(before)-at, 5) + 1)
		want, err = slices.Delete(want, at, at+n), m.Remove(ctx, name, at, n)
	case kind < 7 && len(before) > 0:
		from, to := rng.IntN(len(before)), rng.IntN(len(before))
		want = slices.Insert(slices.Delete(want, from, from+1), to, before[from])
		err = m.Move(ctx, name, from, to)
	default:
		added := []int{rng.IntN(1000), rng.IntN(10)}[:1+rng.IntN(2)]
		want, err = slices.Insert(want, at, added...), m.Insert(ctx, name, at, added...)
	}
	if got := listOf(m, name); err == nil && !slices.Equal(got, want) {
		return fmt.Errorf("%v became %v, want %v", before, got, want)
	}
	return err
}

func TestListKeepsTheLaws(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	modeltest.Check(t, modeltest.Config[*model.List[int]]{
		New:   func() *model.List[int] { return new(model.List[int]) },
		Write: editList,
		Value: func(m *model.List[int]) any {
			all := []string{}
			for name := range m.Names() {
				all = append(all, name, fmt.Sprint(listOf(m, name), m.Len(name)))
			}
			return all
		},
		Cases: *lawCases, Seed: *lawSeed,

		ShortInput: true,
	})
}

// A move wins over a concurrent remove, and the later of two moves wins.
func TestListConcurrentMoves(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		a, b func(ctx context.Context, m *model.List[string]) error // b is later
		want string
	}{
		{
			"two moves of one element", func(ctx context.Context, m *model.List[string]) error { return m.Move(ctx, "l", 0, 3) },
			func(ctx context.Context, m *model.List[string]) error {
				return errors.Join(m.Append(ctx, "l", "e"), m.Move(ctx, "l", 0, 1))
			}, "[b a c d e]",
		}, {
			"move and remove", func(ctx context.Context, m *model.List[string]) error { return m.Move(ctx, "l", 0, 3) },
			func(ctx context.Context, m *model.List[string]) error { return m.Remove(ctx, "l", 0, 2) }, "[c d a]",
		}, {
			"move and delete", func(ctx context.Context, m *model.List[string]) error { return m.Move(ctx, "l", 3, 0) },
			func(ctx context.Context, m *model.List[string]) error { return m.Delete(ctx, "l") }, "[d]",
		},
	} {
		for _, moved := range []bool{false, true} {
			var a, b model.List[string]
			sync := attachPair(&a, &b)
			err := a.Append(t.Context(), "l", "a", "b", "c", "d")
			for _, m := range [][2]int{{1, 0}, {1, 0}, {3, 2}, {3, 2}} { // each pair of moves cancels out
				if moved {
					err = errors.Join(err, a.Move(t.Context(), "l", m[0], m[1]))
				}
			}
			sync()
			must(t, err, tt.a(t.Context(), &a), tt.b(t.Context(), &b))
			sync()
			if gotA, gotB := fmt.Sprint(listOf(&a, "l")), fmt.Sprint(listOf(&b, "l")); gotA != tt.want || gotB != tt.want {
				t.Errorf("%s, moved before %v: %s and %s, want %s", tt.name, moved, gotA, gotB, tt.want)
			}
		}
	}
}

// An element appears once on a node that receives its second move before the first one.
func TestListMovesArriveOutOfOrder(t *testing.T) {
	t.Parallel()
	for _, from := range []int{0, 127, 128, 149} {
		for _, insertFirst := range []bool{true, false} {
			g := newEditorGroup(t, "list", 4)
			a, b, c, late := g.editors[0], g.editors[1], g.editors[2], g.editors[3]
			g.commit(a, a.replace(0, 0, g.fresh(150)...)) // one run
			b.pull(a, 1)
			g.commit(b, b.move(from, 50))
			c.pull(a, 1)
			c.pull(b, len(b.written))
			g.commit(c, c.move(50, 60))

			order := []*editor{c, a, b}
			if insertFirst {
				order = []*editor{a, c, b}
			}
			for i, e := range order {
				late.pull(e, len(e.written))
				if got, want := late.read(), c.read(); i > 0 && !slices.Equal(got, want) {
					t.Errorf("moved from %d, after the updates of %v: got %x, want %x", from, e.Replica, got, want)
				}
			}
		}
	}
}

// A node that removes an element after receiving only its second move does not show it at its origin again.
func TestListRemoveBeforeFirstMoveArrives(t *testing.T) {
	t.Parallel()
	for _, removed := range []int{1, 2, 4} {
		g := newEditorGroup(t, "list", 4)
		a, b, c, late := g.editors[0], g.editors[1], g.editors[2], g.editors[3]
		g.commit(a, a.replace(0, 0, g.fresh(4)...))
		b.pull(a, 1)
		g.commit(b, b.move(3, 1))
		c.pull(a, 1)
		c.pull(b, len(b.written))
		g.commit(c, c.move(1, 0))
		late.pull(a, 1)
		late.pull(c, len(c.written))

		want := late.read()[removed:]
		g.commit(late, late.replace(0, removed))
		if got := late.read(); !slices.Equal(got, want) {
			t.Errorf("after removing %d elements: got %x, want %x", removed, got, want)
		}
	}
}

// Elements of any size read back unchanged, and undecodable ones keep their indexes.
func TestListElements(t *testing.T) {
	t.Parallel()
	var m model.List[*task]
	h := testhost.Attach(&m)
	ctx, done := t.Context(), true
	want := []*task{{}, {Name: "a", Done: &done, Tags: map[string]int{"x": 1, "y": 2}}, {Name: strings.Repeat("long ", 2000)}, {Name: "ä", Tags: map[string]int{}}}
	for len(want) < 600 {
		want = append(want, &task{Name: fmt.Sprint(len(want))})
	}
	must(t, m.Insert(ctx, "l", 0, want[2:]...), m.TryInsert(ctx, "l", 0, want[:2]...))
	for i := range want {
		if got, ok := m.Get("l", i); !ok || !reflect.DeepEqual(got, want[i]) {
			t.Errorf("element %d is %+v, %v, want %+v", i, got, ok, want[i])
		}
	}
	if got := listOf(&m, "l"); !reflect.DeepEqual(got, want) {
		t.Errorf("All yields %d elements that differ from the inserted ones", len(got))
	}
	for _, at := range []int{-1, len(want)} {
		if _, ok := m.Get("l", at); ok {
			t.Errorf("Get(%d) succeeded, want no element", at)
		}
	}

	cursor := m.Cursor("l", 300)
	if err := errors.Join(m.Remove(ctx, "l", 200, 398), m.Move(ctx, "l", 0, 201)); err != nil || m.Index("l", cursor) != 199 {
		t.Errorf("the cursor is at %d, want 199: %v", m.Index("l", cursor), err)
	}

	var other model.List[int] // a program with another type
	testhost.Attach(&other)
	for _, u := range h.Log {
		other.Apply(u)
	}
	must(t, other.Insert(ctx, "l", 1, 7))
	if got := maps.Collect(other.All("l")); !maps.Equal(got, map[int]int{1: 7}) || other.Len("l") != 203 {
		t.Errorf("Len = %d and All = %v, want 203 and only 7 at index 1", other.Len("l"), got)
	}
	for name, err := range map[string]error{
		"move from past the end": m.Move(ctx, "l", 202, 0), "move past the end": m.Move(ctx, "l", 0, 202), "insert past the end": m.Insert(ctx, "l", 203, &task{}),
	} {
		if !errors.Is(err, model.ErrIndex) {
			t.Errorf("%s = %v, want ErrIndex", name, err)
		}
	}
}

func TestListWatch(t *testing.T) {
	t.Parallel()
	var m model.List[string]
	testhost.Attach(&m)
	ctx := t.Context()
	_ = m.Append(ctx, "tasks", "a", "b", "c", "d")
	_ = m.Append(ctx, "other", "x")
	steps := []func() error{
		func() error { return m.Insert(ctx, "tasks", 1, "new") },
		func() error { return m.Remove(ctx, "tasks", 0, 2) },
		func() error { return m.Move(ctx, "tasks", 2, 0) },
		func() error { return m.Replace(ctx, "tasks", 1, 1, "B") },
		func() error { return errors.Join(m.Append(ctx, "other", "y"), m.Delete(ctx, "tasks")) },
	}
	var got []string
	for c := range m.Watch(ctx, model.WatchConfig{State: true, StateEnd: true, Prefix: "t"}) {
		got = append(got, fmt.Sprint(c.List, c.At, c.Removed, c.Added, c.More, c.StateEnd))
		if !c.More && !c.StateEnd && len(steps) > 0 {
			if err := steps[0](); err != nil {
				t.Fatal(err)
			}
			steps = steps[1:]
		}
	}
	want := []string{
		"tasks0 0 [a b c d] false false", "0 0 [] false true",
		"tasks1 0 [new] false false", "tasks0 2 [] false false",
		"tasks0 0 [d] true false", "tasks3 1 [] false false", // moved
		"tasks1 1 [B] false false", "tasks0 3 [] false false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
