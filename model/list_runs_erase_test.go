//go:build long || race

package model_test

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/driver"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// retained returns the updates that the model of h retains.
func retained(h *testhost.Host) []*model.Update {
	isGone := func(u *model.Update) bool { return !h.Model.(driver.Verifier).Verify(u) }
	return slices.DeleteFunc(slices.Clone(h.Log), isGone)
}

// checkHeld fails the test unless the updates that e retains hold exactly the elements that it
// shows.
func (g *editorGroup) checkHeld(e *editor) {
	g.t.Helper()
	var values []byte
	for _, u := range retained(e.Host) {
		if u.Kind != kindRemove {
			values = append(values, u.Value...)
		}
	}
	shown := e.read()
	for elem := g.last; elem > 0x10000; elem-- {
		isHeld, isShown := bytes.Contains(values, e.encode(elem)), slices.Contains(shown, elem)
		if isHeld != isShown {
			g.t.Errorf("%v: element %x is in an update: %v; is shown: %v", e.Replica, elem, isHeld, isShown)
		}
	}
}

// checkErased lets the editors converge and tend, and then checks that they hold no removed
// element, and have nothing more to write.
func (g *editorGroup) checkErased() {
	g.t.Helper()
	want := g.converge()
	for _, e := range g.editors {
		g.commit(e, e.tend())
	}
	if got := g.converge(); !slices.Equal(got, want) {
		g.t.Errorf("Tend changed %x to %x", want, got)
	}
	for _, e := range g.editors {
		g.checkHeld(e)
		before := e.Version
		g.commit(e, e.tend())
		if e.Version != before {
			g.t.Errorf("%v: a second Tend wrote %d updates", e.Replica, e.Version-before)
		}
	}
}

// A removal erases its elements in the same write.
func TestRemovalErases(t *testing.T) {
	t.Parallel()
	for kind := range editorKinds {
		t.Run(kind, func(t *testing.T) {
			g := newEditorGroup(t, kind, 2)
			a, b := g.editors[0], g.editors[1]
			want := g.fresh(600) // several runs
			g.commit(a, a.replace(0, 0, want...))
			g.sync()
			for _, edit := range []struct{ at, removed, added int }{{0, 1, 0}, {598, 1, 0}, {10, 5, 3}, {11, 1, 0}, {150, 400, 1}} {
				added := g.fresh(edit.added)
				g.commit(b, b.replace(edit.at, edit.removed, added...))
				g.checkHeld(b)
				want = slices.Replace(want, edit.at, edit.at+edit.removed, added...)
				if got := g.converge(); !slices.Equal(got, want) {
					t.Fatalf("after %+v: got %x, want %x", edit, got, want)
				}
				g.checkHeld(a)
			}
		})
	}
}

// An element that was moved and then removed remains neither in its first run nor in its moves.
func TestRemovalErasesMovedElement(t *testing.T) {
	t.Parallel()
	g := newEditorGroup(t, "list", 2)
	a, b := g.editors[0], g.editors[1]
	elems := g.fresh(4)
	g.commit(a, a.replace(0, 0, elems...))
	g.sync()
	g.commit(a, a.move(0, 2))
	g.commit(b, b.move(0, 3))
	at := slices.Index(g.converge(), elems[0])
	g.commit(a, a.replace(at, 1))
	if got := g.converge(); !slices.Equal(got, elems[1:]) {
		t.Errorf("got %x, want %x", got, elems[1:])
	}
	g.checkHeld(b)
}

// Each of two concurrent copies holds the element that the other erases, until Tend merges them.
func TestConcurrentRemovalsAreErased(t *testing.T) {
	t.Parallel()
	for kind := range editorKinds {
		g := newEditorGroup(t, kind, 2)
		a, b := g.editors[0], g.editors[1]
		elems := g.fresh(4)
		g.commit(a, a.replace(0, 0, elems...))
		g.sync()
		g.commit(a, a.replace(0, 1))
		g.commit(b, b.replace(3, 1))
		g.checkErased()
		if got := a.read(); !slices.Equal(got, elems[1:3]) {
			t.Errorf("%s: got %x, want %x", kind, got, elems[1:3])
		}
	}
}

// A copy does not bring back a run that another node has removed, even if the tombstone is gone.
func TestLateCopyStaysRemoved(t *testing.T) {
	t.Parallel()
	for kind := range editorKinds {
		for _, collected := range []bool{false, true} {
			g := newEditorGroup(t, kind, 2)
			a, b := g.editors[0], g.editors[1]
			g.commit(a, a.replace(0, 0, g.fresh(4)...))
			g.sync()
			g.commit(a, a.replace(0, 4))
			g.commit(b, b.replace(0, 0, g.fresh(1)...)) // so that the copy is later than the tombstone
			g.commit(b, b.replace(0, 2))
			if collected {
				collect(a.Host)
			}
			if got := g.converge(); len(got) > 0 {
				t.Errorf("%s, collected %v: got %x, want nothing", kind, collected, got)
			}
			g.checkErased()
		}
	}
}

