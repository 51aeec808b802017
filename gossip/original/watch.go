package original

import (
	"bytes"
	"context"
	"iter"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var _ model.Watcher = (*watcher)(nil)

// pendingSlack is the number of updates that a watcher may queue beyond twice the size of the
// document. Past that, it drops the superseded ones.
const pendingSlack = 1024

// A watcher queues updates for one consumer: first all existing ones, then new ones as they are
// applied. The updates of each source are in ascending order.
type watcher struct {
	doc     *document
	started bool // Take has been called
	first   bool // taken holds the initial updates
	pending []*model.Update
	taken   []*model.Update
}

// Start implements [model.Watcher].
func (t *watcher) Start() {
	t.pending = make([]*model.Update, 0, t.doc.count)
	for _, group := range t.doc.names { // order: next sorts them
		for _, e := range group {
			t.pending = append(t.pending, e.update)
		}
	}
}

// Note implements [model.Watcher].
func (t *watcher) Note(c model.Change) {
	if c.New == nil || t.isDuplicate(c.New) {
		return
	}
	t.pending = append(t.pending, c.New)
	if len(t.pending) > 2*t.doc.count+pendingSlack {
		t.pending = slices.DeleteFunc(t.pending, t.isGone)
	}
}

// isDuplicate reports whether the document already had another copy of u when u was applied.
func (t *watcher) isDuplicate(u *model.Update) bool {
	e, ok := t.doc.read(u)
	return ok && slices.ContainsFunc(t.doc.names[e.name], func(o *entry) bool { return o.update.Dot == u.Dot && o.duplicate })
}

// isGone reports whether the document no longer has any copy of u.
func (t *watcher) isGone(u *model.Update) bool {
	e, ok := t.doc.read(u)
	return !ok || !slices.ContainsFunc(t.doc.names[e.name], func(o *entry) bool { return bytes.Equal(o.update.Value, u.Value) })
}

// Take implements [model.Watcher]. The first call always returns true, even if the document is
// empty.
func (t *watcher) Take() bool {
	some := !t.started || len(t.pending) > 0
	t.first, t.started = !t.started, true
	t.taken, t.pending = t.pending, nil
	return some
}

// Len implements [model.Watcher].
func (t *watcher) Len() int { return len(t.pending) + len(t.taken) }

// next decodes the updates from the last Take. It leaves the length of t.taken unchanged, because
// Len may run concurrently.
func (t *watcher) next() []*entry {
	all := make([]*entry, 0, len(t.taken))
	for i, u := range t.taken {
		t.taken[i] = nil // allow garbage collection
		if e, ok := t.doc.read(u); ok {
			all = append(all, e)
		}
	}
	if t.first {
		return inOrder(all)
	}
	return all
}

// watch returns an iterator that yields the existing updates in timestamp order, and then new ones
// as they are applied.
func (d *document) watch(ctx context.Context) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		if d.host == nil {
			return
		}
		t := &watcher{doc: d}
		for range d.host.Watch(ctx, t) {
			for _, e := range t.next() {
				if ctx.Err() != nil || !yield(e) {
					return
				}
			}
		}
	}
}

// inOrder sorts updates by their timestamps, and keeps one copy of each.
func inOrder(all []*entry) []*entry {
	slices.SortFunc(all, (*entry).compare)
	return slices.CompactFunc(all, (*entry).isCopy)
}

// history returns one copy of every update, in the order of their timestamps.
func (d *document) history() []*entry {
	var all []*entry
	for _, group := range d.all() { // order: sorted below
		all = append(all, group...)
	}
	return inOrder(all)
}
