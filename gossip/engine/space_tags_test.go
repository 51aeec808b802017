package engine_test

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bookkeeping"
	msg "github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A node hides the tags space from releases up to 0.3, but only while neither side retains tags.
func TestUnusedTagsSpaceIsHiddenFromOldReleases(t *testing.T) {
	t.Parallel()
	const release03, release04 = msg.FormatPrefixes, msg.FormatPrunings

	unused := func(*world) {}
	setTags := func(w *world) { w.mustWrite(w.nodes[0], bookkeeping.Tags, "role", "web") }
	missDelete := func(w *world) {
		n, old := w.nodes[0], w.nodes[2]
		setTags(w)
		w.converge(time.Minute)

		w.isolate(old)
		w.setPeerState(old, engine.PeerRemoved, w.nodes[:2]...)
		w.mustWrite(n, bookkeeping.Tags, "role", "")
		w.until(time.Minute, "the tombstone is collected", func() bool {
			return len(n.e.Retained(n.e.Self())) == 0
		})

		w.connectOnly(n, old)
		w.announce()
	}

	for _, tc := range []struct {
		name     string
		format   engine.Format
		prepare  func(*world)
		wantTags bool
	}{
		{"0.1, unused", msg.FormatBase, unused, false},
		{"0.3, unused", release03, unused, false},
		{"0.4, unused", release04, unused, true},
		{"0.3, in use", release03, setTags, true},
		{"0.3, with a dead tag", release03, missDelete, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 1, 0, collecting)
			w.spaces = []string{bookkeeping.Tags, "s"}
			n := w.add("current")
			w.add("other") // completes a majority for collection

			w.spaces = []string{"s"}
			w.cfg.Formats = int(tc.format) + 1
			w.add("old")
			w.announce()
			tc.prepare(w)

			var got []string
			w.intercept = func(m *engine.Message, d *delivery) bool {
				if m.From == n.e.Self() && d.to == "old" && got == nil {
					for _, h := range m.Hashes {
						got = append(got, h.Space)
					}
				}
				return true
			}
			w.until(time.Minute, "the node sends its state hashes", func() bool { return got != nil })

			want := []string{"s"} // a program's space is listed even if it is empty
			if tc.wantTags {
				want = []string{bookkeeping.Tags, "s"}
			}
			if !slices.Equal(got, want) {
				t.Errorf("the node lists the spaces %q, want %q", got, want)
			}
		})
	}
}
