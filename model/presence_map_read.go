package model

import (
	"context"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// count returns the number of entries of present processes. It is exact unless several of them belong to one
// node, and so may share slots.
func (t *presenceTable) count() (entries int, exact bool) {
	defer t.host.RUnlock(t.host.RLock())
	entries = t.entries
	for n := range t.irregular.All() { // order: the result is a sum
		present := 0
		for _, p := range n.processes {
			if p.present {
				present++
			} else {
				entries -= p.values.Len()
			}
		}
		if present > 1 {
			return 0, false
		}
	}
	return entries, true
}

// readSlot returns the visible value in a slot, if there is one. The caller must hold the lock.
func (t *presenceTable) readSlot(slot string) (*Update, bool) {
	key, node, _ := splitSlot(slot)
	for _, p := range t.processesOf(node) {
		if u := p.values.Get(key); u != nil && p.present {
			return u, true
		}
	}
	return nil, false
}

// firstInEachSlot keeps the first of each run of values with the same slot. See compareProcesses.
func firstInEachSlot(values []*Update) []*Update {
	return slices.CompactFunc(values, func(a, b *Update) bool { return slotOf(a) == slotOf(b) })
}

// readKey returns the visible values of key, sorted by node.
func (t *presenceTable) readKey(key string) []*Update {
	defer t.host.RUnlock(t.host.RLock())
	k := t.keys.Get(key)
	if k == nil {
		return nil
	}
	return t.visibleValues(k)
}

// visibleValues returns the visible values of k, sorted by node. The caller must hold the lock.
func (t *presenceTable) visibleValues(k *keyEntries) []*Update {
	found := make([]*Update, 0, len(k.entries))
	for _, e := range k.entries {
		if e.owner.present {
			found = append(found, e.value)
		}
	}
	return firstInEachSlot(found)
}

// readNode returns the visible values of node, sorted by key.
func (t *presenceTable) readNode(node string) (found []*Update) {
	snapshots := t.openProcesses(node)
	for _, s := range snapshots {
		found = append(found, s.readAndClose(context.Background(), "")...)
	}
	if len(snapshots) > 1 {
		slices.SortStableFunc(found, func(a, b *Update) int { return strings.Compare(entryKeyOf(a), entryKeyOf(b)) })
	}
	return firstInEachSlot(found)
}

type processSnapshot = snapshot[Update, entryKeyer, *Update]

// openProcesses opens a snapshot of each present process of node.
func (t *presenceTable) openProcesses(node string) (snapshots []*processSnapshot) {
	defer t.host.RUnlock(t.host.RLock())
	for _, p := range t.processesOf(node) {
		if !p.present {
			continue
		}
		s := &processSnapshot{
			host: t.host, index: &p.values, undo: &p.undo, keyOf: entryKeyOf,
			stateOf: func(u *Update) *Update { return u },
			exists:  func(u *Update, _ clock.Timestamp) bool { return u != nil },
		}
		s.open()
		snapshots = append(snapshots, s)
	}
	return snapshots
}

// readPrefix returns the visible values whose keys start with prefix, sorted by key and node.
func (t *presenceTable) readPrefix(prefix string) []*Update {
	s := t.newSnapshot()
	reader := t.host.RLock()
	s.open()
	t.host.RUnlock(reader)
	return s.readAndClose(context.Background(), prefix)
}

// presenceMapSnapshot reads the entries that were visible when it was opened.
type presenceMapSnapshot struct {
	table  *presenceTable
	keys   snapshot[keyEntries, keyEntries, keyEntries]
	hidden map[*processEntries]bool
}

// newSnapshot returns a snapshot that is not open yet.
func (t *presenceTable) newSnapshot() *presenceMapSnapshot {
	return &presenceMapSnapshot{table: t, keys: snapshot[keyEntries, keyEntries, keyEntries]{
		host: t.host, index: &t.keys, undo: &t.undo, stateOf: cloneKeyEntries,
		keyOf:  func(k keyEntries) string { return k.key },
		exists: func(k keyEntries, _ clock.Timestamp) bool { return len(k.entries) > 0 },
	}}
}

// open starts the snapshot. The caller must hold the lock.
func (s *presenceMapSnapshot) open() {
	s.keys.open()
	s.hidden = make(map[*processEntries]bool, s.table.irregular.Len())
	for n := range s.table.irregular.All() { // order: the result is a set
		for _, p := range n.processes {
			s.hidden[p] = !p.present
		}
	}
}

// readAndClose returns the values whose keys start with prefix, sorted by key and node. No lock may be held.
func (s *presenceMapSnapshot) readAndClose(ctx context.Context, prefix string) []*Update {
	keys := s.keys.readAndClose(ctx, prefix)
	found := make([]*Update, 0, len(keys))
	for _, k := range keys {
		for _, e := range k.entries {
			if !s.hidden[e.owner] {
				found = append(found, e.value)
			}
		}
	}
	s.hidden = nil // a watch keeps s for as long as it runs
	return firstInEachSlot(found)
}
