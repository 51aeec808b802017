package random

import (
	"context"
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// presenceLoad stores an ID as each node's value in a Presence.
type presenceLoad struct {
	m    model.Presence[int]
	copy map[string]int
}

func newPresence(*history, *space) workload { return &presenceLoad{copy: map[string]int{}} }

func (l *presenceLoad) handle() model.Handle { return &l.m }
func (l *presenceLoad) read() []int          { return slices.Sorted(maps.Values(maps.Collect(l.m.All()))) }
func (l *presenceLoad) watched() []int       { return slices.Sorted(maps.Values(l.copy)) }

func (l *presenceLoad) write(ctx context.Context, e *edit) error {
	e.overwrite(e.node)
	return l.m.Set(ctx, e.add(e.node).id)
}

func (l *presenceLoad) watch(ctx context.Context, w *watcher) {
	follow(w, l.m.Watch(ctx, withState), func(c model.PresenceChange[int]) bool {
		if l.copy[c.Node] = c.Value; c.Gone {
			delete(l.copy, c.Node)
		}
		return c.More
	})
}
