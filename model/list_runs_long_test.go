//go:build long

package model_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The keys of a short list do not keep growing while its elements are moved or replaced.
func TestKeysStayShortInALongHistory(t *testing.T) {
	t.Parallel()
	const size = 10
	for name, edit := range map[string]func(g *editorGroup, e *editor, from, to int) error{
		"move": func(_ *editorGroup, e *editor, from, to int) error { return e.move(from, to) },
		"remove and insert": func(g *editorGroup, e *editor, from, to int) error {
			return errors.Join(e.replace(from, 1), e.replace(to, 0, g.fresh(1)...))
		},
	} {
		for _, writers := range []int{1, 2} {
			rng := rand.New(rand.NewPCG(1, 8))
			g := newEditorGroup(t, "list", writers)
			g.commit(g.editors[0], g.editors[0].replace(0, 0, g.fresh(size)...))
			for range 4000 {
				g.sync()
				e := g.editors[rng.IntN(writers)]
				g.commit(e, edit(g, e, 1+rng.IntN(size-2), 1+rng.IntN(size-2))) // both ends stay
			}
			if n := g.longestKey(); n > releasedRewrite {
				t.Errorf("%s, %d writers: the longest key has %d bytes, want at most %d", name, writers, n, releasedRewrite)
			}
		}
	}
}

// Moves that keep going between the latest ones must lengthen the keys, but only by about half a byte
// each. Other patterns don't lengthen them, even at a position that is already deep.
func TestKeysOfRepeatedMoves(t *testing.T) {
	t.Parallel()
	const size, nesting, moves = 10, 150, 800
	zigzag := func(i int, _ *rand.Rand) (from, to int) { return 4 + i%2*2, 5 }
	for _, tt := range []struct {
		name      string
		move      func(i int, rng *rand.Rand) (from, to int)
		maxGrowth int
	}{
		{"forward", func(int, *rand.Rand) (int, int) { return 4, 5 }, 100},
		{"backward", func(int, *rand.Rand) (int, int) { return 6, 5 }, 100},
		{"at random among three", func(_ int, rng *rand.Rand) (int, int) { return 4 + rng.IntN(3), 4 + rng.IntN(3) }, 100},
		{"to the front", func(_ int, rng *rand.Rand) (int, int) { return rng.IntN(size), 0 }, 0},
		{"zigzag", zigzag, moves * 6 / 10},
		{"to the middle", func(_ int, rng *rand.Rand) (int, int) { return rng.IntN(size), 5 }, moves},
	} {
		for _, writers := range []int{1, 3} {
			rng := rand.New(rand.NewPCG(1, 9))
			g := newEditorGroup(t, "list", writers)
			want := g.fresh(size)
			g.commit(g.editors[0], g.editors[0].replace(0, 0, want...))
			run := func(n int, move func(int, *rand.Rand) (int, int)) {
				for i := range n {
					g.sync()
					e := g.editors[rng.IntN(writers)]
					from, to := move(i, rng)
					g.commit(e, e.move(from, to))
					elem := want[from]
					want = slices.Insert(slices.Delete(want, from, from+1), to, elem)
				}
			}
			run(nesting, zigzag)
			before := g.longestKey()
			run(moves, tt.move)
			if got := g.converge(); !slices.Equal(got, want) {
				t.Errorf("%s, %d writers: got %x, want %x", tt.name, writers, got, want)
			}
			if growth := g.longestKey() - before; growth > tt.maxGrowth {
				t.Errorf("%s, %d writers: keys grew by %d bytes, want at most %d", tt.name, writers, growth, tt.maxGrowth)
			}
		}
	}
}

// At the limit of nesting, an insert or move fails and changes nothing. Other edits still work.
func TestTooDeep(t *testing.T) {
	t.Parallel()
	for kind := range editorKinds {
		g := newEditorGroup(t, kind, 2)
		a, b := g.editors[0], g.editors[1]
		g.commit(b, b.replace(0, 0, '(', ')'))
		deep := *b.written[0] // the same pair, as if it were inside 16,000 others
		deep.Key = slices.Concat(deep.Key, []byte(strings.Repeat("\x00\x01\x00\x81", 16_000)))
		a.Receive(&deep)

		at := 1
		for ; at < 1000 && a.replace(at, 0, '(', ')') == nil; at++ {
		}
		before, updates := a.read(), len(a.Log)
		failed := map[string]error{"insert": a.replace(at, 0, 'x'), "replace": a.replace(at, 1, 'x')}
		if m, ok := a.Model.(*model.Text); ok {
			failed["move"] = m.Move(ctx, "s", 0, 1, at-1)
		} else {
			failed["move"] = a.move(0, at-1)
		}
		for name, err := range failed {
			if !errors.Is(err, model.ErrTooDeep) || !strings.Contains(err.Error(), fmt.Sprintf(`index %d of "s"`, at)) {
				t.Errorf("%s: %s at %d returned %v, want ErrTooDeep with the index", kind, name, at, err)
			}
		}
		if got := a.read(); !slices.Equal(got, before) || len(a.Log) != updates {
			t.Errorf("%s: failed writes issued %d updates and left %q", kind, len(a.Log)-updates, string(got))
		}

		if err := a.replace(0, len(before), before...); err != nil {
			t.Fatalf("%s: replacing everything: %v", kind, err)
		}
		if err := a.replace(at, 0, 'x'); err != nil || len(a.Log[len(a.Log)-1].Key) > releasedRewrite {
			t.Errorf("%s: after everything was replaced, an insert wrote a key of %d bytes: %v", kind, len(a.Log[len(a.Log)-1].Key), err)
		}
	}
}
