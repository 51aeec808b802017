package model

import (
	"context"
	"iter"
	"slices"
	"strings"
)

// SetChange reports that an element was added to or removed from one set in a [Set].
type SetChange[T any] struct {
	Set     string // name of the set
	Elem    T      // element that was added or removed
	Deleted bool   // whether the element was removed or has expired
	// More reports that another change in the same batch follows. See [MapChange].
	More bool
	// StateEnd marks the end of the initial state and is not a change. See [WatchConfig].
	StateEnd bool
}

// Watch returns an iterator over elements that are added or removed, whether locally or remotely.
// It does not report elements that cannot be decoded, or an add of an element that is already
// present.
//
// Watch behaves like [Map.Watch]: a slow loop may miss an element that was added and removed again,
// but always reaches the current state. The watch keeps the encoding of each element in memory.
func (m *Set[T]) Watch(ctx context.Context, cfg WatchConfig) iter.Seq[SetChange[T]] {
	return func(yield func(SetChange[T]) bool) {
		if m.host == nil {
			return
		}
		w := &stateWatcher[struct{}]{
			keys: func() []string { return m.sortedKeys(cfg.Prefix) },
			key: func(u *Update) (string, bool) {
				name, _, ok := splitKey(u.Key)
				return string(u.Key), ok && strings.HasPrefix(name, cfg.Prefix)
			},
			read: func(key string) (struct{}, bool) {
				name, _, _ := splitKey([]byte(key))
				s := m.set(name)
				return struct{}{}, s.newestVisible(s.groups.Get(key)) != nil
			},
			equal:    func(string, struct{}, struct{}) bool { return true },
			initial:  cfg.State,
			yieldEnd: cfg.stateEndFunc(func() bool { return yield(SetChange[T]{StateEnd: true}) }),
		}
		watchStates(ctx, m.host, w, w, func(c stateChange[struct{}]) (SetChange[T], bool) {
			name, _, _ := splitKey([]byte(c.key))
			elem, err := m.elem([]byte(c.key))
			return SetChange[T]{Set: name, Elem: elem, Deleted: !c.exists}, err == nil
		}, func(c SetChange[T], more bool) bool {
			c.More = more
			return yield(c)
		})
	}
}

// sortedKeys returns the sorted keys of the visible elements in the sets whose names start with
// prefix.
func (m *Set[T]) sortedKeys(prefix string) []string {
	var keys []string
	for name, s := range m.sets.All() { // order: sorted below
		if !strings.HasPrefix(name, prefix) {
			continue
		}
		for _, u := range s.visibleUpdates() {
			keys = append(keys, string(u.Key))
		}
	}
	slices.Sort(keys)
	return keys
}
