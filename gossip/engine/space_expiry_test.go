//go:build long

package engine_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// changes describes an output's changes: +key is added, -key is removed, and ~key is replaced.
func changes(out engine.Output) string {
	s := ""
	for _, c := range out.Changed {
		switch {
		case c.New == nil:
			s += fmt.Sprintf("-%s ", c.Old.Key)
		case c.Old == nil:
			s += fmt.Sprintf("+%s ", c.New.Key)
		default:
			s += fmt.Sprintf("~%s ", c.New.Key)
		}
	}
	return s
}

// An update expires exactly one TTL after its timestamp, even between rounds. The engine asks for a
// Tick at that time and reports the change once. An overwritten update does not expire.
func TestExpiryIsDue(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	u := w.writeTTL(n, "k", 1500*time.Millisecond)
	w.writeTTL(n, "overwritten", 1200*time.Millisecond)
	w.mustWrite(n, "s", "overwritten", "stays")
	if u.Expires != u.Time.Add(1500*time.Millisecond) {
		t.Fatalf("written at %v, expires at %v, want 1.5s later", u.Time, u.Expires)
	}
	due := w.now.Add(1500 * time.Millisecond)
	for n.e.Next().Before(due) {
		w.now = n.e.Next()
		if out := n.e.Tick(w.now); len(out.Changed) > 0 {
			t.Fatalf("%v before the expiry: got changes %q, want none", due.Sub(w.now), changes(out))
		}
	}
	if got := n.e.Next(); !got.Equal(due) {
		t.Fatalf("Next = %v, want %v", got, due)
	}
	if out := n.e.Expire(due.Add(-time.Millisecond)); len(out.Changed) > 0 {
		t.Errorf("a millisecond before the expiry: got changes %q, want none", changes(out))
	}
	if got := changes(n.e.Tick(due)); got != "-k " {
		t.Errorf("at the expiry: got changes %q, want -k", got)
	}
	if got := n.models["s"].expired; len(got) != 1 || got[0] != u {
		t.Errorf("the model's Expire got %v, want %v", got, u)
	}
	if s := n.status(); s.Expired != 1 || s.Updates != 2 {
		t.Errorf("%d of %d updates have expired, want 1 of 2", s.Expired, s.Updates)
	}
	w.now = due.Add(time.Hour)
	if got := changes(n.e.Tick(w.now)); got != "" {
		t.Errorf("an hour later: got changes %q, want none", got)
	}
	if err := n.e.Check(); err != nil {
		t.Error(err)
	}
}

// An expired update still supersedes older ones, whenever they arrive. An update that arrives after
// its expiry is never visible.
func TestExpiredUpdatesStillCount(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	now := clock.TimestampOf(w.now)
	at := func(r clock.Replica, v clock.Version, key string, time, expires clock.Timestamp) *model.Update {
		u := updateOf(r, v, key)
		u.Time, u.Expires = time, expires
		return u
	}
	second := clock.Replica{Node: "second", Epoch: 1}
	out := inject(t, w, n, newMessage(message.Push, 1, batch(writer, at(writer, 1, "k", now-1000, now-500), at(writer, 2, "l", now-1000, now+1<<16))))
	if got := changes(out); got != "+l " {
		t.Errorf("an expired and an unexpired update: got changes %q, want +l", got)
	}
	out = inject(t, w, n, newMessage(message.Push, 2, batch(writer, at(writer, 3, "m", now-1000, now-600))))
	if got := changes(out); got != "" {
		t.Errorf("an update that expired even earlier: got changes %q, want none", got)
	}
	out = inject(t, w, n, newMessage(message.Push, 3, batch(second, at(second, 1, "k", now-2000, 0), at(second, 2, "m", now-2000, 0))))
	if got := changes(out); got != "" {
		t.Errorf("older writes: got changes %q, want none", got)
	}
	out = inject(t, w, n, newMessage(message.Push, 4, batch(second, at(second, 3, "k", now-10, 0), at(second, 4, "m", now-10, 0))))
	if got := changes(out); got != "+k +m " {
		t.Errorf("newer writes: got changes %q, want +k +m", got)
	}
	if err := n.e.Check(); err != nil {
		t.Error(err)
	}
}

