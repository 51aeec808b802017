//go:build long

package random

import (
	"context"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// logLoad appends IDs to a Log. The key of an item is the name of its author.
type logLoad struct {
	m       model.Log[int]
	yielded map[int]bool
}

func newLog(*history, *space) workload { return &logLoad{yielded: map[int]bool{}} }

func (l *logLoad) handle() model.Handle { return &l.m }

func (l *logLoad) write(ctx context.Context, e *edit) error {
	const truncatePercent, maxKeep = 25, 11
	if e.dice.percent(truncatePercent) {
		return l.truncate(ctx, e, e.dice.between(0, maxKeep))
	}
	it := e.add(e.node)
	if own := e.under(e.node); len(own) > 0 {
		it.left = own[len(own)-1]
	}
	return l.m.Append(ctx, it.id)
}

// truncate must delete the writer's old events, and may delete those of other nodes. It therefore
// takes its effect from a read.
func (l *logLoad) truncate(ctx context.Context, e *edit, keep int) error {
	err := l.m.Truncate(ctx, keep)
	left := l.read()
	newest := map[string]int{} // the last deleted event of each author
	for i, it := range e.shown {
		old, kept := i < len(e.shown)-keep, slices.Contains(left, it.id)
		if !old && !kept || old && kept && it.key == e.node && err == nil {
			e.report.fail(badTruncation, "%s: keeping %d of %v left %v", e.node, keep, idsOf(e.shown), left)
		}
		if !kept {
			e.remove(it)
			newest[it.key] = it.id
		}
	}
	// A truncation also covers the author's earlier events that have not arrived.
	shown := setOf(e.shown)
	for author, id := range newest {
		unseen := func(it *item) bool { return it.id < id && !shown[it] && !it.mayBeAbsent() }
		e.effect.shadowed = append(e.effect.shadowed, filter(e.history.itemsOf(e.space, author), unseen)...)
	}
	return err
}

func (l *logLoad) read() (ids []int) {
	for event := range l.m.All() {
		ids = append(ids, event.Value)
	}
	return ids
}

// watched leaves out truncated events, because a watch does not report truncations.
func (l *logLoad) watched() []int {
	return filter(l.read(), func(id int) bool { return l.yielded[id] })
}

func (l *logLoad) watch(ctx context.Context, w *watcher) {
	follow(w, l.m.Watch(ctx, clock.Vector{}), func(event model.Event[int]) bool {
		if l.yielded[event.Value] {
			w.fail(watchRepeats, "item %d", event.Value)
		}
		l.yielded[event.Value] = true
		return true // a log has no batches, and a pause for each event would never catch up
	})
}
