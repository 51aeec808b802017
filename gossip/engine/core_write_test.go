package engine_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A write without drafts has no effect.
func TestEmptyWrite(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	next := n.e.Next()
	out, err := n.e.Write(w.now, "s", nil)
	if err != nil || len(out.Send)+len(out.Changed) > 0 || n.e.Vector().Len() != 0 || n.e.Next() != next {
		t.Errorf("empty Write = %v, output %+v, vector %v, next round moved by %v; want no effect", err, out, n.e.Vector(), n.e.Next().Sub(next))
	}
}

// A write that is too large is rejected and does not block later writes (R2).
func TestTooLarge(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{MaxUpdate: 1000})
	a, b := w.nodes[0], w.nodes[1]
	err := w.write(a, "s", "k", strings.Repeat("x", 1001))
	if !errors.Is(err, engine.ErrTooLarge) {
		t.Fatalf("got %v, want ErrTooLarge", err)
	}
	if a.e.Vector().Len() != 0 {
		t.Fatalf("vector = %v after a rejected write, want empty", a.e.Vector())
	}
	w.mustWrite(a, "s", "k", strings.Repeat("x", 800))
	w.converge(10 * time.Second)
	if u := b.models["s"].byKey["k"]; u == nil || len(u.Value) != 800 {
		t.Fatalf("b has %v, want a value of 800 bytes", u)
	}
	if err := w.write(a, "nowhere", "k", "v"); !errors.Is(err, engine.ErrNotAttached) {
		t.Fatalf("got %v, want ErrNotAttached", err)
	}
}

// joinedDrafts returns drafts that form one atomic group.
func joinedDrafts(keys int, value string) []model.Draft {
	all := make([]model.Draft, keys)
	for i := range all {
		all[i] = model.Draft{Key: fmt.Append(nil, "k", i), Value: []byte(value), Joined: i > 0}
	}
	return all
}

// The updates of a group share a unique timestamp, and their total size is limited to MaxUpdate
// (R15).
func TestJoinedUpdates(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{MaxUpdate: 1 << 16})
	a, b := w.nodes[0], w.nodes[1]
	w.mustWriteDrafts(a, "s", append(joinedDrafts(3, "1"), joinedDrafts(2, "2")...)...)
	w.mustWrite(a, "s", "k9", "3")
	w.converge(10 * time.Second)
	times := map[string]clock.Timestamp{}
	for key, u := range b.models["s"].byKey {
		times[key] = u.Time
	}
	if times["k0"] != times["k1"] || times["k2"] >= times["k0"] || times["k9"] <= times["k0"] {
		t.Errorf("timestamps = %v, want one per group, in increasing order", times)
	}
	before := a.e.Vector()
	for _, tt := range []struct {
		keys  int
		value string
		want  error
	}{
		{2, strings.Repeat("x", 20_000), nil},
		{4, strings.Repeat("x", 20_000), engine.ErrTooLarge},
		{engine.MaxJoined, "", engine.ErrTooLarge}, // too many bytes
	} {
		if err := w.writeDrafts(a, "s", joinedDrafts(tt.keys, tt.value)...); !errors.Is(err, tt.want) {
			t.Errorf("%d keys of %d bytes: %v, want %v", tt.keys, len(tt.value), err, tt.want)
		}
	}
	if now := a.e.Vector().Version(a.e.Self()); now != before.Version(a.e.Self())+2 {
		t.Errorf("version = %d after %v, want 2 more, because rejected writes issue nothing", now, before)
	}
	w = newWorld(t, 1, 1, engine.Config{})
	if err := w.writeDrafts(w.nodes[0], "s", joinedDrafts(engine.MaxJoined, "")...); err != nil {
		t.Errorf("a group of %d small updates: got %v, want nil", engine.MaxJoined, err)
	}
	if err := w.writeDrafts(w.nodes[0], "s", joinedDrafts(engine.MaxJoined+1, "")...); !errors.Is(err, engine.ErrTooLarge) {
		t.Errorf("a group of %d small updates: got %v, want ErrTooLarge", engine.MaxJoined+1, err)
	}
}

// A node that starts a new incarnation reissues a group as a group.
func TestJoinedUpdatesAreReissuedTogether(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{})
	w.mustWrite(w.nodes[0], "s", "before", "crash")
	w.converge(10 * time.Second)
	w.nodes = w.nodes[1:]
	now := w.now
	w.now = w.now.Add(-time.Hour) // its clock stepped back, so peers know a later incarnation
	n := w.add("n00")
	w.now = now
	w.mustWriteDrafts(n, "s", joinedDrafts(3, "v")...)
	w.mustWrite(n, "s", "alone", "v")
	w.announce()
	w.converge(time.Minute)
	all := n.models["s"].byKey
	if u := all["k0"]; n.e.Stats().Epochs == 0 || u.Replica != n.e.Self() || all["k1"].Time != u.Time || all["k2"].Time != u.Time || all["alone"].Time == u.Time {
		t.Errorf("got %d new epochs and %v, want the group reissued with its own timestamp", n.e.Stats().Epochs, all)
	}
}
