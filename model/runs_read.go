package model

import (
	"context"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// view calls f with the named sequence while holding the read lock.
func (r *runs) view(h Host, name string, f func(list sequence.List[content])) {
	if h == nil {
		f(sequence.List[content]{})
		return
	}
	defer h.RUnlock(h.RLock())
	if o := r.names.Get(name); o != nil {
		f(o.list)
	} else {
		f(sequence.List[content]{})
	}
}

func (r *runs) length(h Host, name string) (n int) {
	r.view(h, name, func(list sequence.List[content]) { n = list.Len() })
	return n
}

// cursor returns the cursor before index at, which is clamped to the sequence.
func (r *runs) cursor(h Host, name string, at int) (c Cursor) {
	r.view(h, name, func(list sequence.List[content]) { c.after = list.Position(min(at, list.Len()) - 1) })
	return c
}

// index returns the number of elements before c.
func (r *runs) index(h Host, name string, c Cursor) (n int) {
	r.view(h, name, func(list sequence.List[content]) { n = list.Through(c.after) })
	return n
}

// snapshot returns a copy of the named sequence. Unlike a view, it may be kept, but the next write
// has to copy the tree nodes that it changes.
func (r *runs) copy(h Host, name string) sequence.List[content] {
	if h == nil {
		return sequence.List[content]{}
	}
	defer h.RUnlock(h.RLock())
	return r.names.Get(name).copy()
}

// names returns the sorted names of the nonempty sequences.
func (r *runs) named(h Host) []string {
	if h == nil {
		return nil
	}
	defer h.RUnlock(h.RLock())
	return r.sorted("")
}

// tend implements Tender.Tend.
func (r *runs) tendAll(ctx context.Context, a author) error {
	if a.host == nil {
		return ErrDetached
	}
	reader := a.host.RLock()
	due := r.idle.Len() > 0
	a.host.RUnlock(reader)
	if !due {
		return nil
	}
	return a.host.Write(ctx, true, func(tx *Tx) error {
		r.tend(a, tx)
		return nil
	})
}

// sortedNames returns the sorted names of the nonempty sequences that start with prefix. The caller
// holds the lock.
func (r *runs) sorted(prefix string) []string {
	var all []string
	for name, o := range r.names.All() { // order: sorted below
		if o.list.Len() > 0 && strings.HasPrefix(name, prefix) {
			all = append(all, name)
		}
	}
	slices.Sort(all)
	return all
}
