//go:build long

package engine_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// newIgnoredNode returns a node without links in a large cluster whose other members never answer.
func newIgnoredNode(t *testing.T, cfg engine.Config) (*world, *node) {
	w := newWorld(t, 1, 1, cfg)
	n := w.nodes[0]
	for i := range 100 {
		n.e.SetPeer(w.now, fmt.Sprint("peer", i), engine.PeerAlive)
	}
	return w, n
}

// hurriedPartners keeps n hurrying for the duration d, and returns the recipient of each SYN.
func hurriedPartners(w *world, n *node, d time.Duration) (names []string) {
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(10 * time.Millisecond) {
		n.e.Hurry(w.now)
		for _, env := range n.e.Tick(w.now).Send {
			if env.Message.Kind == message.Syn {
				names = append(names, env.To)
			}
		}
	}
	return names
}

// Late answers do not make hurried rounds turn to more members. But while a link is missing, some
// rounds must leave the links, which may not connect all nodes.
func TestHurriedRoundsWithLateAnswers(t *testing.T) {
	t.Parallel()
	const seconds = 20
	for _, tt := range []struct{ missingLinks, minUnlinked, maxUnlinked int }{
		{0, 0, 0},
		{1, seconds / 2, seconds},
	} {
		w, n := newIgnoredNode(t, engine.Config{})
		linked := slices.Clone(n.e.Neighbours()[tt.missingLinks:])
		for _, name := range linked {
			n.e.SetLink(w.now, name, true)
		}

		partners := hurriedPartners(w, n, seconds*time.Second)
		maxRate := 3
		if tt.missingLinks == 0 {
			maxRate = len(linked)
		}
		if got := len(partners); got < seconds || got > maxRate*seconds {
			t.Errorf("%d missing links: %d exchanges in %d seconds, want 1 to %d per second",
				tt.missingLinks, got, seconds, maxRate)
		}
		unlinked := slices.DeleteFunc(partners, func(name string) bool { return slices.Contains(linked, name) })
		if got := len(unlinked); got < tt.minUnlinked || got > tt.maxUnlinked {
			t.Errorf("%d missing links: %d exchanges with unlinked members, want %d to %d",
				tt.missingLinks, got, tt.minUnlinked, tt.maxUnlinked)
		}
	}
}

// A joining node asks many members for admission only once its links show that they are not slow.
func TestJoiningNodeWithoutLinksAsksFewMembers(t *testing.T) {
	t.Parallel()
	w, n := newIgnoredNode(t, engine.Config{Joining: true, JoinTimeout: time.Minute})
	if got := len(hurriedPartners(w, n, 3*time.Second)); got < 3 || got > 9 {
		t.Errorf("without links, the node asked %d members in 3 seconds, want 3 to 9", got)
	}

	for _, name := range slices.Clone(n.e.Neighbours()) {
		n.e.SetLink(w.now, name, true)
	}
	if got := len(hurriedPartners(w, n, 3*time.Second)); got < 16 {
		t.Errorf("with links, the node asked %d members in 3 seconds, want at least 16", got)
	}
}