// Expired updates are collected like tombstones. Updates that have not expired yet cause no reports
// (R6, R8).
func TestExpiredUpdatesAreCollected(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 5, collecting)
	for i := range 20 {
		w.writeTTL(w.nodes[i%5], fmt.Sprint("k", i), time.Minute)
	}
	far := w.writeTTL(w.nodes[0], "far", 24*time.Hour)
	w.converge(10 * time.Second)
	w.run(30 * time.Second)
	if got := w.reports(); got != 0 {
		t.Fatalf("got %d reports before any expiry, want 0", got)
	}
	w.run(31 * time.Second)
	w.until(40*time.Second, "all expired updates are collected", func() bool { return w.expired() == 0 })
	for _, n := range w.nodes {
		if s := n.status(); s.Updates != 1 || n.models["s"].byKey["far"] == nil {
			t.Errorf("%s retains %d updates, want the one that has not expired", n.name, s.Updates)
		}
	}
	w.run(5 * time.Second)
	before := w.reports()
	w.run(time.Minute)
	if got := w.reports(); got != before {
		t.Errorf("got %d reports with only an update that expires at %v, want 0", got-before, far.Expires)
	}
}

// An unexpired update survives the collection of later updates of its replica. It also survives a
// repair that adopts floors, and a repair can restore it (R8, R12).
func TestFloorAboveUnexpiredUpdate(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, collecting)
	writer := w.nodes[0]
	lasting := w.writeTTL(writer, "lasting", time.Hour)
	w.writeTTL(writer, "short", time.Second)
	w.mustWrite(writer, "s", "value", "v")
	w.mustWrite(writer, "s", "deleted", "v")
	w.mustWrite(writer, "s", "deleted", "")
	w.converge(10 * time.Second)
	w.until(time.Minute, "the others are collected", func() bool { return w.tombstones()+w.expired() == 0 && w.nodes[1].status().Updates == 2 })
	for _, n := range w.nodes {
		if got := n.e.Floors().Version(writer.e.Self()); got < 5 {
			t.Fatalf("%s has floor %d, want that of the delete", n.name, got)
		}
	}
	damaged := w.nodes[1]
	w.skipChecks = true // the damage breaks I3
	damaged.e.Flip(lasting.Dot)
	damaged.e.Flip(damaged.models["s"].byKey["value"].Dot)
	w.until(time.Minute, "the damage is repaired", func() bool { return damaged.e.Stats().Repaired == 2 })
	for _, n := range w.nodes {
		if n.models["s"].byKey["lasting"] == nil {
			t.Errorf("%s lost the unexpired update", n.name)
		}
	}
}

// A node that missed the collection of an expired update resyncs, so the value that the update
// overwrote does not return (R9).
func TestReturnAfterExpiry(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 5, collecting)
	w.mustWrite(w.nodes[0], "s", "k", "old")
	w.converge(time.Minute)
	away := w.nodes[4]
	w.isolate(away)
	w.markFailed(away)
	w.writeTTL(w.nodes[0], "k", 5*time.Second)
	w.run(25 * time.Second)
	w.until(time.Minute, "the others have collected", func() bool { return w.expired() == 0 })
	w.cut = nil
	w.announce()
	w.converge(time.Minute)
	for _, n := range w.nodes {
		if u := n.models["s"].byKey["k"]; u != nil {
			t.Errorf("%s has the overwritten value %q, want none", n.name, u.Value)
		}
	}
	if away.e.Stats().Resets == 0 {
		t.Error("the partitioned node did not resync")
	}
}

// A late write that an expired update hides on one node is removed from the node that had already
// collected that update (R12).
func TestRepairRemovesWriteHiddenByExpiry(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{})
	a, b := w.nodes[0], w.nodes[1]
	u := w.writeTTL(a, "k", time.Second)
	w.converge(time.Minute)
	w.run(2 * time.Second)
	w.skipChecks = true
	a.e.CollectSome(u.Expires)
	late := updateOf(writer, 1, "k")
	late.Time = u.Time - 1
	for _, n := range w.nodes {
		inject(t, w, n, newMessage(message.Push, 1, batch(writer, late)))
	}
	if a.models["s"].byKey["k"] == nil || b.models["s"].byKey["k"] == nil || b.models["s"].byKey["k"].Dot != u.Dot {
		t.Fatal("want the late write visible on a, and hidden by the expired update on b")
	}
	b.e.CollectSome(u.Expires)
	w.until(time.Minute, "a drops the late write", func() bool { return a.models["s"].byKey["k"] == nil })
	if a.status().Hash != b.status().Hash {
		t.Error("the state hashes differ after the repair")
	}
}

