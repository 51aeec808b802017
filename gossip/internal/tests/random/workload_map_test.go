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

// mapLoad stores IDs as the values of a Map.
type mapLoad struct {
	m      model.Map[int]
	copy   map[string]int
	choose func(context.Context, *model.Map[int], *edit) error
}

func newUniqueMap(*history, *space) workload {
	return &mapLoad{copy: map[string]int{}, choose: writeUniqueKey}
}

func newHotMap(*history, *space) workload {
	return &mapLoad{copy: map[string]int{}, choose: writeHotKey}
}

func newPairMap(*history, *space) workload {
	return &mapLoad{copy: map[string]int{}, choose: writePair}
}

// writeUniqueKey sets each key only once, so no later value hides a wrong result.
func writeUniqueKey(ctx context.Context, m *model.Map[int], e *edit) error {
	const deleteLatest, deleteShown = 20, 35 // percent
	switch all := e.history.items; {
	case len(all) > 0 && all[len(all)-1].space == e.space && e.dice.percent(deleteLatest):
		return deleteKey(ctx, m, e, all[len(all)-1].key) // often before it has arrived
	case len(e.shown) > 0 && e.dice.percent(deleteShown):
		return deleteKey(ctx, m, e, oneOf(e.dice, e.shown...).key)
	default:
		return setKey(ctx, m, e, e.newKey())
	}
}

// writeHotKey makes all nodes compete for a few keys.
func writeHotKey(ctx context.Context, m *model.Map[int], e *edit) error {
	const keys, deletePercent = 5, 35
	key := fmt.Sprint("hot", e.dice.IntN(keys))
	if e.dice.percent(deletePercent) {
		return deleteKey(ctx, m, e, key)
	}
	return setKey(ctx, m, e, key)
}

func deleteKey(ctx context.Context, m *model.Map[int], e *edit, key string) error {
	e.overwrite(key)
	return m.Delete(ctx, key)
}

func setKey(ctx context.Context, m *model.Map[int], e *edit, key string) error {
	const ttlPercent = 25
	e.overwrite(key)
	if e.dice.percent(ttlPercent) {
		id, ttl := e.addWithTTL(key)
		return m.SetTTL(ctx, key, id, ttl)
	}
	return m.Set(ctx, key, e.add(key).id)
}

// The keys of a pair always have the same value. Only the first counts as an item.
const pairFirst, pairSecond = "first", "second"

func writePair(ctx context.Context, m *model.Map[int], e *edit) error {
	e.overwrite(pairFirst)
	id := e.add(pairFirst).id
	return m.Edit(ctx, func(tx *model.MapEdit[int]) error {
		mustBePacked(m, pairFirst)
		return errors.Join(tx.Set(pairFirst, id), tx.Set(pairSecond, id))
	})
}

// mustBePacked checks that these tests cover packed updates, which Find unpacks anew each time. The node is locked.
func mustBePacked(m *model.Map[int], key string) {
	if u := m.Find([]byte(key)); u != nil && u.ProofSize() == 0 && u == m.Find([]byte(key)) {
		panic(fmt.Sprintf("%v is not packed", u.Dot))
	}
}

func (l *mapLoad) handle() model.Handle                     { return &l.m }
func (l *mapLoad) write(ctx context.Context, e *edit) error { return l.choose(ctx, &l.m, e) }
func (l *mapLoad) read() []int                              { return mapIDs(maps.Collect(l.m.All())) }
func (l *mapLoad) watched() []int                           { return mapIDs(maps.Clone(l.copy)) }

func mapIDs(values map[string]int) []int {
	delete(values, pairSecond)
	return slices.Sorted(maps.Values(values))
}

func (l *mapLoad) watch(ctx context.Context, w *watcher) {
	follow(w, l.m.Watch(ctx, withState), func(c model.MapChange[int]) bool {
		if old, ok := l.copy[c.Key]; ok != c.Existed || old != c.Old {
			w.fail(watchDiffers, "got %+v, want Old %d and Existed %v", c, old, ok)
		}
		if l.copy[c.Key] = c.Value; c.Deleted {
			delete(l.copy, c.Key)
		}
		if !c.More && l.copy[pairFirst] != l.copy[pairSecond] {
			w.failUnless(dirtyNode(w.node), tornEdit, "%v", l.copy)
		}
		return c.More
	})
}
