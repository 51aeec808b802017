package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// handOver is how long a handoff may go without progress.
const handOver = 5 * time.Second

// Leave shuts the node down gracefully. It stops accepting writes, and hands off its state: it
// waits until members that are not leaving have every update that this node has, from any writer.
// It then announces the departure and closes the node like [Node.Close]. The handoff continues for
// as long as it makes progress, and is abandoned after five seconds without progress. With the
// built-in transport, the announcement takes up to ten seconds if no peer answers.
//
// If the context ends or Close is called, Leave stops waiting. If that cuts the handoff short, the
// error that it returns wraps the context's error. The node is closed in every case.
//
// If writes or deletes that only this node has may be lost, Leave logs their number and returns an
// error that wraps [ErrNotHandedOver]. If all other members have left or are leaving, it returns
// that error only if the node should have had other peers: a member has failed, no seed in
// [Config.Join] ever led to another node, or a seed has a different key or cluster name. A node
// with a working [Config.Dir] never returns it, because its keys are back when it restarts.
func (n *Node) Leave(ctx context.Context) error {
	if !refuseWrites(n) {
		return cmp.Or(n.Err(), ErrClosed)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(n.patience, cancel)
	defer stop()
	_ = n.beginHandoff() // the only error is ErrClosed, which shutdown reports
	handed := n.handOver(ctx, departs) || !n.hasPeers()
	loss := n.loss()
	if err := n.shutdown(ctx); err != nil {
		return errors.Join(loss, err)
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

// beginHandoff tells the other nodes that this one is leaving, and starts to track what they have.
func (n *Node) beginHandoff() error {
	return n.do(func(now time.Time) (engine.Output, error) {
		n.engine.BeginHandoff(now)
		return engine.Output{}, nil
	})
}

// refuseWrites makes the node reject further writes. It returns false if the node was already closed
// or leaving.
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

// loss logs and returns ErrNotHandedOver if closing this node may lose keys that others should have.
func (n *Node) loss() error {
	if n.store != nil && n.store.refusal() == nil {
		return nil
	}
	n.mu.Lock()
	handoff, left := n.engine.Handoff(), n.engine.NotHandedOff()
	n.mu.Unlock()
	status, keys := n.Status(), 0
	switch {
	case handoff.Done || !handoff.AllLeaving && status.Peers > 0:
		for _, s := range status.Spaces {
			keys += left[s.Space]
		}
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

// missesOthers reports whether a node that is alone should not be: a member has failed, a seed has a
// different key or cluster name, or no seed has ever led to another node.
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

// handOver gossips at the maximum rate until isOver returns true, and reports whether it did. It gives
// up after five seconds without progress, when ctx is done, or when there is no peer.
func (n *Node) handOver(ctx context.Context, isOver func(e *engine.Engine, now time.Time) bool) bool {
	stalled := time.NewTimer(handOver)
	defer stalled.Stop()
	var progress uint64
	ticker := time.NewTicker(max(n.cfg.MinInterval/2, time.Millisecond))
	defer ticker.Stop()
	for n.hasPeers() {
		done := false
		// The only error is ErrClosed, and then ctx is done, too.
		_ = n.do(func(now time.Time) (engine.Output, error) {
			done = isOver(n.engine, now)
			if p := n.engine.Handoff().Progress; p != progress {
				progress = p
				stalled.Reset(handOver)
			}
			n.engine.Hurry(now)
			return engine.Output{}, nil
		})
		if done {
			return true
		}
		select {
		case <-ticker.C:
		case <-stalled.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return false
}

// departs retires this incarnation once a peer has all of its writes, and either the handoff is
// complete or all other live members are leaving. It reports whether a peer has learned of the
// retirement.
func departs(e *engine.Engine, now time.Time) bool {
	if h := e.Handoff(); !e.IsDeparting() && (h.Done || h.AllLeaving) && e.Published() >= e.LastVersion() {
		e.Depart(now)
	}
	return e.HasDeparted()
}

func (n *Node) hasPeers() bool {
	for _, m := range n.members() {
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
