package engine_test

import (
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Reports alone are not worth a connection to a member without a link. Tombstones are collected
// all the same.
func TestReportsOpenNoConnections(t *testing.T) {
	t.Parallel()
	cfg := collecting
	cfg.MaxDatagram = 512
	cfg.MinInterval = time.Second // hurried rounds would stay on the links
	w := newLinkedWorld(t, 1, 20, cfg)
	w.skipChecks = true // for speed

	var sending *engine.Message
	w.intercept = func(m *engine.Message, _ *delivery) bool {
		sending = m
		return true
	}
	datagrams, streamed := map[engine.Kind]int{}, map[engine.Kind]int{}
	w.lag = func(from, to string, stream bool) time.Duration {
		switch isLinked := w.pipes[[2]string{from, to}] != nil; {
		case isLinked || len(sending.Reports) == 0:
		case stream:
			streamed[sending.Kind]++
		default:
			datagrams[sending.Kind]++
		}
		return 0
	}

	w.mustWrite(w.nodes[0], "s", "k", "")
	w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })
	for _, kind := range []engine.Kind{engine.Ack, engine.Fin} {
		if streamed[kind] > 0 || datagrams[kind] == 0 {
			t.Errorf("%v with reports to unlinked members: %d on streams and %d in datagrams, want only datagrams",
				kind, streamed[kind], datagrams[kind])
		}
	}
}

// An offer shows that the stream channel works, so it takes that channel whatever its reports.
func TestOfferWithReportsStaysOnStream(t *testing.T) {
	t.Parallel()
	cfg := collecting
	cfg.MaxDatagram = 512
	w := newLinkedWorld(t, 1, 20, cfg)
	w.skipChecks = true // for speed
	n := w.nodes[0]
	w.mustWrite(n, "s", "k", "")
	w.advance(5 * time.Second) // until all nodes have reported
	w.mustWrite(n, "s", "large", strings.Repeat("v", 500_000))

	n.e.SetPeer(w.now, "peer", engine.PeerAlive)
	peer := w.start("peer", 1, cfg)
	peer.e.SetPeer(w.now, n.name, engine.PeerAlive)
	request := peer.e.Meet(w.now, n.name).Send[0].Message
	request.Digest = engine.Digest{Full: true, Base: request.Exchange}
	request.SetTakesOffers(true)
	ack := inject(t, w, n, request).Send[0]
	if !ack.Message.IsOffer() || !ack.Stream {
		t.Errorf("the ACK is an offer: %t, and on the stream channel: %t; want both", ack.Message.IsOffer(), ack.Stream)
	}
}
