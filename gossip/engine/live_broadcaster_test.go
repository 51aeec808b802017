//go:build long

package engine_test

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// flood makes n write an update of the given number of kilobytes every millisecond, for the
// duration d.
func (w *world) flood(n *node, each int, d time.Duration) {
	value := strings.Repeat("x", 1000*each)
	for end := w.now.Add(d); w.now.Before(end); {
		w.mustWrite(n, "s", fmt.Sprint(w.now.UnixMicro()), value)
		w.advance(time.Millisecond)
	}
}

// A window grows while it is full and receipts are prompt, and shrinks while they are late.
func TestWindowFollowsReceipts(t *testing.T) {
	t.Parallel()
	w := newLinkedWorld(t, 1, 2, noRounds)
	w.skipChecks = true // for speed
	a, b := w.nodes[0], w.nodes[1]
	first := a.e.Window(b.name)
	phase := func(delay time.Duration, each int, d time.Duration) int {
		w.faults.delay = delay
		w.flood(a, each, d)
		w.advance(time.Second)
		return a.e.Window(b.name)
	}
	soon := phase(4*time.Millisecond, 25, 100*time.Millisecond)
	late := phase(80*time.Millisecond, 5, 300*time.Millisecond)
	again := phase(time.Millisecond, 25, 100*time.Millisecond)
	if soon < 3*first/2 || late > soon*2/3 || again < 3*late/2 {
		t.Errorf("the window went from %d to %d with prompt receipts, %d with late ones, and %d with prompt ones; want it to grow, shrink, and grow", first, soon, late, again)
	}
	w.mustWrite(a, "s", "last", strings.Repeat("x", again/4)) // large enough to request a receipt
	w.converge(5 * time.Second)
	w.advance(time.Second)
	if room, all := a.e.Room(), a.e.Window(b.name); room != all {
		t.Errorf("Room = %d, want the whole window of %d", room, all)
	}
}

// If receipts are always slow, even with jitter, the window grows until it is no longer full.
func TestWindowOfDistantPeer(t *testing.T) {
	t.Parallel()
	for _, jitter := range []time.Duration{0, 8 * time.Millisecond} {
		w := newLinkedWorld(t, 1, 2, noRounds)
		w.skipChecks = true // for speed
		begin := w.now
		w.lag = func(string, string, bool) time.Duration {
			if w.now.Sub(begin)%(400*time.Millisecond) < 200*time.Millisecond {
				return 100 * time.Millisecond
			}
			return 100*time.Millisecond + jitter
		}
		a, b := w.nodes[0], w.nodes[1]
		first := a.e.Window(b.name)
		w.flood(a, 2, time.Second)
		if last := a.e.Window(b.name); last < 2*first || last > 8*first {
			t.Errorf("the window went from %d to %d with a jitter of %v, want 2 to 8 times as large", first, last, jitter)
		}
	}
}

// There is no Room while more than a third of the links are full. A single stalled link does not count,
// and after a second no stalled link does.
func TestRoom(t *testing.T) {
	t.Parallel()
	w := newLinkedWorld(t, 1, 4, noRounds)
	w.skipChecks = true // for speed
	a := w.nodes[0]
	stall := func(peers ...*node) {
		for _, p := range peers {
			w.pipe(a, p).stalled = true
		}
	}
	if alone := newWorld(t, 1, 1, noRounds).nodes[0].e.Room(); alone != math.MaxInt {
		t.Errorf("no links: Room = %d, want MaxInt", alone)
	}
	stall(w.nodes[1])
	w.flood(a, 5, 300*time.Millisecond)
	if room := a.e.Room(); room <= 0 {
		t.Errorf("one of three links stalled: Room = %d, want more than 0", room)
	}
	stall(w.nodes[2:]...)
	w.flood(a, 5, 300*time.Millisecond)
	if room := a.e.Room(); room > 0 {
		t.Errorf("all links stalled: Room = %d, want at most 0", room)
	}
	w.flood(a, 1, 1500*time.Millisecond)
	if room := a.e.Room(); room <= 0 {
		t.Errorf("all links stalled for over a second: Room = %d, want more than 0", room)
	}
}

