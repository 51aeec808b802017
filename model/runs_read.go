package model

import (
	"context"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// view calls f with the named sequence while holding the read lock.
func (r *runStore) view(h Host, name string, f func(list sequence.List[runData])) {
	if h == nil {
		f(sequence.List[runData]{})
		return
	}
	defer h.RUnlock(h.RLock())
	if o := r.byName.Get(name); o != nil {
		f(o.list)
	} else {
		f(sequence.List[runData]{})
	}
}

func (r *runStore) length(h Host, name string) (n int) {
	r.view(h, name, func(list sequence.List[runData]) { n = list.Len() })
	return n
}

// cursor returns the cursor before index at, which is clamped to the sequence.
func (r *runStore) cursor(h Host, name string, at int) (c Cursor) {
	r.view(h, name, func(list sequence.List[runData]) { c.after = list.Position(min(at, list.Len()) - 1) })
	return c
}

// index returns the number of elements before c.
func (r *runStore) index(h Host, name string, c Cursor) (n int) {
	r.view(h, name, func(list sequence.List[runData]) { n = list.CountThrough(c.after) })
	return n
}

// snapshot returns a copy of the named sequence. Unlike a view, it may be kept, but the next write
// has to copy the tree nodes that it changes.
func (r *runStore) snapshot(h Host, name string) sequence.List[runData] {
	if h == nil {
		return sequence.List[runData]{}
	}
	defer h.RUnlock(h.RLock())
	return r.byName.Get(name).snapshot()
}

// names returns the sorted names of the nonempty sequences.
func (r *runStore) names(h Host) []string {
	if h == nil {
		return nil
	}
	defer h.RUnlock(h.RLock())
	return r.sortedNames("")
}

// tend implements Tender.Tend.
func (r *runStore) tend(ctx context.Context, a author) error {
	if a.host == nil {
		return ErrDetached
	}
	reader := a.host.RLock()
	due := r.empty.Len() > 0
	a.host.RUnlock(reader)
	if !due {
		return nil
	}
	return a.host.Write(ctx, true, func(tx *Tx) error {
		r.putTombstones(a, tx)
		return nil
	})
}

// sortedNames returns the sorted names of the nonempty sequences that start with prefix. The caller
// holds the lock.
func (r *runStore) sortedNames(prefix string) []string {
	var all []string
	for name, o := range r.byName.All() { // order: sorted below
		if o.list.Len() > 0 && strings.HasPrefix(name, prefix) {
			all = append(all, name)
		}
	}
	slices.Sort(all)
	return all
}
