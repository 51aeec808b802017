package gossip

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// seedPoll is how often a node that waits for its seeds checks whether they have answered.
const seedPoll = 100 * time.Millisecond

// syncing is the state of a node's initial sync. Except for done, it is guarded by Node.mu.
type syncing struct {
	done  chan struct{} // closed when the node is synced
	over  bool          // done is closed
	met   bool          // the node has found peers, and the engine waits for their state
	alone time.Time     // when the node stops waiting for its seeds
	due   time.Time     // when a timeout may end the sync, or zero if none can
	lost  bool          // the node's files were damaged, so only other nodes have its state
}

// Synced waits until the node has caught up: it has received the data that the cluster had when the
// node started. Until then, reads may miss data that exists on other nodes. Once the node is
// synced, Synced returns nil immediately, and a space that is attached later shows its data right
// away. [Status.Synced], [Node.Backup], dumps, and a watch's StateEnd marker follow the same rule.
//
// Normally a node is synced when it has everything that a synced member had, and everything that
// the other live members had when they first answered. If no member is synced, as when a whole
// cluster starts, it needs an answer from every member and seed, and everything that they had.
//
// A node keeps waiting if its members do not answer, or if it loses the only peer that has the
// data. The wait ends when that peer returns, when another synced member answers, or when you call
// [Node.Retire] for the lost peer on this node.
//
// A node that cannot reach its seeds, or the members stored in [Config.Dir], serves alone after
// [Config.JoinTimeout]. One that has neither does so immediately. It keeps waiting, however, if a
// seed has a different key or cluster name, if a certificate is rejected (see
// [Status.FailedSeeds]), or if [Config.Refill] has emptied its store. See gossip/docs/membership.md
// for the updates that Synced does not wait for.
//
// Synced returns the context's error if the context ends first, and [ErrClosed] if the node is
// closed or leaving.
func (n *Node) Synced(ctx context.Context) error {
	if err := n.refusal(); err != nil {
		return err
	}
	select {
	case <-n.syncing.done:
		return nil
	default:
	}
	select {
	case <-n.syncing.done:
		return n.refusal()
	case <-n.done:
		return n.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// refusal returns an error if the node is closed or leaving, and nil otherwise.
func (n *Node) refusal() error {
	defer n.mu.RUnlock(n.mu.RLock())
	if n.leaving {
		return cmp.Or(n.closed, ErrClosed)
	}
	return n.closed
}

// meet begins the initial sync when the node finds its first peers. The engine must already know
// them, and n.mu is held.
func (n *Node) meet(now time.Time, peers int) {
	if s := &n.syncing; peers > 0 && !s.met && !s.over {
		s.met = true
		n.engine.Await(now)
	}
}

// sync ends the initial sync if it is complete. n.mu is held.
func (n *Node) sync(now time.Time) {
	s := &n.syncing
	if s.over {
		return
	}
	if s.over, s.due = n.isSynced(now); s.over {
		n.engine.SetStarting(false)
		n.waits.look(now, n.engine, nil)
		if t, ok := n.transport.(transport.ReadyMarker); ok {
			t.MarkReady()
		}
		close(s.done)
	}
}

// isSynced reports whether the initial sync is complete, and otherwise when to check again.
func (n *Node) isSynced(now time.Time) (ok bool, due time.Time) {
	s := &n.syncing
	if ok, due = n.engine.Synced(now); !ok {
		return false, due
	}
	// If no member is synced, a seed or a stored member that has not answered may hold the state.
	switch answered, synced := n.engine.SyncSources(); {
	case synced:
	case answered && now.Before(s.alone) && (missesSeeds(n.transport) || n.engine.MissesMembers(now)):
		return false, now.Add(min(seedPoll, s.alone.Sub(now)))
	case answered:
	case now.Before(s.alone):
		return false, s.alone
	case !s.met && n.hasPeers(): // the engine has not been told about the peers yet
		return false, now.Add(seedPoll)
	case s.lost, isForeign(n.transport):
		return false, now.Add(n.cfg.Interval)
	}
	return true, time.Time{}
}

// missesSeeds reports whether a transport has seeds that have not answered.
func missesSeeds(in transport.Transport) bool {
	t, ok := in.(interface{ MissesSeeds() bool })
	return ok && t.MissesSeeds()
}

// isForeign reports whether a seed is reachable but rejects the node, for example because it has a
// different key or cluster name.
func isForeign(in transport.Transport) bool {
	t, ok := in.(transport.Seeker)
	return ok && slices.ContainsFunc(t.FailedSeeds(), func(f transport.SeedFailure) bool { return f.Foreign })
}

// next returns when the timer loop must wake up. n.mu is held.
func (n *Node) next() time.Time {
	next := n.engine.Next()
	if due := n.syncing.due; !due.IsZero() && due.Before(next) {
		return due
	}
	return next
}
