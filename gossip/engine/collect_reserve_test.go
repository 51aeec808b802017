//go:build long

package engine_test

import (
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A delete that fits without a mark succeeds, although its key is new.
func TestMarkNeverMakesDeleteTooLarge(t *testing.T) {
	t.Parallel()
	s := newScript(t, 0)
	for _, line := range []string{"start a b c messages=small", "network a b c", "run 3s", "network a b", "run 10s"} {
		s.runLine(line)
	}
	a := s.process("a")

	// Keys get longer until even an empty value is too large.
	var marked, unmarked int
	for key := strings.Repeat("k", 100); a.write("set", key+"=") == nil; key += "k" {
		if err := a.write("delete", key); err != nil {
			t.Fatalf("Delete of a key of %d bytes: %v", len(key), err)
		}
		if u := a.find(key); u.Kind == model.Tombstone && len(u.Value) > 0 {
			marked++
		} else {
			unmarked++
		}
	}
	if marked == 0 || unmarked == 0 {
		t.Errorf("%d tombstones are marked and %d are not, want some of each", marked, unmarked)
	}
}

// Collection waits for the members to agree on the seats, but not forever.
func TestCollectionOutlastsChangingSeats(t *testing.T) {
	t.Parallel()
	cfg := collecting
	cfg.RemoveAfter = 8 * time.Second
	w := newWorld(t, 1, 3, cfg)
	w.fill(3, "value")
	w.converge(time.Minute)

	var pinned uint64
	changeSeatsFor := func(d time.Duration) {
		const step = 50 * time.Millisecond
		for range d / step {
			pinned++
			seats := []message.Seat{{Node: "other", Pinned: pinned}}
			inject(t, w, w.nodes[0], &message.Message{Kind: message.Fin, From: w.nodes[1].e.Self(), Seats: seats})
			w.run(step)
		}
	}

	w.fill(3, "")
	changeSeatsFor(cfg.RemoveAfter - time.Second)
	if w.tombstones() == 0 {
		t.Error("all tombstones were collected while the seats differed")
	}
	changeSeatsFor(cfg.RemoveAfter)
	if got := w.tombstones(); got != 0 {
		t.Errorf("%d tombstones remain after RemoveAfter, want 0", got)
	}
}
