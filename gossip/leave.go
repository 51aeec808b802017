package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/handoff"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/parts"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Leave shuts the node down gracefully. It stops accepting writes, and hands off its state: it
// waits until members that are not leaving have every update that this node has, from any writer.
// It then announces the departure and closes the node like [Node.Close]. The handoff continues for
// as long as it makes progress, and is abandoned after five seconds without progress. With the
// built-in transport, the announcement takes up to ten seconds if no peer answers.
//
// Leave also hands off and closes the node's groups and its open blob store. It keeps their files, and copies
// only the data that no other live member has. Only the context limits the copying of blobs.
// To discard a node's disks, use [Node.Decommission].
//
// If the context ends or Close is called, Leave stops waiting. If that cuts the handoff short, the
// error that it returns wraps the context's error. The node is closed in every case.
//
// Leave returns an error that wraps [ErrNotHandedOver] if writes or deletes that are only in this node's
// memory may be lost, or if no other live store has one of its pinned blobs. Keys in a working [Config.Dir]
// or stored group never cause that error, because they are back after a restart. If all other members have
// left or are leaving, the cluster ends. Leave then returns the error only if the node should have had
// other peers: a member is missing, its seeds fail and have never led to another node, or a seed has a
// different key or cluster name.
func (n *Node) Leave(ctx context.Context) error {
	if n.departing.Swap(true) || n.Err() != nil {
		return cmp.Or(n.Err(), ErrClosed)
	}
	n.suspend()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(n.graceful, cancel)
	defer stop()
	h := n.beginHandoff()
	hasParts, leftOfParts := n.parts.Leave(ctx, func(ctx context.Context) { h.Complete(ctx) })
	if hasParts && ctx.Err() == nil {
		h = n.beginHandoff() // the parts have written, and the receivers may have left meanwhile
	}
	handed := h.Depart(ctx) || !n.hasPeers()
	loss := parts.Join(n.reportLoss(), n.reportLossOfParts(leftOfParts))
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

// HandOff is the first half of [Node.Leave], for a program that must not lose the node's data. It stops
// accepting writes permanently, and waits until members that are not leaving have every update that this
// node has. It also waits for in-memory groups and for the last live copies of blobs. Unlike Leave, it never
// gives up by itself, and the node keeps running. Call Leave afterward.
//
// If the context ends first, as it does if no other member remains, the error wraps [ErrNotHandedOver] and the
// context's error, and HandOff can be called again. It returns [ErrClosed] if the node closes.
func (n *Node) HandOff(ctx context.Context) error {
	n.suspend()
	for h := n.beginHandoff(); ; {
		_, left := n.parts.HandOff(ctx, false)
		if h.Complete(ctx) && left == nil {
			return nil
		}
		select {
		case <-n.Done():
			return n.Err()
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrNotHandedOver, parts.Join(left, ctx.Err()))
		case <-time.After(n.cfg.Interval):
		}
	}
}

// suspend makes the node reject writes. Once every suspension has been ended by its resume, the node
// cancels its handoff, and accepts writes again.
func (n *Node) suspend() (resume func()) {
	add := func(delta int) {
		n.core.Mu.Lock()
		defer n.core.Mu.Unlock()
		n.suspensions += delta
		n.core.SetLeaving(n.suspensions > 0)
		n.throttle.SetDisabled(time.Now(), n.suspensions > 0)
		if n.suspensions == 0 && !n.core.IsClosed() {
			n.core.Engine.Rejoin()
			n.maintenance.Wake()
		}
	}
	add(+1)
	return func() { add(-1) }
}

func (n *Node) beginHandoff() *handoff.Handoff {
	return handoff.Begin(n.core, n.hasPeers, n.cfg.MinInterval)
}

