package original

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/driver"
)

// fakeHost applies writes directly to a model, without a node.
type fakeHost struct {
	driver.HostDefaults
	model   model.Model
	updates []*model.Update
}

func (h *fakeHost) Self() clock.Replica { return clock.Replica{Node: "b", Epoch: 1} }
func (h *fakeHost) Next() clock.Version { return clock.Version(len(h.updates) + 1) }
func (h *fakeHost) RLock() int          { return 0 }
func (h *fakeHost) RUnlock(int)         {}

func (*fakeHost) Watch(context.Context, model.Watcher) func(func() bool) { panic("unexpected Watch") }

func (h *fakeHost) Write(_ context.Context, _ bool, f func(*model.Tx) error) error {
	var tx model.Tx
	if err := f(&tx); err != nil {
		return err
	}
	for _, d := range tx.Drafts() {
		u := d.Update(clock.Dot{Replica: h.Self(), Version: h.Next()}, 1, "s")
		h.updates = append(h.updates, u)
		h.model.Apply(u)
	}
	return nil
}

// A peer that reconnects elsewhere writes through several nodes. Each of its updates must depend on
// the previous one, because peers ignore a source's updates if they arrive out of order.
func TestUpdatesOfASourceStayInOrder(t *testing.T) {
	t.Parallel()
	var m Map[int]
	h := &fakeHost{model: &m}
	if err := m.Bind(h); err != nil {
		t.Fatal(err)
	}
	first := clock.Dot{Replica: clock.Replica{Node: "a", Epoch: 1}, Version: 7}
	m.Apply(&model.Update{Dot: first, Value: []byte(`[["x",1],1,"X"]`)})
	for i := 1; i < 4; i++ { // the first update is already known
		u, err := parsePeerLine(fmt.Appendf(nil, `[["x%d",1],%d,"X"]`, i, i))
		if err != nil {
			t.Fatal(err)
		}
		if err := m.receive(t.Context(), []update{u}); err != nil {
			t.Fatal(err)
		}
	}
	if len(h.updates) != 2 || !slices.Equal(h.updates[0].Deps.All(), []clock.Dot{first}) || h.updates[1].Deps.Len() != 0 {
		t.Errorf("wrote %+v, want 2 updates, of which only the first depends on the other node's", h.updates)
	}
}

// If nodes get the same update from different peers, all copies are kept, and the update shows once. A
// later update of the same source must never reach a node before it has any copy.
func TestCopiesAreRetained(t *testing.T) {
	t.Parallel()
	var m Events
	h := &fakeHost{model: &m}
	if err := m.Bind(h); err != nil {
		t.Fatal(err)
	}
	updates := make([]*model.Update, 0, 3)
	live := watcher{doc: &m.document}
	for i, node := range []string{"c", "a", "b"} {
		u := &model.Update{
			Replica: clock.Replica{Node: node, Epoch: 1}, Version: 1,
			Value: []byte(`[["hello"],1,"X"]`),
		}
		if got := m.Apply(u); got.Redundant || len(got.Superseded) > 0 {
			t.Errorf("Apply(copy %d) = %+v, want no effect", i, got)
		}
		updates = append(updates, u)
	}
	for _, u := range updates { // a node may apply several updates before it notifies watchers
		live.Note(model.Change{New: u})
	}
	if !slices.Equal(live.pending, updates[:1]) {
		t.Errorf("a watch has %v, want the first copy", live.pending)
	}
	first := watcher{doc: &m.document}
	first.Start()
	first.Take()
	if all, shown := m.history(), first.next(); len(all) != 1 || len(shown) != 1 || m.Len() != 1 {
		t.Errorf("%d in the history, %d first in a watch, %d events: want 1 each", len(all), len(shown), m.Len())
	}
}

// Strings are ordered as in JavaScript, where characters beyond U+FFFF come before U+E000.
func TestOrderOfSources(t *testing.T) {
	t.Parallel()
	sorted := []string{"", "A", "B", "a", "ab", "é", "\U0001F600", "\uE000", "\uFFFD"}
	got := slices.Clone(sorted)
	slices.Reverse(got)
	if slices.SortFunc(got, compareStrings); !slices.Equal(got, sorted) {
		t.Errorf("sorted to %q, want %q", got, sorted)
	}
}

// Whatever the clock says, a local write is later than the value it replaces and than all earlier
// local writes.
func TestWritesAreLaterThanWhatTheyReplace(t *testing.T) {
	t.Parallel()
	var m Map[string]
	h := &fakeHost{model: &m}
	if err := m.Bind(h); err != nil {
		t.Fatal(err)
	}
	ahead := float64(m.now().Add(MaxAhead / 2).UnixMilli())
	for _, key := range []string{"k", "other", "k"} {
		u, err := newUpdate([]any{"k", "remote"}, ahead, "X")
		if err != nil {
			t.Fatal(err)
		}
		if err := m.receive(t.Context(), []update{u}); err != nil {
			t.Fatal(err)
		}
		if err := m.Set(t.Context(), key, "own"); err != nil {
			t.Fatal(err)
		}
		if got, _ := m.Get(key); got != "own" {
			t.Errorf("Get(%q) = %q, want %q", key, got, "own")
		}
	}
	last := 0.0
	for _, u := range h.updates {
		e, _ := m.read(u)
		if e.source != "X" && e.time <= last {
			t.Errorf("local update %s: want a timestamp after %v", u.Value, last)
		}
		last = e.time
	}
}
