//go:build long || race

package model_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// cursors returns the cursor methods of e's Text or List.
func (e *editor) cursors() interface {
	Cursor(name string, at int) model.Cursor
	Index(name string, c model.Cursor) int
} {
	if m, ok := e.Model.(*model.Text); ok {
		return m
	}
	return e.Model.(*model.List[rune])
}

// An insert at a cursor comes after it, although the elements before the cursor were removed.
func TestInsertAtCursorAfterRemoval(t *testing.T) {
	t.Parallel()
	const text = "one two three"
	for kind := range editorKinds {
		for _, piece := range []int{1, 4, len(text)} { // the size of the author's inserts
			for _, tt := range []struct{ cursor, from, to int }{{7, 4, 7}, {7, 4, 9}, {4, 0, 4}, {13, 8, 13}, {7, 0, 13}} {
				for inserter, who := range []string{"the author", "the remover", "a bystander", "a new node"} {
					g := newEditorGroup(t, kind, 4)
					author, remover, newcomer, e := g.editors[0], g.editors[1], g.editors[3], g.editors[inserter]
					g.editors = g.editors[:3]
					for part := range slices.Chunk([]rune(text), piece) {
						g.commit(author, author.replace(len(author.read()), 0, part...))
					}
					c := author.cursors().Cursor("s", tt.cursor)
					g.sync()
					g.commit(remover, remover.replace(tt.from, tt.to-tt.from))
					g.sync()
					for _, u := range author.Log {
						if !u.IsTombstone() && !author.Superseded[u] {
							newcomer.Receive(u)
						}
					}
					collect(e.Host)
					at := tt.from
					if e == newcomer { // the others need not resolve the cursor
						at = e.cursors().Index("s", c)
					}
					must(t, e.replace(at, 0, '2'))
					got, at := string(e.read()), e.cursors().Index("s", c)
					if got, want := got[:at]+"|"+got[at:], text[:tt.from]+"|2"+text[tt.to:]; got != want {
						t.Errorf("%s in pieces of %d, %+v, %s inserts: got %q, want %q", kind, piece, tt, who, got, want)
					}
				}
			}
		}
	}
}

// Cursors follow a series of edits by several nodes exactly as plain indexes do.
func TestCursorsFollowEdits(t *testing.T) {
	t.Parallel()
	for kind := range editorKinds {
		for seed := *lawSeed; seed < *lawSeed+uint64(max(*lawCases/10, 10)); seed++ {
			t.Run(fmt.Sprintf("%s/seed=%d", kind, seed), func(t *testing.T) { followEdits(t, kind, seed) })
		}
	}
}

func followEdits(t *testing.T, kind string, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 10))
	g := newEditorGroup(t, kind, 4)
	reader := g.editors[3] // only the reader resolves cursors
	want := map[model.Cursor]int{}
	shift := func(at, removed, added int) {
		for c, i := range want {
			if i > at {
				want[c] = max(i-removed, at) + added
			}
		}
	}
	for step := range 200 {
		e := g.editors[rng.IntN(3)]
		length := len(e.read())
		at := rng.IntN(length + 1)
		want[e.cursors().Cursor("s", at)] = at
		at = rng.IntN(length + 1)
		n, added := min(rng.IntN(4), length-at), g.fresh(1+rng.IntN(3))
		switch k := rng.IntN(8); {
		case k < 3:
			g.commit(e, e.replace(at, n))
			shift(at, n, 0)
		case k == 3 && e.move != nil && at+1 < length:
			to := at + 1 + rng.IntN(length-at-1)
			g.commit(e, e.move(at, to))
			shift(to+1, 0, 1)
			shift(at, 1, 0)
		default:
			n *= k % 2
			g.commit(e, e.replace(at, n, added...))
			shift(at, n, len(added))
		}
		g.sync()
		collect(e.Host)
		for c, i := range want {
			if got := reader.cursors().Index("s", c); got != i {
				t.Fatalf("step %d: a cursor is at %d, want %d", step, got, i)
			}
		}
	}
}