// reportLoss logs and returns ErrNotHandedOver if closing this node may lose keys that others
// should have.
func (n *Node) reportLoss() error {
	if n.store.OnDisk() && n.store.Err() == nil {
		return nil
	}
	n.core.Mu.Lock()
	progress, left := n.core.Engine.Handoff(), n.core.Engine.NotHandedOff()
	n.core.Mu.Unlock()
	status, keys := n.Status(), 0
	switch {
	case progress.Done || !progress.AllLeaving && status.Peers > 0:
		for _, s := range status.Spaces {
			keys += left[s.Space]
		}
	case n.missesOthers():
		for _, s := range status.Spaces {
			keys += s.Keys()
		}
	default:
		return nil
	}
	if keys == 0 && progress.Done {
		return nil
	}
	if keys == 0 {
		n.log.Error("left the cluster without a handoff: keys that this node knew to be deleted may return")
		return fmt.Errorf("%w: deleted keys may return", ErrNotHandedOver)
	}
	n.log.Error("left the cluster without a handoff: keys that only this node had may be lost", "keys", keys)
	return fmt.Errorf("%w: %d keys", ErrNotHandedOver, keys)
}

// reportLossOfParts logs and returns ErrNotHandedOver if the node's parts have failed to hand off
// something, unless the cluster is ending.
func (n *Node) reportLossOfParts(left error) error {
	if left == nil {
		return nil
	}
	n.core.Mu.Lock()
	allLeaving := n.core.Engine.Handoff().AllLeaving
	n.core.Mu.Unlock()
	if (allLeaving || !n.hasPeers()) && !n.missesOthers() && n.Err() == nil {
		return nil
	}
	n.log.Error("left the cluster without a handoff of some groups or blobs", "error", left)
	return fmt.Errorf("%w: %w", ErrNotHandedOver, left)
}

// missesOthers reports whether a node that is alone should not be: a member has failed, a stored member has
// not been found, a seed has a different key or cluster name, or no seed has ever led to another node.
func (n *Node) missesOthers() bool {
	n.core.Mu.Lock()
	missing := n.core.Engine.MissesMembers(time.Now())
	n.core.Mu.Unlock()
	met := false
	for _, m := range n.members() {
		if m.State == transport.Failed {
			return true
		}
		met = met || m.State == transport.Left
	}
	return missing || slices.ContainsFunc(n.Status().FailedSeeds, func(f transport.SeedFailure) bool { return f.Foreign || !met })
}

// Close stops the node immediately, without a handoff, so the other members see it as failed. Use
// [Node.Leave] for a graceful shutdown. Close also closes the node's groups and its blob store.
//
// Close waits for writes in progress, including functions passed to Update, and for all of the
// node's goroutines. It must therefore not be called from a function that the node or one of its
// groups calls. The exception is the handler of [Config.Logger], for which Close waits at most one second.
//
// Blocked writes return [ErrClosed]. Watches and [Node.MemberEvents] iterations end after the last
// change, and Close does not wait for them. Attached models can still be read.
//
// After Close returns, the node does not log, call any function in its Config, or send on its
// transport. Its memory can be reclaimed once the node and its models are unreachable.
//
// Close returns an error that wraps [ErrNotDurable] if some changes could not be written to
// [Config.Dir] or to a stored group. If the node was already closed, Close returns the same error as [Node.Err].
func (n *Node) Close() error {
	n.abort()
	return n.shutdown(canceled())
}

// shutdown stops the node, and waits for all of its goroutines. If the node had already stopped, it
// still waits, and then returns Err.
func (n *Node) shutdown(ctx context.Context) error {
	first, err := n.stop(ctx, ErrClosed)
	<-n.stopped
	err = errors.Join(err, n.parts.Close())
	n.loops.Wait()
	n.queries.Wait()
	n.core.Flush() // a writer may still be sending
	unsaved := n.store.Close()
	if unsaved == nil {
		n.core.Mu.Lock()
		leave := n.lineage.Close(n.core.Engine)
		n.core.Mu.Unlock()
		leave()
	}
	n.logs.Close()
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

// stop makes all further calls fail with cause, and closes the transport, which announces the
// departure unless ctx has ended. Only the first call has an effect.
func (n *Node) stop(ctx context.Context, cause error) (first bool, err error) {
	if !n.core.Close(cause) {
		return false, nil
	}
	n.calls.Close()
	err = n.transport.Close(ctx)
	n.metrics.Unregister()
	close(n.stopped)
	return true, err
}

// canceled returns a context that has already ended.
func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
