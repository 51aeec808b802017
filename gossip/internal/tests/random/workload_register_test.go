//go:build long

package random

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// registerLoad stores IDs as the siblings of registers.
type registerLoad struct {
	m    model.Register[int]
	copy map[string][]model.Sibling[int]
}

func newRegister(*history, *space) workload {
	return &registerLoad{copy: map[string][]model.Sibling[int]{}}
}

func (l *registerLoad) handle() model.Handle { return &l.m }
func (l *registerLoad) read() []int          { return siblingIDs(maps.Collect(l.m.All())) }
func (l *registerLoad) watched() []int       { return siblingIDs(l.copy) }

func (l *registerLoad) write(ctx context.Context, e *edit) error {
	const registers, deletePercent, withTTL = 20, 35, 15
	name := fmt.Sprint("r", e.dice.IntN(e.dice.between(1, registers))) // the first ones are the busiest
	e.remove(e.under(name)...)
	if e.dice.percent(deletePercent) {
		return l.m.Delete(ctx, name)
	}
	if e.dice.percent(withTTL) {
		id, ttl := e.addWithTTL(name)
		return l.m.SetTTL(ctx, name, id, ttl)
	}
	return l.m.Set(ctx, name, e.add(name).id)
}

func siblingIDs(registers map[string][]model.Sibling[int]) (ids []int) {
	for _, siblings := range registers {
		for _, s := range siblings {
			ids = append(ids, s.Value)
		}
	}
	return sorted(ids)
}

func (l *registerLoad) watch(ctx context.Context, w *watcher) {
	follow(w, l.m.Watch(ctx, withState), func(c model.RegisterChange[int]) bool {
		l.copy[c.Name] = c.Values
		return c.More
	})
}

const unionName = "union"

// unionLoad keeps a growing list of IDs in one register, with a merge function.
type unionLoad struct {
	m    model.Register[[]int]
	copy []model.Sibling[[]int]
}

func newUnion(*history, *space) workload { return new(unionLoad) }

func (l *unionLoad) handle() model.Handle { return &l.m }
func (l *unionLoad) read() []int          { return union(l.m.Values(unionName)) }
func (l *unionLoad) watched() []int       { return union(l.copy) }

func (l *unionLoad) write(ctx context.Context, e *edit) error {
	id := e.add(unionName).id
	return l.m.Update(ctx, unionName, func(lists [][]int) []int {
		return slices.Compact(sorted(append(slices.Concat(lists...), id)))
	})
}

func union(siblings []model.Sibling[[]int]) (ids []int) {
	for _, s := range siblings {
		ids = append(ids, s.Value...)
	}
	return slices.Compact(sorted(ids))
}

func (l *unionLoad) watch(ctx context.Context, w *watcher) {
	follow(w, l.m.Watch(ctx, withState), func(c model.RegisterChange[[]int]) bool {
		l.copy = c.Values
		return c.More
	})
}
