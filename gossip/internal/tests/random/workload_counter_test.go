//go:build long

package random

import (
	"context"
	"fmt"
	"maps"
	"math/bits"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	// maxAdditions limits the additions to one counter, so that its value cannot overflow.
	maxAdditions = 60
	// unknownID stands for an amount that nobody added.
	unknownID = -1
)

// counterLoad adds a different power of two each time, so a counter's value lists its additions.
type counterLoad struct {
	m       model.Counter
	copy    map[string]int64
	history *history
	space   *space
}

func newCounter(h *history, s *space) workload {
	return &counterLoad{copy: map[string]int64{}, history: h, space: s}
}

func (l *counterLoad) handle() model.Handle { return &l.m }
func (l *counterLoad) read() []int          { return l.ids(maps.Collect(l.m.All())) }
func (l *counterLoad) watched() []int       { return l.ids(l.copy) }

func (l *counterLoad) write(ctx context.Context, e *edit) error {
	const reset, remove, withTTL = 5, 10, 10 // percent
	const shared, growing = "shared", "growing"
	group := oneOf(e.dice, shared, growing, "only "+e.node)
	name := l.nameWithRoom(group)
	switch {
	case group == shared && e.dice.percent(reset):
		e.remove(e.under(name)...)
		return l.m.Reset(ctx, name)
	case group != growing && e.dice.percent(remove):
		e.remove(e.under(name)...)
		return l.m.Delete(ctx, name)
	case e.dice.percent(withTTL):
		name = e.newKey()
		_, ttl := e.addWithTTL(name)
		return l.m.AddTTL(ctx, name, 1, ttl)
	default:
		amount := int64(1) << len(l.history.itemsOf(l.space, name))
		e.add(name)
		return l.m.Add(ctx, name, amount)
	}
}

// nameWithRoom returns the first counter of a group that has an unused bit.
func (l *counterLoad) nameWithRoom(group string) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint(group, "/", i); len(l.history.itemsOf(l.space, name)) < maxAdditions {
			return name
		}
	}
}

func (l *counterLoad) ids(values map[string]int64) (ids []int) {
	for name, value := range values {
		additions := l.history.itemsOf(l.space, name)
		for rest := uint64(value); rest != 0; rest &= rest - 1 {
			if bit := bits.TrailingZeros64(rest); bit < len(additions) {
				ids = append(ids, additions[bit].id)
			} else {
				ids = append(ids, unknownID)
			}
		}
	}
	return sorted(ids)
}

func (l *counterLoad) watch(ctx context.Context, w *watcher) {
	follow(w, l.m.Watch(ctx, withState), func(c model.CounterChange) bool {
		l.copy[c.Name] = c.Value
		return c.More
	})
}
