//go:build long

package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A peer catches up through other nodes, while the writer stays just ahead of it. The writer's link
// takes over when little is left, and does not repeat updates that the peer has refused.
func TestSlowLinkClosesSmallGap(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	n.e.SetPeer(w.now, "peer", engine.PeerAlive)
	inject(t, w, n, syn(1))

	written := 0
	write := func() {
		written++
		draft := model.Draft{Key: []byte(keyNumbered(written)), Value: make([]byte, 10_000)}
		if _, err := n.e.Write(w.now, "s", []model.Draft{draft}); err != nil {
			t.Fatal(err)
		}
	}
	lastLive := uint64(1)
	report := func(version clock.Version) {
		w.now = w.now.Add(3 * time.Second)
		receipt := newMessage(message.Receipt, lastLive)
		receipt.Digest.Entries = []message.DigestEntry{entry(n.e.Self(), version)}
		inject(t, w, n, receipt)
	}
	wantSent := func(want int, why string) {
		t.Helper()
		got := 0
		for _, env := range n.e.Feed(w.now, []string{"peer"}).Live {
			lastLive = env.Message.Exchange
			for _, b := range env.Message.Batches {
				got += len(b.Updates)
			}
		}
		if got != want {
			t.Fatalf("%s: the link sent %d updates, want %d", why, got, want)
		}
	}

	for range 20 {
		write()
	}
	n.e.SetLink(w.now, "peer", true)
	report(1)
	report(2)
	write()
	report(3)
	wantSent(0, "the gap is large")

	report(20)
	wantSent(1, "the gap is small")

	report(20)
	report(20)
	wantSent(0, "the peer has refused the update")
}

// A link that skips the writer's updates carries no requests for receipts. The writer probes
// instead, but only while it writes and the gap lasts.
func TestSlowLinkProbesDuringGap(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	n.e.SetPeer(w.now, "peer", engine.PeerAlive)
	inject(t, w, n, syn(1))

	written := 0
	write := func() {
		written++
		draft := model.Draft{Key: []byte(keyNumbered(written)), Value: []byte("v")}
		if _, err := n.e.Write(w.now, "s", []model.Draft{draft}); err != nil {
			t.Fatal(err)
		}
	}
	report := func(version int) {
		receipt := newMessage(message.Receipt, 1)
		receipt.Digest.Entries = []message.DigestEntry{entry(n.e.Self(), clock.Version(version))}
		inject(t, w, n, receipt)
	}
	// countProbes lets 20 seconds pass, and calls each ten times per second.
	countProbes := func(each func()) (probes int) {
		for range 200 {
			w.now = w.now.Add(100 * time.Millisecond)
			each()
			n.e.Feed(w.now, []string{"peer"})
			for _, env := range n.e.Tick(w.now).Send {
				if env.Message.Kind == message.Live && env.Message.WantsReceipt() {
					probes++
				}
			}
		}
		return probes
	}

	// The peer misses the first update, and still lacks it when the link counts as slow.
	write()
	n.e.SetLink(w.now, "peer", true)
	report(0)
	w.now = w.now.Add(3 * time.Second)
	report(0)
	if got := countProbes(write); got < 5 || got > 20 {
		t.Errorf("while writing, the node sent %d probes in 20 s, want 5 to 20", got)
	}

	countProbes(func() {})
	if got := countProbes(func() {}); got != 0 {
		t.Errorf("while idle, the node sent %d probes, want none", got)
	}

	report(written)
	if got := countProbes(write); got != 0 {
		t.Errorf("after the gap had closed, the node sent %d probes, want none", got)
	}
}
