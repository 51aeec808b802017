//go:build long

package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A node retracts the writes that it made while its clock was far ahead, and reissues them under a
// new replica ID. At MaxReplicas it cannot add that replica, so it must keep the writes, which
// peers accept after a delay. If it retracted them anyway, no peer would ever get them.
func TestFutureWritesSurviveAtReplicaLimit(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{MaxReplicas: 2})
	full := w.nodes[0]
	u := update(1, "other")
	w.recordUpdate(u)
	inject(t, w, full, newMessage(message.Push, 1, batch(writer, u)))

	full.skew = time.Hour
	w.run(time.Minute) // the node is alone, so it comes to trust its clock
	w.mustWrite(full, "s", "k", "value")
	full.skew = 0

	w.cfg = engine.Config{}
	peer := w.add("peer1")
	w.add("peer2")
	w.announce()
	w.until(time.Minute, "a peer has the write", func() bool { return peer.valueOf("k") == "value" })
	w.converge(time.Minute)
	w.wantEverywhere("k", "value")
}

// A node at its limit of replicas can survey a dirty peer that waits for a replica for which the node
// has no room. Otherwise two such nodes would stay dirty forever.
func TestSurveyAtReplicaLimit(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{MaxReplicas: 3})
	w.cfg.MaxReplicas = 0
	n, peer := w.nodes[0], w.add("peer2")
	w.announce()
	w.fill(2, "v")
	w.converge(time.Minute)
	first, second := update(1, "i"), update(2, "j")
	w.recordUpdate(first)
	w.recordUpdate(second)
	inject(t, w, n, newMessage(message.Push, 1, batch(writer, first, second)))
	makeDirty(t, w, peer, writer, second)
	peer.e.SetPeer(w.now, "silent", engine.PeerAlive) // so that the peer cannot finish its own survey
	n.e.RequireResync()
	w.until(time.Minute, "both nodes are clean", func() bool { return n.e.Clean() && peer.e.Clean() })
}
