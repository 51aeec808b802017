package gossip

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// handOver is how long Leave tries to bring the newest updates to a peer when
// its context allows more.
const handOver = 5 * time.Second

// Leave shuts the node down gracefully. It stops accepting writes, spends up to five seconds
// handing off this node's updates to a peer, announces the departure, and then closes the node like
// [Node.Close]. With the built-in transport, the announcement takes up to ten seconds if no peer
// answers.
//
// If the context ends or Close is called, Leave stops waiting. If that cuts the handoff short, the
// error that it returns wraps the context's error. The node is closed in every case.
//
// If keys that only this node has may be lost, Leave logs their number and returns an error that
// wraps [ErrNotHandedOver]. A node with no live peers returns that error only if it should have had
// peers: a member has failed, no seed in [Config.Join] ever led to another node, or a seed has a
// different key or cluster name. The last node of a cluster whose other members have left does not
// return it. Neither does a node with a working [Config.Dir], because its keys are back when it
// restarts.
func (n *Node) Leave(ctx context.Context) error {
	if !refuseWrites(n) {
		return cmp.Or(n.Err(), ErrClosed)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(n.patience, cancel)
	defer stop()
	handed := n.handOver(ctx, departs) || !n.hasPeers()
	loss := n.loss()
	if err := n.shutdown(ctx); err != nil {
		return err
	}
	switch err := ctx.Err(); {
	case err == nil || handed:
		return loss
	case loss != nil:
		return fmt.Errorf("%w: %w", loss, err)
	default:
		return fmt.Errorf("gossip: leave: %w", err)
	}
}

// refuseWrites lets a node take no more writes. It reports whether the node was open until now.
func refuseWrites(n *Node) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed != nil || n.leaving {
		return false
	}
	n.leaving = true
	n.throttle.leave(time.Now())
	return true
}

// loss returns ErrNotHandedOver, and logs it, if keys go with this node that others should have.
func (n *Node) loss() error {
	if n.store != nil && n.store.refusal() == nil {
		return nil
	}
	status, keys := n.Status(), 0
	switch {
	case status.Peers > 0:
		reader := n.mu.RLock()
		keys = n.engine.Unpublished()
		n.mu.RUnlock(reader)
	case missesOthers(n.Members(), status.FailedSeeds):
		for _, s := range status.Spaces {
			keys += s.Keys()
		}
	}
	if keys == 0 {
		return nil
	}
	n.log.Error("left the cluster without a handoff: keys that only this node had may be lost", "keys", keys)
	return fmt.Errorf("%w: %d keys", ErrNotHandedOver, keys)
}

// missesOthers reports whether a node that is alone should not be: a member has failed, a seed has
// another key or cluster, or no seed has ever led to anybody.
func missesOthers(members []Member, failed []transport.SeedFailure) bool {
	met := false
	for _, m := range members {
		if m.State == transport.Failed {
			return true
		}
		met = met || m.State == transport.Left
	}
	return slices.ContainsFunc(failed, func(f transport.SeedFailure) bool { return f.Foreign || !met })
}

// Close stops the node immediately, without a handoff, so the other members see it as failed. Use
// [Node.Leave] for a graceful shutdown.
//
// Close waits for writes in progress, including functions passed to Update, and for all of the
// node's goroutines. It must therefore not be called from a function that the node calls. The
// exception is the handler of [Config.Logger], for which Close waits at most one second.
//
// Blocked writes return [ErrClosed]. Watches and [Node.MemberEvents] iterations end after the last
// change, and Close does not wait for them. Attached models can still be read.
//
// After Close returns, the node does not log, call any function in its Config, or send on its
// transport. Its memory can be reclaimed once the node and its models are unreachable.
//
// Close returns an error that wraps [ErrNotDurable] if some changes could not be written to
// [Config.Dir]. If the node was already closed, Close returns the same error as [Node.Err].
func (n *Node) Close() error {
	n.hurry()
	return n.shutdown(canceled())
}

// handOver gossips as fast as it may until something is over, and reports whether it is. It gives
// up after five seconds, when ctx is done, or when there is no peer.
func (n *Node) handOver(ctx context.Context, isOver func(e *engine.Engine, now time.Time) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, handOver)
	defer cancel()
	ticker := time.NewTicker(max(n.cfg.MinInterval/2, time.Millisecond))
	defer ticker.Stop()
	for n.hasPeers() {
		done := false
		// The only error is ErrClosed, and then ctx is done, too.
		_ = n.do(func(now time.Time) (engine.Output, error) {
			done = isOver(n.engine, now)
			n.engine.Hurry(now)
			return engine.Output{}, nil
		})
		if done {
			return true
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return false
		}
	}
	return false
}

// departs reports whether a peer has all that was written here, and knows that there will be no
// more. It says so when the first is true.
func departs(e *engine.Engine, now time.Time) bool {
	if e.HasDeparted() {
		return true
	}
	if !e.IsDeparting() && e.Published() >= e.LastVersion() {
		e.Depart(now)
	}
	return false
}

func (n *Node) hasPeers() bool {
	for _, m := range n.Members() {
		if !m.Self && (m.State == transport.Alive || m.State == transport.Suspect) {
			return true
		}
	}
	return false
}

// shutdown stops the node and waits for all goroutines. Of several callers one
// does it; all others get an error that wraps ErrClosed when it is done.
func (n *Node) shutdown(ctx context.Context) error {
	first, err := n.stop(ctx, ErrClosed)
	<-n.stopped
	n.loops.Wait()
	n.settle() // who writes may still be sending
	unsaved := n.store.close()
	n.lines.Close()
	switch {
	case !first:
		return n.Err()
	case err != nil:
		return fmt.Errorf("gossip: close: %w", err)
	case unsaved != nil:
		return fmt.Errorf("gossip: close: %w: %w", ErrNotDurable, unsaved)
	}
	return nil
}

// stop refuses all further calls with cause and closes the transport, saying
// goodbye while ctx is not done, unless somebody else was first.
func (n *Node) stop(ctx context.Context, cause error) (first bool, err error) {
	n.mu.Lock()
	if first = n.closed == nil; first {
		n.closed = cause
	}
	n.mu.Unlock()
	if !first {
		return false, nil
	}
	close(n.done)
	err = n.transport.Close(ctx)
	n.metrics.unregister()
	close(n.stopped)
	return true, err
}
