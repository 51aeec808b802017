//go:build long

package random

import (
	"context"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const sequenceName = "sequence"

// listLoad stores IDs as the elements of a List. The key of an item is the name of its author.
type listLoad struct {
	m    model.List[int]
	copy []int
}

func newList(*history, *space) workload { return new(listLoad) }

func (l *listLoad) handle() model.Handle { return &l.m }
func (l *listLoad) watched() []int       { return l.copy }

func (l *listLoad) write(ctx context.Context, e *edit) error {
	const movePercent = 7
	if len(e.shown) > 0 && e.dice.percent(movePercent) {
		from := e.dice.IntN(len(e.shown))
		e.effect.moved = []*item{e.shown[from]}
		return l.m.Move(ctx, sequenceName, from, e.dice.IntN(len(e.shown)))
	}
	return writeSequence(e,
		func(at, id int) error { return l.m.Insert(ctx, sequenceName, at, id) },
		func(at, n int) error { return l.m.Remove(ctx, sequenceName, at, n) })
}

func (l *listLoad) read() (ids []int) {
	for _, id := range l.m.All(sequenceName) {
		ids = append(ids, id)
	}
	return ids
}

func (l *listLoad) watch(ctx context.Context, w *watcher) {
	follow(w, l.m.Watch(ctx, withState), func(c model.ListChange[int]) bool {
		l.copy = splice(w, l.copy, c.At, c.Removed, c.Added)
		return c.More
	})
}

// firstRune stands for ID 0. All runes from there on are valid.
const firstRune = 0x10000

// textLoad stores IDs as the runes of a Text. The key of an item is the name of its author.
type textLoad struct {
	m    model.Text
	copy []int
}

func newText(*history, *space) workload { return new(textLoad) }

func (l *textLoad) handle() model.Handle { return &l.m }
func (l *textLoad) read() []int          { return runeIDs(l.m.Get(sequenceName)) }
func (l *textLoad) watched() []int       { return l.copy }

func (l *textLoad) write(ctx context.Context, e *edit) error {
	return writeSequence(e,
		func(at, id int) error { return l.m.Insert(ctx, sequenceName, at, string(rune(firstRune+id))) },
		func(at, n int) error { return l.m.Remove(ctx, sequenceName, at, n) })
}

func runeIDs(text string) (ids []int) {
	for _, r := range text {
		ids = append(ids, int(r-firstRune))
	}
	return ids
}

func (l *textLoad) watch(ctx context.Context, w *watcher) {
	follow(w, l.m.Watch(ctx, withState), func(c model.TextChange) bool {
		l.copy = splice(w, l.copy, c.At, c.Removed, runeIDs(c.Added))
		return c.More
	})
}

// writeSequence inserts into or removes from a list or a text.
func writeSequence(e *edit, insert func(at, id int) error, remove func(at, n int) error) error {
	const removePercent, bulkPercent = 25, 1
	const bulkSize = 80 // more separate inserts than one write can remove
	switch {
	case len(e.shown) > 0 && e.dice.percent(removePercent):
		at, n := chooseRemoval(e.dice, len(e.shown))
		e.remove(e.shown[at : at+n]...)
		return remove(at, n)
	case len(e.shown) < bulkSize && e.dice.percent(bulkPercent):
		for range bulkSize {
			if err := insert(0, declareInsert(e, 0)); err != nil {
				return err
			}
		}
		return nil
	default:
		at := chooseInsert(e)
		return insert(at, declareInsert(e, at))
	}
}

// chooseRemoval chooses a few items, all but the last, or all.
func chooseRemoval(d dice, length int) (at, n int) {
	const largePercent, maxSpan = 12, 6
	if d.percent(largePercent) {
		return 0, oneOf(d, length, max(1, length-1))
	}
	at = d.IntN(length)
	return at, d.between(1, min(length-at, maxSpan))
}

// chooseInsert chooses an index. It often follows the writer's latest item, as in typing.
func chooseInsert(e *edit) int {
	const typingPercent = 70
	if own := e.under(e.node); len(own) > 0 && e.dice.percent(typingPercent) {
		return slices.Index(idsOf(e.shown), slices.Max(idsOf(own))) + 1
	}
	return e.dice.between(0, len(e.shown))
}

// declareInsert declares a new item at an index of e.shown, and returns its ID.
func declareInsert(e *edit, at int) int {
	it := e.add(e.node)
	if at > 0 {
		it.left = e.shown[at-1]
	}
	if at < len(e.shown) {
		it.right = e.shown[at]
	}
	return it.id
}

// splice applies one change of a watch to ids.
func splice(w *watcher, ids []int, at, removed int, added []int) []int {
	if at+removed > len(ids) {
		w.fail(watchDiffers, "a change removes %d items at index %d of %d", removed, at, len(ids))
		return ids
	}
	return slices.Replace(ids, at, at+removed, added...)
}