// A clock that steps back revives no expired update, and new writes still last for their TTL.
func TestExpiryAndClockThatStepsBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	w.writeTTL(n, "k", time.Second)
	w.now = w.now.Add(time.Hour)
	if got := changes(n.e.Tick(w.now)); got != "-k " {
		t.Fatalf("after an hour: got changes %q, want -k", got)
	}
	w.now = w.now.Add(-time.Hour)
	u := w.writeTTL(n, "l", 10*time.Second)
	if got := changes(n.e.Expire(w.now.Add(9 * time.Second))); got != "" {
		t.Errorf("after 9s of a TTL of 10s: got changes %q, want none", got)
	}
	if got := changes(n.e.Expire(w.now.Add(12 * time.Second))); got != "-l " {
		t.Errorf("12s after a write at %v: got changes %q, want -l", u.Time, got)
	}
}

// A write with a TTL is rejected if the model does not support expiry, or if the TTL is negative.
func TestNoTTLWithoutExpirer(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	if err := n.e.Attach("plain", struct{ model.Model }{newRegister()}); err != nil {
		t.Fatal(err)
	}
	for space, ttl := range map[string]time.Duration{"plain": time.Second, "s": -1} {
		if _, err := n.e.Write(w.now, space, []model.Draft{{Key: []byte("k"), TTL: ttl}}); err == nil || n.e.Vector().Len() > 0 {
			t.Errorf("Write with TTL %v in %q = %v, want an error and no update", ttl, space, err)
		}
	}
}

// Updates that expire at the same time are processed in chunks, so that no call takes long.
func TestManyExpireTogether(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	const many = 10_000
	drafts := make([]model.Draft, many)
	for i := range drafts {
		drafts[i] = model.Draft{Key: fmt.Append(nil, "k", i), TTL: time.Second}
	}
	w.skipChecks = true
	if _, err := n.e.Write(w.now, "s", drafts); err != nil {
		t.Fatal(err)
	}
	w.now = w.now.Add(2 * time.Second)
	for calls := 1; n.e.Stats().Expired < many; calls++ {
		if n.e.Next().After(w.now) {
			t.Fatalf("%d of %d updates have expired, but no Tick is due", n.e.Stats().Expired, many)
		}
		if out := n.e.Tick(w.now); len(out.Changed) == 0 || len(out.Changed) > many/2 {
			t.Fatalf("Tick %d expired %d updates, want 1 to %d", calls, len(out.Changed), many/2)
		}
	}
	if err := n.e.Check(); err != nil {
		t.Error(err)
	}
}

// An update that arrives expired makes all earlier ones expire first. If those are many, the message waits for them, so
// that no call does all the work.
func TestExpiredArrivalWaitsForBacklog(t *testing.T) {
	t.Parallel()
	const many = 3000
	w := newWorld(t, 1, 1, engine.Config{})
	n, now := w.nodes[0], clock.TimestampOf(w.now)
	var all []*model.Update
	for v := range clock.Version(many + 1) {
		u := updateOf(writer, v+1, fmt.Sprint(v))
		u.Time = now
		u.Expires = now.Add(time.Second + time.Duration(v)*time.Millisecond)
		all = append(all, u)
	}
	inject(t, w, n, newMessage(message.Push, 1, batch(writer, all[:many]...)))
	late := newMessage(message.Push, 2, batch(writer, all[many]))
	late.To = n.e.Self().Epoch
	expired := 0
	for err := engine.ErrExpiring; errors.Is(err, engine.ErrExpiring); {
		var out engine.Output
		out, err = n.e.Step(w.now.Add(time.Minute), late)
		if len(out.Changed) == 0 || len(out.Changed) > many/2 {
			t.Fatalf("a step expired %d of %d updates and returned %v, want a small part", len(out.Changed), many, err)
		}
		expired += len(out.Changed)
	}
	if got := n.e.Vector().Version(writer); got != many+1 || expired != many {
		t.Errorf("got version %d after %d changes, want %d after %d", got, expired, many+1, many)
	}
}
