package model

import (
	"context"
	"iter"
	"slices"
	"strings"
)

// RegisterChange describes a change to one register in a [Register].
type RegisterChange[V any] struct {
	Name   string       // name of the register
	Values []Sibling[V] // new values, as from Register.Values; empty if deleted
	// More reports that another change in the same batch follows. See [MapChange].
	More bool
	// StateEnd marks the end of the initial state and is not a change. See [WatchConfig].
	StateEnd bool
}

// Watch returns an iterator over changes to the registers' values, whether made locally or
// remotely. It behaves like [Map.Watch]. The watch keeps a reference to the values of each
// register.
func (m *Register[V]) Watch(ctx context.Context, cfg WatchConfig) iter.Seq[RegisterChange[V]] {
	return func(yield func(RegisterChange[V]) bool) {
		if m.host == nil {
			return
		}
		w := &stateWatcher[[]*Update]{
			keys: func() []string { return m.names(cfg.Prefix) },
			key: func(u *Update) (string, bool) {
				return string(u.Key), strings.HasPrefix(keyOf(u), cfg.Prefix)
			},
			read: func(name string) ([]*Update, bool) {
				shown := distinctValues(m.state.groups.Get(name))
				return shown, len(shown) > 0
			},
			equal:    func(_ string, a, b []*Update) bool { return slices.Equal(a, b) },
			initial:  cfg.State,
			yieldEnd: cfg.stateEndFunc(func() bool { return yield(RegisterChange[V]{StateEnd: true}) }),
		}
		watchStates(ctx, m.host, w, w, func(c stateChange[[]*Update]) (RegisterChange[V], bool) {
			return RegisterChange[V]{Name: c.key, Values: m.siblings(c.current)}, true
		}, func(c RegisterChange[V], more bool) bool {
			c.More = more
			return yield(c)
		})
	}
}

// names returns the sorted names of the nonempty registers that start with prefix.
func (m *Register[V]) names(prefix string) []string {
	var names []string
	for name, group := range m.state.groups.All() { // order: sorted below
		if strings.HasPrefix(name, prefix) && m.state.newestVisible(group) != nil {
			names = append(names, strings.Clone(name))
		}
	}
	slices.Sort(names)
	return names
}
