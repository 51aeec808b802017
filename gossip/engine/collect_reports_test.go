package engine_test

import (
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
