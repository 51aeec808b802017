package model

import (
	"context"
	"iter"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// PresenceChange reports that a node in a [Presence] appeared, disappeared, or changed its value.
type PresenceChange[V any] struct {
	Node    string // name of the node
	Value   V      // new value; zero if Gone
	Gone    bool   // whether the node is no longer present or no longer has a value
	Old     V      // previous value known to this watch; zero unless Existed
	Existed bool   // whether there was a previous value
	// Replica is the replica that set Value. It is zero if Gone is true.
	Replica clock.Replica
	// Time is the timestamp of the write that set Value. It is zero if Gone is true.
	Time clock.Timestamp
	// More reports that another change in the same batch follows. See [MapChange].
	More bool
	// StateEnd marks the end of the initial state and is not a change. See [WatchConfig].
	StateEnd bool
}

// Watch returns an iterator that yields a change whenever a node appears, disappears, or sets its
// value. Whether a node is present depends on the local node's view of membership. Watch behaves
// like [Map.Watch]: a slow loop may skip intermediate states, but always receives the latest. The
// watch keeps one pointer per node in memory.
func (m *Presence[V]) Watch(ctx context.Context, cfg WatchConfig) iter.Seq[PresenceChange[V]] {
	return func(yield func(PresenceChange[V]) bool) {
		if m.host == nil {
			return
		}
		w := &presenceWatcher{stateWatcher[*Update]{
			keys: func() []string { return m.names(cfg.Prefix) },
			key: func(u *Update) (string, bool) {
				return strings.Clone(nodeOf(u)), strings.HasPrefix(nodeOf(u), cfg.Prefix)
			},
			read: func(node string) (*Update, bool) {
				u := m.visible(node)
				return u, u != nil
			},
			equal:    func(_ string, a, b *Update) bool { return a == b },
			initial:  cfg.State,
			yieldEnd: cfg.stateEndFunc(func() bool { return yield(PresenceChange[V]{StateEnd: true}) }),
		}, cfg.Prefix}
		watchStates(ctx, m.host, w, &w.stateWatcher, m.decodeChange, func(c PresenceChange[V], more bool) bool {
			c.More = more
			return yield(c)
		})
	}
}

// decodeChange converts c to a PresenceChange. It returns false if there is nothing to report.
func (m *Presence[V]) decodeChange(c stateChange[*Update]) (change PresenceChange[V], ok bool) {
	change.Node = c.key
	change.Old, change.Existed = m.value(c.old)
	if change.Value, ok = m.value(c.current); ok {
		change.Replica, change.Time = c.current.Replica, c.current.Time
	}
	change.Gone = !ok
	return change, ok || change.Existed
}

// presenceWatcher extends stateWatcher to a MemberWatcher.
type presenceWatcher struct {
	stateWatcher[*Update]
	prefix string
}

// NoteMember implements [MemberWatcher].
func (w *presenceWatcher) NoteMember(node string) {
	if strings.HasPrefix(node, w.prefix) {
		w.refresh(node)
	}
}
