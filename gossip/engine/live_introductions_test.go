//go:build long

package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bookkeeping"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// attachTags gives every node the space for tags.
func (w *world) attachTags() {
	w.spaces = append(w.spaces, bookkeeping.Tags)
	for _, n := range w.nodes {
		n.models[bookkeeping.Tags] = newRegister()
		if err := n.e.Attach(bookkeeping.Tags, n.models[bookkeeping.Tags]); err != nil {
			w.t.Fatal(err)
		}
	}
}

// newTaggedWorld returns a large cluster in which only links spread updates.
func newTaggedWorld(t *testing.T) *world {
	w := newWorld(t, 1, 40, noRounds)
	w.skipChecks = true // for speed
	w.attachTags()
	w.connect()
	w.advance(time.Minute)
	return w
}

func TestIntroductionTakesThreeLinks(t *testing.T) {
	t.Parallel()
	w := newTaggedWorld(t)
	writer := w.nodes[0]
	w.mustWrite(writer, bookkeeping.Tags, "k", "v")
	w.advance(time.Second)

	for _, n := range w.nodes[1:] {
		wantSameVector(t, writer, n)
		if got := n.e.Stats().LiveSent; got > 3 {
			t.Errorf("%s sent the introduction in %d messages, want at most 3", n.name, got)
		}
	}
	if got, limit := w.liveRedundant(), uint64(2*len(w.nodes)); got > limit {
		t.Errorf("got %d duplicates, want at most %d", got, limit)
	}
}

// Each node in turn receives nothing, although its links stay up.
func TestIntroductionPassesStuckNode(t *testing.T) {
	t.Parallel()
	w := newTaggedWorld(t)
	for i, writer := range w.nodes {
		stuck := w.nodes[(i+1)%len(w.nodes)]
		w.intercept = func(_ *message.Message, d *delivery) bool { return d.to != stuck.name }
		w.mustWrite(writer, bookkeeping.Tags, writer.name, "v")
		w.advance(time.Second)

		for _, n := range w.nodes {
			if n != stuck && n.e.Vector().Version(writer.cfg.Self) != 1 {
				t.Errorf("while %s is stuck, %s lacks the introduction of %s", stuck.name, n.name, writer.name)
			}
		}
	}
}

// The next write takes all links, on some of which the introduction has yet to arrive.
func TestWriteRightAfterIntroductionFindsNoGap(t *testing.T) {
	t.Parallel()
	w := newTaggedWorld(t)
	w.lag = func(string, string, bool) time.Duration { return 10 * time.Millisecond }
	writer := w.nodes[0]
	w.mustWrite(writer, bookkeeping.Tags, "k", "v")
	w.advance(time.Millisecond)
	w.mustWrite(writer, "s", "k", "v")
	w.advance(time.Second)

	for _, n := range w.nodes[1:] {
		wantSameVector(t, writer, n)
		if got := n.e.Stats().LiveGaps; got > 0 {
			t.Errorf("%s found %d gaps, want none", n.name, got)
		}
	}
}
