package gossip

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// syncing is the first synchronisation of a node. But for done it is guarded by Node.mu.
type syncing struct {
	done chan struct{} // closed when the node is synced
	over bool          // it is
	met  bool          // there were peers, and the engine waits for what they have
	due  time.Time     // when time alone may end it; zero: it cannot
	lost bool          // the node's files were damaged: only others have its state
}

// Synced waits until the node has received the data that its peers had when it started. Until then,
// reads may miss data that exists on other nodes. Once the node is synced, Synced returns nil
// immediately, and a space that is attached later shows its data right away.
//
// The peers in question are the members that were alive when the node first found others. The node
// is synced when it has everything that each of them had at their first exchange, and is clean (see
// [Status.Clean]). Synced does not wait indefinitely for data that may never arrive:
//
//   - If the node is alone, it is synced immediately when [Config.Join] is empty, and otherwise
//     after five seconds. It keeps waiting, however, if a seed has a different key or cluster name,
//     if a certificate is rejected (see [Status.FailedSeeds]), or if [Config.Refill] has emptied its
//     store.
//   - It stops waiting for a peer that fails or leaves, or that has never responded five seconds
//     after the node found its first peer.
//   - It does not wait for updates that it cannot accept yet because their timestamps are far in
//     the future or they exceed a limit.
//   - It stops waiting for updates that [Config.Verify] rejects at that same time.
//   - It stops waiting to become clean five seconds after all updates have arrived, because its
//     peers may not be clean either.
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

// refusal returns why the node takes no more calls; nil: it does.
func (n *Node) refusal() error {
	defer n.mu.RUnlock(n.mu.RLock())
	if n.leaving {
		return cmp.Or(n.closed, ErrClosed)
	}
	return n.closed
}

// meet begins the first synchronisation with the first peers that are there. The engine knows
// them already, and n.mu is held.
func (n *Node) meet(now time.Time, peers int) {
	if s := &n.syncing; peers > 0 && !s.met && !s.over {
		s.met = true
		n.engine.Await(now)
	}
}

// sync looks whether the first synchronisation is over. n.mu is held.
func (n *Node) sync(now time.Time) {
	s := &n.syncing
	switch {
	case s.over:
		return
	case s.met:
		s.over, s.due = n.engine.Synced(now)
	case now.Before(s.due):
	case s.lost, isForeign(n.transport):
		s.due = now.Add(n.cfg.Interval)
	default:
		s.over = true
	}
	if s.over {
		s.due = time.Time{}
		close(s.done)
	}
}

// isForeign reports whether the cluster that a node looks for is there, but does not take it in:
// one of the two has another key or cluster name.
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
