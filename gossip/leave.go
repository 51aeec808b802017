package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/handoff"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/verify"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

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
// that error only if the node should have had other peers: a member has failed, its seeds fail
// and have never led to another node, or a seed has a different key or cluster name. A node with a
// working [Config.Dir] never returns it, because its keys are back when it restarts.
func (n *Node) Leave(ctx context.Context) error {
	if !n.refuseWrites() && !n.handingOff.Load() || n.departing.Swap(true) || n.Err() != nil {
		return cmp.Or(n.Err(), ErrClosed)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(n.graceful, cancel)
	defer stop()
	handed := n.beginHandoff().Depart(ctx) || !n.hasPeers()
	loss := n.reportLoss()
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
// node has. Unlike Leave, it never gives up by itself, and the node keeps running. Call Leave afterward.
//
// If the context ends first, as it does if no other member remains, the error wraps [ErrNotHandedOver] and the
// context's error, and HandOff can be called again. It returns [ErrClosed] if the node closes.
func (n *Node) HandOff(ctx context.Context) error {
	n.handingOff.Store(true)
	n.refuseWrites()
	for h := n.beginHandoff(); !h.Complete(ctx); {
		select {
		case <-n.Done():
			return n.Err()
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrNotHandedOver, ctx.Err())
		case <-time.After(n.cfg.Interval):
		}
	}
	return nil
}

// refuseWrites makes the node reject further writes. It returns false if the node was already
// closed or leaving.
func (n *Node) refuseWrites() bool {
	n.core.Mu.Lock()
	defer n.core.Mu.Unlock()
	if n.core.IsClosed() || n.core.IsLeaving() {
		return false
	}
	n.core.SetLeaving()
	n.throttle.Disable(time.Now())
	return true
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
	case missesOthers(n.Members(), status.FailedSeeds):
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
	n.abort()
	return n.shutdown(canceled())
}

// shutdown stops the node, and waits for all of its goroutines. If the node had already stopped, it
// still waits, and then returns Err.
func (n *Node) shutdown(ctx context.Context) error {
	first, err := n.stop(ctx, ErrClosed)
	<-n.stopped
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

// stopAfterFailure stops a node whose transport has stopped by itself.
func (n *Node) stopAfterFailure() {
	cause := transportFailure(n.transport)
	handed, left := n.handOffReplaced(cause)
	if first, _ := n.stop(canceled(), cause); first {
		n.log.Error("node stopped; keys_at_risk counts the keys that only it may have", "error", n.Err(), "keys_handed_off", handed, "keys_at_risk", left)
	}
}

// transportFailure returns the reason why a transport stopped by itself.
func transportFailure(in transport.Transport) error {
	t, ok := in.(interface{ Err() error })
	switch {
	case !ok:
		return fmt.Errorf("%w: its transport was closed", ErrClosed)
	case errors.Is(t.Err(), swim.ErrNameTaken):
		return fmt.Errorf("%w: %w", ErrClosed, ErrNameTaken)
	default:
		return fmt.Errorf("%w: its transport stopped: %w", ErrClosed, t.Err())
	}
}

// handOffReplaced hands off the writes that only this node has, if it failed because a newer
// process took its name. The node can no longer gossip under that name, so a handoff node joins
// under another one for a few seconds. The results are the numbers of keys that were handed off,
// and that only this node may have.
func (n *Node) handOffReplaced(cause error) (handed, left int) {
	updates, left := handoff.Unpublished(n.core)
	t, ok := n.transport.(transport.Renamer)
	if !ok || len(updates) == 0 || n.store.OnDisk() || !errors.Is(cause, ErrNameTaken) || !n.refuseWrites() {
		return 0, left
	}
	ctx, cancel := context.WithTimeout(n.graceful, handoff.Timeout)
	defer cancel()
	var h *handoff.Handoff
	proxy, err := startHandoffNode(ctx, n.cfg, t)
	if err == nil {
		defer func() { _ = proxy.shutdown(n.graceful) }() // it has no writes of its own to lose
		h = proxy.beginHandoff()
		err = proxy.Err()
	}
	if err != nil {
		n.log.Warn("handoff failed: writes that only this node has did not reach the cluster", "error", err)
		return 0, left
	}
	if err := proxy.startup.WaitAdmitted(ctx); err != nil || !proxy.hasPeers() {
		return 0, left
	}
	if left, ok = h.Forward(ctx, n.core); ok {
		return left, 0
	}
	return 0, left
}

// startHandoffNode starts the handoff node for a replaced node with the given configuration.
func startHandoffNode(ctx context.Context, cfg Config, t transport.Renamer) (*Node, error) {
	cfg.Name = strings.ToValidUTF8(cfg.Name[:min(len(cfg.Name), engine.MaxName-len(verify.ReplacedSuffix))], "") + verify.ReplacedSuffix
	cfg.Bind, cfg.Advertise, cfg.Join, cfg.Key, cfg.Keys, cfg.CompressAbove = "", "", nil, nil, nil, 0
	cfg.Discover, cfg.Detector = nil, Detector{}
	cfg.Metadata, cfg.Tags, cfg.Metrics, cfg.Logger, cfg.Flow, cfg.Seed = nil, nil, nil, nil, FlowOff, 0
	var err error
	if cfg.Transport, err = t.Rename(ctx, cfg.Name); err != nil {
		return nil, err
	}
	n, err := Start(ctx, cfg)
	if err != nil {
		return nil, errors.Join(err, cfg.Transport.Close(canceled()))
	}
	return n, nil
}

// canceled returns a context that has already ended.
func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