// An update counts as unsent until it was sent over most links, or indefinitely if little has been
// written.
func TestUnsent(t *testing.T) {
	t.Parallel()
	w := newLinkedWorld(t, 1, 4, noRounds)
	w.skipChecks = true // for speed
	a := w.nodes[0]
	unsent := func(key string) bool { return a.e.Unsent("s", []byte(key), a.e.Spread()) }
	w.mustWrite(a, "s", "k", "v")
	w.advance(time.Second)
	if unsent("other") || !unsent("k") {
		t.Errorf("after one update: Unsent = %v for another key and %v for its key, want false and true", unsent("other"), unsent("k"))
	}
	w.flood(a, 5, 300*time.Millisecond)
	w.mustWrite(a, "s", "before", "v")
	w.advance(time.Second)
	if unsent("k") || unsent("before") {
		t.Errorf("after much was sent: Unsent = %v for an old key and %v for a new one, want both false", unsent("k"), unsent("before"))
	}
	for i, p := range w.nodes[1:] {
		w.pipe(a, p).stalled = i > 0
	}
	w.flood(a, 5, 300*time.Millisecond) // fills the two stalled windows
	w.mustWrite(a, "s", "after", "v")
	w.advance(10 * time.Millisecond)
	if unsent("other") || unsent("before") || !unsent("after") {
		t.Errorf("two of three links stalled: Unsent = %v for another key, %v for an earlier one, and %v for a later one; want false, false, true", unsent("other"), unsent("before"), unsent("after"))
	}
}

// newLaggingWorld returns two linked nodes. Receipts from b were prompt at first, but from now on
// late determines the delay of its messages.
func newLaggingWorld(t *testing.T, late func() time.Duration) (w *world, a, b *node) {
	w = newLinkedWorld(t, 1, 2, noRounds)
	w.skipChecks = true // for speed
	a, b = w.nodes[0], w.nodes[1]
	w.flood(a, 5, 100*time.Millisecond)
	w.lag = func(from, _ string, _ bool) time.Duration {
		if from == b.name {
			return late()
		}
		return 0
	}
	return w, a, b
}

// A link with late receipts pauses if updates are superseded before they are sent anyway. It
// resumes by itself.
func TestLinkPauses(t *testing.T) {
	t.Parallel()
	w, a, b := newLaggingWorld(t, func() time.Duration { return 50 * time.Millisecond })
	const keys, writes = 25, 2500
	before := b.e.Stats().LiveApplied
	for i := range writes {
		w.mustWrite(a, "s", fmt.Sprint("k", i%keys), strings.Repeat("x", 2000))
		w.advance(400 * time.Microsecond)
	}
	applied := b.e.Stats().LiveApplied - before
	w.advance(400 * time.Millisecond)
	if !w.equal() {
		t.Error("the nodes have not converged after the pause")
	}
	// A receipt takes 50 ms and a pause 350 ms, and each key is in flight at most twice.
	if limit := uint64(2 * keys * 1000 / 400); applied > limit {
		t.Errorf("in a second %d updates came over the link, want at most %d", applied, limit)
	}
}

// If many receipts are late, a link pauses as long after a prompt receipt as after a late one.
// Receipts that were late long ago cause no pause.
func TestLinkPausesEvenly(t *testing.T) {
	t.Parallel()
	late := []time.Duration{60 * time.Millisecond}
	messages := 0
	w, a, b := newLaggingWorld(t, func() time.Duration {
		messages++
		return late[messages%len(late)]
	})
	var added []time.Time
	for i, seen := 0, uint64(0); i < 10_000; i++ {
		if i == 2500 {
			late = []time.Duration{0, 120 * time.Millisecond}
		}
		w.mustWrite(a, "s", fmt.Sprint("k", i%25), strings.Repeat("x", 2000))
		w.advance(400 * time.Microsecond)
		if n := b.e.Stats().LiveApplied; n != seen {
			if added, seen = append(added, w.now), n; i < 2500 {
				added = nil
			}
		}
	}
	if len(added) < 5 {
		t.Fatalf("messages arrived at %v, want at least 5 in three seconds", added)
	}
	for i := 1; i < len(added); i++ {
		if gap := added[i].Sub(added[i-1]); gap < 300*time.Millisecond {
			t.Errorf("a message arrived %v after the previous one, want at least 300ms", gap)
		}
	}
	w.lag = nil
	w.advance(2 * time.Second)
	var drafts []model.Draft
	for i := range 100 {
		drafts = append(drafts, draft(fmt.Sprint("k", i%25), strings.Repeat("x", 2000)))
	}
	for range 2 {
		w.mustWriteDrafts(a, "s", drafts...)
		if w.advance(20 * time.Millisecond); !w.equal() {
			t.Error("the writes were delayed, although no recent receipt was late")
		}
	}
}
