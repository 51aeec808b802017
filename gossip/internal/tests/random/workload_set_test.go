//go:build long

package random

import (
	"context"
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// setLoad stores IDs as the elements of two sets.
type setLoad struct {
	m    model.Set[int]
	copy map[int]bool
}

func newSet(*history, *space) workload { return &setLoad{copy: map[int]bool{}} }

func (l *setLoad) handle() model.Handle { return &l.m }
func (l *setLoad) watched() []int       { return slices.Sorted(maps.Keys(l.copy)) }

func (l *setLoad) write(ctx context.Context, e *edit) error {
	const deleteAll, removeOne, withTTL = 5, 35, 15 // percent
	name := oneOf(e.dice, "a", "b")
	switch elements := e.under(name); {
	case e.dice.percent(deleteAll):
		e.remove(elements...)
		return l.m.Delete(ctx, name)
	case len(elements) > 0 && e.dice.percent(removeOne):
		it := oneOf(e.dice, elements...)
		e.remove(it)
		return l.m.Remove(ctx, name, it.id)
	case e.dice.percent(withTTL):
		id, ttl := e.addWithTTL(name)
		return l.m.AddTTL(ctx, name, ttl, id)
	default:
		return l.m.Add(ctx, name, e.add(name).id)
	}
}

// read leaves out an element that All lists and Contains denies, so it counts as lost.
func (l *setLoad) read() (ids []int) {
	for name := range l.m.Names() {
		for id := range l.m.All(name) {
			if l.m.Contains(name, id) {
				ids = append(ids, id)
			}
		}
	}
	return sorted(ids)
}

func (l *setLoad) watch(ctx context.Context, w *watcher) {
	follow(w, l.m.Watch(ctx, withState), func(c model.SetChange[int]) bool {
		if l.copy[c.Elem] = true; c.Deleted {
			delete(l.copy, c.Elem)
		}
		return c.More
	})
}
