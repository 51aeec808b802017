package gossip

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/metadata"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// drainGrace is how long Drain waits for its earlier writes to reach a member that already knows of the drain.
const drainGrace = 2 * time.Second

// Drain marks this node as draining, and waits until every live member knows. From then on, their
// [Node.ReadyOwners] skips this node. The node keeps replicating, accepting writes, and serving calls,
// so that it can finish the requests that are in flight. For a shutdown without failed requests,
// call Drain, then stop your servers gracefully, and then call [Node.Leave].
//
// Draining lasts until the node restarts. To take a node out of service for a while, use [Node.SetReady].
//
// Drain gives the members two seconds to receive this node's earlier writes, and does not wait longer for one that
// is behind. Call [Node.Confirm] or Leave to be sure of them. Drain does not depend on later writes, flow control,
// or any node's disk.
// It does not wait for members that have failed, but it waits for a crashed member until that member
// is declared failed. If the wait ends early, the error is a [*ConfirmError], and the node is still
// draining. Drain also returns the errors of [Node.SetTags]. It is safe to call Drain again.
func (n *Node) Drain(ctx context.Context) error {
	if err := n.editProfile(ctx, func(p *metadata.Profile) { p.Draining = true }); err != nil {
		return err
	}
	return n.awaitDrained(ctx)
}

// awaitDrained waits until all live members know that this node is draining.
//
// A confirmation proves that, usually within a round trip, and works with every release. But it also waits
// for failed members, for disks, and for other writes. So awaitDrained interrupts it from time to time, and
// notifies the live members that have not confirmed.
func (n *Node) awaitDrained(ctx context.Context) error {
	var askers sync.WaitGroup
	defer askers.Wait()
	asking, stop := context.WithCancel(ctx)
	defer stop()
	knows := map[transport.Member]*atomic.Bool{} // by name and incarnation
	isSettled := func(m transport.Member) bool {
		if m.Name == "" || !m.Live() {
			return true
		}
		process := transport.Member{Name: m.Name, Incarnation: m.Incarnation}
		if knows[process] == nil {
			result := new(atomic.Bool)
			knows[process] = result
			askers.Go(func() { result.Store(n.awaitDrainedAt(asking, m.Name)) })
		}
		return knows[process].Load()
	}
	for wait := n.cfg.MinInterval; ; wait = min(2*wait, n.cfg.Interval) {
		n.flushMembers()
		attempt, cancel := context.WithTimeout(ctx, wait)
		err := n.Confirm(attempt, All)
		cancel()
		short, ok := errors.AsType[*ConfirmError](err)
		if !ok || n.Err() != nil {
			return err
		}
		members := map[string]transport.Member{}
		for _, m := range n.members() { // empty if the node has just been closed
			members[m.Name] = m
		}
		lacking := len(short.Lacking) // if it is 0, Confirm waits for another reason, such as the seeds
		short.Lacking = slices.DeleteFunc(short.Lacking, func(name string) bool { return isSettled(members[name]) })
		switch {
		case lacking > 0 && len(short.Lacking) == 0 && len(members) > 0 && !n.hasPendingMembers():
			return nil
		case ctx.Err() != nil:
			short.Err, short.Failed = ctx.Err(), nil // Drain does not wait for failed members
			return short
		}
	}
}

// awaitDrainedAt notifies a peer until it shows this node as draining. It returns false if ctx ends first, or
// if the peer's release does not support the request.
func (n *Node) awaitDrainedAt(ctx context.Context, peer string) bool {
	began := time.Now()
	process := n.ownMember().Incarnation
	for wait := n.cfg.MinInterval; ; wait = min(2*wait, n.cfg.Interval) {
		r, err := n.ask(ctx, peer, request{Draining: new(n.self()), Process: &process})
		if err != nil {
			return false
		}
		isBehind := time.Since(began) >= drainGrace
		if r.Draining || (r.Noted && isBehind) {
			return true
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return false
		}
	}
}
