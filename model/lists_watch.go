package model

import (
	"context"
	"iter"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// ListChange describes a local or remote edit to one list in a [List].
type ListChange[T any] struct {
	List    string // name of the list
	At      int    // index at which the edit starts
	Removed int    // number of elements removed
	Added   []T    // elements inserted; an undecodable element is the zero value
	// More reports that another change in the same batch follows. See [MapChange].
	More bool
	// StateEnd marks the end of the initial state and is not a change. See [WatchConfig].
	StateEnd bool
}

// Watch returns an iterator over local and remote edits to the lists. With [WatchConfig].State set,
// applying the edits in order reproduces the lists:
//
//	for c := range tasks.Watch(ctx, model.WatchConfig{State: true}) {
//		mine[c.List] = slices.Replace(mine[c.List], c.At, c.At+c.Removed, c.Added...)
//	}
//
// A move appears as a removal and an insertion. A slow loop receives the net effect of several
// edits. In other respects Watch behaves like [Map.Watch]. The watch keeps the last version of each
// list that it reported, sharing memory with the current version wherever the two agree.
func (m *List[T]) Watch(ctx context.Context, cfg WatchConfig) iter.Seq[ListChange[T]] {
	return func(yield func(ListChange[T]) bool) {
		end := cfg.stateEndFunc(func() bool { return yield(ListChange[T]{StateEnd: true}) })
		m.runs.watch(ctx, m.author.host, cfg, end, func(list string, e sequence.Edit[runData], more bool) bool {
			c := ListChange[T]{List: list, At: e.At, Removed: e.Removed, More: more}
			for _, s := range e.Added {
				some := make([]T, s.Len())
				for i, elem := range m.elements(s) {
					some[i] = elem
				}
				c.Added = append(c.Added, some...)
			}
			return yield(c)
		})
	}
}
