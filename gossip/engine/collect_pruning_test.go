//go:build long

package engine_test

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// pruneAnnounce tells nodes that a replica was retired at version final, and then pruned without
// their agreement.
func pruneAnnounce(t *testing.T, w *world, id clock.Replica, final clock.Version, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		m := newMessage(message.Push, 0)
		m.Retired = []message.Retirement{{Node: id.Node, Gone: id.Epoch, Final: final, Vanished: []uint64{id.Epoch}, Proof: 1}}
		if inject(t, w, n, m); !n.e.IsVanished(id) {
			t.Fatalf("%s has not pruned %v", n.name, id)
		}
	}
}

// While a node is away, a key is deleted, the tombstone is collected, and the replica that wrote the
// tombstone is pruned. No version vector shows that the node has missed anything, so the pruning
// itself must make it resync. Otherwise it would be clean and show the deleted value. State hashes
// leave out values with a TTL, so such a value would stay until it expires.
func TestPruningWithoutAgreementRemovesDeletedValue(t *testing.T) {
	t.Parallel()
	for name, ttl := range map[string]time.Duration{"permanent": 0, "expiring": time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 1, 3, forgetting)
			w.skipChecks = true // the oracle does not know the deletes of a pruned replica
			stays, deleter, away := w.nodes[0], w.nodes[1], w.nodes[2]
			w.writeTTL(stays, "k", ttl)
			w.converge(time.Minute)

			w.isolate(away)
			w.markFailed(away)
			former := deleter.e.Self()
			w.mustWrite(deleter, "s", "k", "")
			w.until(time.Minute, "the delete has arrived", func() bool { return stays.valueOf("k") == "" })
			deleter = w.restart(deleter, former.Epoch+1)
			w.setPeerState(stays, engine.PeerAlive, deleter)
			w.setPeerState(away, engine.PeerFailed, deleter)
			w.until(2*time.Minute, "the deleter's first incarnation is pruned", func() bool {
				return stays.e.IsVanished(former) && deleter.e.IsVanished(former)
			})

			w.cut = nil
			w.announce()
			w.until(time.Minute, "the node has learned of the pruning and is clean", func() bool {
				return away.e.IsVanished(former) && away.e.Clean()
			})
			if got := away.valueOf("k"); got != "" {
				t.Errorf("the node is clean and has k = %q, want the key deleted", got)
			}
			w.advance(10 * time.Second)
			w.wantEverywhere("k", "")
		})
	}
}

// A peer that has not heard of a pruning has a late update of the pruned replica, which has
// overwritten a live value there. The peer's ACK names the replica. Its next PUSH does not, but has a
// hole in place of the value, because the PULL has overtaken the news of the pruning. The node must
// refuse that hole. Otherwise it would count the value as dead, and the writer would drop it too.
func TestHoleLaterInExchangeThatNamedPrunedReplica(t *testing.T) {
	t.Parallel()
	for name, peerStartsExchange := range map[string]bool{"one exchange": false, "two exchanges": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 1, 2, collecting)
			w.skipChecks = true // the test looks for the lost write itself
			n, author := w.nodes[0], w.nodes[1]
			pruneAnnounce(t, w, writer, 1, n, author)
			w.converge(time.Minute)
			w.isolate(n)
			w.mustWrite(author, "s", "k", "value")
			digest := []message.DigestEntry{entry(author.e.Self(), 1), entry(writer, 2)}

			exchange := n.e.StartExchange(w.now, "peer").Send[0].Message.Exchange
			ack := newMessage(message.Ack, exchange)
			ack.Digest = message.Digest{Full: true, Base: 1, Entries: digest}
			out := inject(t, w, n, ack)
			if !slices.ContainsFunc(out.Send, func(env engine.Envelope) bool { return env.Message.Kind == message.Pull }) {
				t.Fatalf("the node answered the ACK with %+v, want a PULL", out.Send)
			}
			if peerStartsExchange {
				inject(t, w, n, syn(exchange+1, digest...))
			}
			push := newMessage(message.Push, exchange, message.Batch{Replica: author.e.Self(), Through: 1})
			push.Digest.Base = ack.Digest.Base
			inject(t, w, n, push)

			w.cut = nil
			w.advance(10 * time.Second)
			w.wantEverywhere("k", "value")
		})
	}
}

// pruneOther is the replica whose version 1 is the hole in [pruneAwait].
var pruneOther = clock.Replica{Node: "other", Epoch: 1}

