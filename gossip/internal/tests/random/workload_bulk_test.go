//go:build long

package random

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// bulkKeys is the space that makes transfers and repairs slow. Only the slow profile uses it.
var bulkKeys = &space{name: "bulk", open: newBulk}

const (
	// A block is one edit with a few items and many keys of ballast, which nobody deletes or checks. To repair
	// the delete of one item, a node must compare its whole block.
	itemsPerBlock   = 3
	ballastPerBlock = 250
	ballastValue    = -1
)

// bulkLoad stores IDs as the values of a Map, among much ballast.
type bulkLoad struct {
	m       model.Map[int]
	copy    map[string]int
	history *history
	next    func(context.Context, *edit) error // if not nil, makes the next write
}

func newBulk(h *history, _ *space) workload { return &bulkLoad{copy: map[string]int{}, history: h} }

func (l *bulkLoad) handle() model.Handle { return &l.m }
func (l *bulkLoad) watched() []int       { return slices.Sorted(maps.Values(l.copy)) }

func (l *bulkLoad) read() (ids []int) {
	for _, it := range l.history.items {
		if it.space.name != "bulk" {
			continue
		}
		if id, ok := l.m.Get(it.key); ok {
			ids = append(ids, id)
		}
	}
	return ids
}

func (l *bulkLoad) write(ctx context.Context, e *edit) error {
	write := l.next
	l.next = nil
	if write == nil {
		return nil
	}
	return write(ctx, e)
}

func (l *bulkLoad) addBlock(ctx context.Context, e *edit) error {
	var items []*item
	for range itemsPerBlock {
		items = append(items, e.add(e.newKey()))
	}
	return l.m.Edit(ctx, func(tx *model.MapEdit[int]) (err error) {
		for i := range ballastPerBlock {
			err = errors.Join(err, tx.Set(fmt.Sprintf("ballast %d of block %d", i, items[0].id), ballastValue))
		}
		for _, it := range items {
			err = errors.Join(err, tx.Set(it.key, it.id))
		}
		return err
	})
}

// thin deletes items all over the space.
func (l *bulkLoad) thin(ctx context.Context, e *edit) error {
	const deletePercent = 30
	doomed := filter(e.shown, func(*item) bool { return e.dice.percent(deletePercent) })
	e.remove(doomed...)
	return l.m.Edit(ctx, func(tx *model.MapEdit[int]) error {
		for _, it := range doomed {
			tx.Delete(it.key)
		}
		return nil
	})
}

func (l *bulkLoad) watch(ctx context.Context, w *watcher) {
	follow(w, l.m.Watch(ctx, withState), func(c model.MapChange[int]) bool {
		if c.Deleted {
			delete(l.copy, c.Key)
		} else if c.Value != ballastValue {
			l.copy[c.Key] = c.Value
		}
		return c.More
	})
}
