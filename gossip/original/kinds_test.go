package original_test

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
)

func change(name string, value any) any { return []any{name, value} }

var mapKind = kind[*original.Map[any]]{
	name:     "model",
	newModel: func() *original.Map[any] { return new(original.Map[any]) },
	write: func(ctx context.Context, m *original.Map[any], name string, value any) error {
		if value == nil {
			return m.Delete(ctx, name)
		}
		return m.Set(ctx, name, value)
	},
	names: func(ctx context.Context, m *original.Map[any]) iter.Seq[string] {
		return func(yield func(string) bool) {
			for c := range m.Watch(ctx) {
				if !yield(c.Key) {
					return
				}
			}
		}
	},
	state: func(m *original.Map[any]) any {
		all := map[string]any{}
		for key, v := range m.All() {
			all[key] = v
		}
		return all
	},
	change: change,
}

func TestRandomHistoriesOfMaps(t *testing.T) {
	runHistories(t, mapKind, func(rng *rand.Rand) any {
		if rng.IntN(8) == 0 {
			return nil
		}
		return float64(rng.IntN(9))
	})
}

var eventKind = kind[*original.Events]{
	name:     "events",
	newModel: func() *original.Events { return new(original.Events) },
	write: func(ctx context.Context, m *original.Events, name string, value any) error {
		return m.Emit(ctx, name, value)
	},
	names: func(ctx context.Context, m *original.Events) iter.Seq[string] {
		return func(yield func(string) bool) {
			for e := range m.Watch(ctx) {
				if !yield(e.Name) {
					return
				}
			}
		}
	},
	state: func(m *original.Events) any {
		var all []any
		for e := range m.All() {
			all = append(all, slices.Concat([]any{e.Name}, e.Args))
		}
		return all
	},
	change: change,
}

func TestRandomHistoriesOfEvents(t *testing.T) {
	runHistories(t, eventKind, func(rng *rand.Rand) any { return float64(rng.IntN(9)) })
}

var docKind = kind[*original.Doc]{
	name:     "doc",
	newModel: func() *original.Doc { return new(original.Doc) },
	write: func(ctx context.Context, m *original.Doc, name string, value any) error {
		switch value := value.(type) {
		case nil:
			return m.Delete(ctx, name)
		case original.Row:
			return m.Set(ctx, name, value)
		}
		return m.Set(ctx, name, original.Row{"mark": value})
	},
	names: func(ctx context.Context, m *original.Doc) iter.Seq[string] { return m.Watch(ctx) },
	state: func(m *original.Doc) any {
		all := map[string]any{}
		for name, row := range m.All() {
			shown := map[string]any{"id": name}
			for column, v := range row {
				shown[column] = v
			}
			all[name] = shown
		}
		return all
	},
	change: func(name string, value any) any {
		if _, ok := value.(original.Row); !ok && value != nil {
			value = original.Row{"mark": value}
		}
		return change(name, value)
	},
}

func TestRandomHistoriesOfDocs(t *testing.T) {
	runHistories(t, docKind, func(rng *rand.Rand) any {
		row := original.Row{}
		for len(row) == 0 {
			for _, column := range []string{"x", "y", "z"} {
				if rng.IntN(2) == 0 {
					row[column] = float64(rng.IntN(9))
				}
			}
		}
		return row
	})
}

// A deleted row disappears everywhere, even on peers that were offline, and can be set again.
func TestRowsAreDeletedEverywhere(t *testing.T) {
	t.Parallel()
	w := newScenario(t, docKind)
	w.mark = func(_ *rand.Rand, peer int, name string) {
		w.call("call", id(peer), "set", name, original.Row{"mark": 1})
	}
	rng := rand.New(rand.NewPCG(*seed, 0))
	w.settle(rng, 0)
	var events []string
	for round := uint64(1); round < 2*uint64(*histories); round++ {
		offline, actor, row := rng.IntN(4), rng.IntN(4), []string{"r", "s"}[rng.IntN(2)]
		w.toggle(rng, offline)
		value := any(original.Row{[]string{"x", "y"}[rng.IntN(2)]: float64(round)})
		if rng.IntN(3) == 0 {
			value = nil
		}
		if actor == offline {
			events = append(events, fmt.Sprintf("%s is away, node a writes %s %v", id(offline), row, value))
			if err := w.write(t.Context(), w.nodes[0], row, value); err != nil {
				t.Fatal(err)
			}
		} else {
			events = append(events, fmt.Sprintf("%s is away, %s writes %s %v", id(offline), id(actor), row, value))
			w.call("call", id(actor), "set", row, value)
		}
		w.settle(rng, round)
		w.compare(round, events)
	}
}