// A copy without its anchor is freed only if the node has seen that anchor. Otherwise it is early.
func TestCopyWithoutAnchor(t *testing.T) {
	t.Parallel()
	g := newEditorGroup(t, "text", 2)
	a, b := g.editors[0], g.editors[1]
	g.commit(a, a.replace(0, 0, []rune("draft")...))
	g.sync()
	g.commit(b, b.replace(0, 1))
	anchor, blanked, remove := a.written[1], b.written[0], b.written[1]

	// Release 0.13 names the copy in a remove.
	oldValue := slices.Concat(remove.Value[:32], []byte{1, 'b', 1, byte(blanked.Version)})
	oldRemove := update("old", 1, remove.Time+1, string(remove.Key), string(oldValue))
	oldRemove.Kind = kindRemove

	for name, tt := range map[string]struct {
		received []*model.Update
		seen     clock.Dot
		freed    bool
	}{
		"late":                      {[]*model.Update{blanked, remove}, anchor.Dot, true},
		"early":                     {[]*model.Update{blanked, remove}, blanked.Dot, false},
		"early, and edited by 0.13": {[]*model.Update{blanked, remove, oldRemove}, blanked.Dot, false},
		"the copy is missing":       {[]*model.Update{anchor, remove}, anchor.Dot, false},
	} {
		var m model.Text
		h := &seenHost{testhost.New(&m), []clock.Dot{tt.seen}}
		h.Replica.Node = "c"
		must(t, m.Bind(h))
		for _, u := range tt.received {
			h.Receive(u)
		}
		must(t, m.Tend(ctx))
		if got, freed := m.Get("s"), h.Version > 0; got != "" || freed != tt.freed {
			t.Errorf("%s: text %q, freed %v; want no text, freed %v", name, got, freed, tt.freed)
		}
	}
}

// A run that release 0.13 inserted gets no copy, which would not count. Replacing it erases it.
func TestRunWithoutAnchor(t *testing.T) {
	t.Parallel()
	for kind := range editorKinds {
		g := newEditorGroup(t, kind, 1)
		e, old := g.editors[0], editorKinds[kind]()
		old.Replica.Node = "old"
		elems := g.fresh(4)
		must(t, old.replace(0, 0, elems...))
		e.Receive(old.Log[0])

		g.commit(e, e.replace(0, 1))
		g.commit(e, e.tend())
		if got := e.read(); !slices.Equal(got, elems[1:]) {
			t.Errorf("%s: got %x, want %x", kind, got, elems[1:])
		}
		g.commit(e, e.replace(0, 3, e.read()...))
		g.checkHeld(e)
	}
}

// turnHost is not the first member, but may have its turn.
type turnHost struct {
	*testhost.Host
	hasTurn bool
}

func (*turnHost) First() bool { return false }

func (h *turnHost) Write(ctx context.Context, wait bool, f func(*model.Tx) error) error {
	return h.Host.Write(ctx, wait, func(tx *model.Tx) error {
		tx.HasTurn = func() bool { return h.hasTurn }
		return f(tx)
	})
}

// If the writers of concurrent copies are gone, and the first member does not use the space,
// another node merges them.
func TestAnyNodeMergesCopies(t *testing.T) {
	t.Parallel()
	g := newEditorGroup(t, "text", 2)
	a, b := g.editors[0], g.editors[1]
	g.commit(a, a.replace(0, 0, []rune("x1y")...))
	g.sync()
	g.commit(a, a.replace(0, 1))
	g.commit(b, b.replace(2, 1))

	var m model.Text
	h := &turnHost{Host: testhost.New(&m)}
	h.Replica.Node = "c"
	must(t, m.Bind(h))
	for _, u := range slices.Concat(a.written, b.written) {
		h.Receive(u)
	}
	isReadable := func(u *model.Update) bool { return bytes.ContainsAny(u.Value, "xy") }
	for _, hasTurn := range []bool{false, true} {
		h.hasTurn = hasTurn
		must(t, m.Tend(ctx))
		if erased := !slices.ContainsFunc(retained(h.Host), isReadable); erased != hasTurn {
			t.Errorf("has its turn: %v, but erased: %v", hasTurn, erased)
		}
	}
}

// A snapshot keeps the elements that a copy erases, and a watch reports only their removal.
func TestCopyIsInvisible(t *testing.T) {
	t.Parallel()
	var m model.List[string]
	h := testhost.Attach(&m)
	want := []string{"", "b", "", "d"} // an empty element is not a blank
	must(t, m.Append(ctx, "s", want...), m.Insert(ctx, "s", 1, "a"))
	want = slices.Insert(want, 1, "a")

	var got []string
	for i, elem := range m.All("s") {
		if i == 0 {
			must(t, m.Remove(ctx, "s", 2, 1))
		}
		got = append(got, elem)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the snapshot has %q, want %q", got, want)
	}

	h.OnWatch = func() { must(t, m.Remove(ctx, "s", 3, 1)) }
	changes := slices.Collect(m.Watch(ctx, model.WatchConfig{}))
	if len(changes) != 1 || changes[0].At != 3 || changes[0].Removed != 1 || changes[0].Added != nil {
		t.Errorf("the watch reported %+v, want only the removal at index 3", changes)
	}
	if got, want := listOf(&m, "s"), []string{"", "a", ""}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
