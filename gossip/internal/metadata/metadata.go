// Package metadata holds the metadata of a cluster's members, which replicates in a reserved space,
// and tells subscribers whose metadata may have changed.
package metadata

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/core"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/persist"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Space is the name of the space that holds the metadata.
const Space = core.ReservedPrefix + "metadata"

// maxChanged limits the memory of a subscription that is not being read.
const maxChanged = 10_000

// A Table holds the metadata of all members. The zero value is ready once its Handle is attached to
// Space. A Table is safe for concurrent use.
type Table struct {
	values model.Presence[[]byte]

	mu            sync.Mutex
	subscriptions []*Subscription
	unwritten     []byte // this node's metadata, if it still has to be written
}

// Handle returns the model that stores the metadata.
func (t *Table) Handle() model.Handle { return &t.values }

// Get returns a copy of a node's metadata, or nil if it has none.
func (t *Table) Get(node string) []byte {
	value, _ := t.values.Get(node)
	return value
}

// Set replaces this node's metadata, or removes it if value is nil. If the node is still joining or
// its store is failing, Set returns the error and keeps the value for Retry.
func (t *Table) Set(ctx context.Context, value []byte) error {
	if value == nil {
		t.SetLater(nil)
		return t.values.Delete(ctx)
	}
	err := t.values.Set(ctx, bytes.Clone(value))
	if !errors.Is(err, engine.ErrJoining) && !errors.Is(err, persist.ErrStore) {
		value = nil
	}
	t.SetLater(value)
	return err
}

// SetLater keeps a value for Retry to write, in place of any earlier one.
func (t *Table) SetLater(value []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unwritten = bytes.Clone(value)
}

// Retry writes the value that could not be written earlier, if there is one.
func (t *Table) Retry(ctx context.Context) error {
	t.mu.Lock()
	value := t.unwritten
	t.mu.Unlock()
	if value == nil {
		return nil
	}
	return t.Set(ctx, value)
}

// Notify tells the subscribers about the changes that are in Space.
func (t *Table) Notify(changes []model.Change) {
	for _, c := range changes {
		if core.SpaceOf(c) != Space {
			continue
		}
		for _, u := range [...]*model.Update{c.Old, c.New} {
			if u != nil {
				t.NotifyMember(u.Replica.Node)
			}
		}
	}
}

// NotifyMember tells the subscribers that Get may return something else for a node.
func (t *Table) NotifyMember(node string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.subscriptions {
		if len(s.changed) < maxChanged {
			s.changed[node] = true
		}
		core.Signal(s.wake)
	}
}

// A Subscription collects the names of the nodes whose metadata may have changed.
type Subscription struct {
	table   *Table
	changed map[string]bool // guarded by table.mu; incomplete once it has maxChanged names
	wake    chan struct{}   // capacity 1
}

// Subscribe returns a new subscription. The caller must stop it.
func (t *Table) Subscribe() *Subscription {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := &Subscription{table: t, changed: map[string]bool{}, wake: make(chan struct{}, 1)}
	t.subscriptions = append(t.subscriptions, s)
	return s
}

// Ready returns a channel that is signaled when Take has new names.
func (s *Subscription) Ready() <-chan struct{} { return s.wake }

// Take returns the names since the last call, or all if there were too many to remember.
func (s *Subscription) Take(all iter.Seq[string]) iter.Seq[string] {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	changed := s.changed
	if s.changed = map[string]bool{}; len(changed) == maxChanged {
		return all
	}
	return maps.Keys(changed)
}

// Stop ends the subscription.
func (s *Subscription) Stop() {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	s.table.subscriptions = slices.DeleteFunc(s.table.subscriptions, func(o *Subscription) bool { return o == s })
}
