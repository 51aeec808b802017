package model

import (
	"context"
	"iter"
	"strings"
)

// CounterChange describes a change to one counter in a [Counter].
type CounterChange struct {
	Name  string // name of the counter
	Value int64  // new value
	Old   int64  // previous value known to this watch; 0 for a new counter
	// More reports that another change in the same batch follows. See [MapChange].
	More bool
	// StateEnd marks the end of the initial state and is not a change. See [WatchConfig].
	StateEnd bool
	// Deleted reports that the counter was deleted or has expired.
	Deleted bool
}

// Watch returns an iterator over changes to the counters' values, whether made locally or remotely.
// It behaves like [Map.Watch]: a slow loop may skip intermediate values, but always receives the
// latest. The watch keeps one number per counter in memory.
func (m *Counter) Watch(ctx context.Context, cfg WatchConfig) iter.Seq[CounterChange] {
	return func(yield func(CounterChange) bool) {
		if m.host == nil {
			return
		}
		w := &stateWatcher[int64]{
			keys: func() []string { return m.names(cfg.Prefix) },
			key: func(u *Update) (string, bool) {
				return string(u.Key), strings.HasPrefix(keyOf(u), cfg.Prefix)
			},
			read: func(name string) (int64, bool) {
				c := m.counters.Get(name)
				return m.valueLocked(name), c != nil && c.exists()
			},
			equal:    func(_ string, a, b int64) bool { return a == b },
			initial:  cfg.State,
			yieldEnd: cfg.stateEndFunc(func() bool { return yield(CounterChange{StateEnd: true}) }),
		}
		watchStates(ctx, m.host, w, w, func(c stateChange[int64]) (CounterChange, bool) {
			return CounterChange{Name: c.key, Value: c.current, Old: c.old, Deleted: !c.exists}, true
		}, func(c CounterChange, more bool) bool {
			c.More = more
			return yield(c)
		})
	}
}
