package tests

import (
	"errors"
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Applying the edits that a watch reports reproduces the texts, even if both nodes write several
// times between batches.
func TestTextWatch(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		a, b, sync := textPair(t, "what was there")
		mine, batches := map[string][]rune{}, 0
		for c := range a.Watch(t.Context(), model.WatchConfig{State: true}) {
			mine[c.Text] = slices.Replace(mine[c.Text], c.At, c.At+c.Removed, []rune(c.Added)...)
			if c.More {
				continue
			}
			if batches++; batches > 10 {
				continue
			}
			for range 1 + rng.IntN(5) {
				for _, m := range []*model.Text{a, b} {
					if err := editText(rng, m); err != nil {
						t.Fatal(err)
					}
				}
			}
			sync()
		}
		got := map[string]string{}
		for name, text := range mine {
			if len(text) > 0 {
				got[name] = string(text)
			}
		}
		if want := maps.Collect(a.All()); !maps.Equal(got, want) {
			t.Fatalf("seed %d: the edits of %d batches produce %q, want %q", seed, batches, got, want)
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