// pruneAwait gives n an open hole from a peer that is waiting for version 2 of writer and has none
// of that replica's updates. Node n then waits for that version too.
func pruneAwait(t *testing.T, w *world, n *node) {
	t.Helper()
	m := syn(1, entry(pruneOther, 2))
	m.Exceptions = []clock.Entry{{Replica: writer, Version: 2}}
	inject(t, w, n, m)
	inject(t, w, n, fin(1, batch(pruneOther, updateOf(pruneOther, 2, "other"))))
	if got := n.e.Vector().Version(pruneOther); got != 2 {
		t.Fatalf("the node has version %d of %v, want it to accept the hole and have version 2", got, pruneOther)
	}
}

// A node is waiting for an update of a replica when that replica is pruned. The update will never
// arrive, so the node must stop waiting for it. Otherwise it would stay dirty.
func TestPruningEndsWaitForReplica(t *testing.T) {
	t.Parallel()
	for name, retained := range map[string][]*model.Update{"nothing retained": nil, "one update retained": {update(1, "k")}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 1, 2, collecting)
			w.skipChecks = true // the oracle does not know the injected updates
			n := w.nodes[0]
			shadowPush(t, w, n, retained...)
			pruneAwait(t, w, n)
			if got := n.e.Horizon().Version(writer); got != 2 {
				t.Fatalf("horizon of %v = %d before the pruning, want 2", writer, got)
			}

			pruneAnnounce(t, w, writer, 2, w.nodes...)
			if got := n.e.Horizon().Version(writer); got >= 2 {
				t.Errorf("horizon of %v = %d after the pruning, want the node not to wait for version 2", writer, got)
			}
			w.converge(time.Minute)
		})
	}
}

// A node keeps the updates of a pruned replica until its next resync. If it is waiting for more updates
// of that replica by then, the wait must end when the node forgets the replica. Otherwise a resync with a
// clean peer would leave the node dirty, for as long as any member is unreachable.
func TestForgettingPrunedReplicaEndsWait(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, collecting)
	w.skipChecks = true // the oracle does not know the injected updates
	peer := w.nodes[0]
	shadowPush(t, w, peer, updateOf(pruneOther, 1, "other"), updateOf(pruneOther, 2, "other"))
	pruneAnnounce(t, w, writer, 2, w.nodes...)
	w.converge(time.Minute)
	n := w.add("newcomer")
	w.announce()
	w.connectOnly(n, peer)

	shadowPush(t, w, n, update(1, "k"))
	pruneAnnounce(t, w, writer, 2, n)
	n.e.RaiseHorizon(w.now, clock.Dot{Replica: writer, Version: 2})
	w.until(time.Minute, "the node is clean", n.e.Clean)
}

// Two nodes retain an update of a replica when it is pruned, and each has overwritten a value that the
// other has not seen. Their digests must leave out the replica at once, because a node refuses holes
// from a peer that names a pruned replica. Otherwise neither node would get the other's write, and
// both would stay dirty forever.
func TestPrunedReplicaLeavesDigestWhileRetained(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, collecting)
	w.skipChecks = true // the oracle does not know the injected updates
	shadowPush(t, w, w.nodes[0], update(1, "k"))
	w.converge(time.Minute)
	w.advance(5 * time.Second) // until both nodes have sent digests that name the replica

	w.isolate(w.nodes[0])
	for _, n := range w.nodes {
		w.mustWrite(n, "s", n.name, "overwritten")
		w.mustWrite(n, "s", n.name, "value")
	}
	pruneAnnounce(t, w, writer, 1, w.nodes...)
	w.cut = nil
	w.advance(30 * time.Second)
	for _, n := range w.nodes {
		w.wantEverywhere(n.name, "value")
	}
}

// A new node has an open hole that a late update of a pruned replica explains. It has no update of that
// replica, so only its exceptions name it. A node that has pruned the replica must refuse the hole.
// Otherwise it would count a live write as dead, and the writer would drop it too.
func TestHoleWithExceptionForPrunedReplica(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, collecting)
	w.skipChecks = true // the test looks for the lost write itself
	n, author := w.nodes[0], w.nodes[1]
	pruneAnnounce(t, w, writer, 1, n, author)
	w.converge(time.Minute)
	w.isolate(author)
	w.mustWrite(author, "s", "k", "value")
	newcomer := w.add("newcomer")
	w.announce()
	inject(t, w, newcomer, syn(1, entry(author.e.Self(), 1), entry(writer, 2))) // from a peer with the late update
	inject(t, w, newcomer, fin(1, message.Batch{Replica: author.e.Self(), Through: 1}))

	w.connectOnly(n, newcomer)
	w.send(n, n.e.StartExchange(w.now, newcomer.name))
	w.drain()
	w.cut = nil
	w.advance(time.Minute)
	w.wantEverywhere("k", "value")
}
