package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/handoff"
)

var errNotAnnounced = errors.New("gossip: the handoff is complete, but no member has learned of the departure: " +
	"if this node had stored groups, use Host.Forget for them on another node")

// Decommission removes the node from its cluster permanently. It restores the number of copies of the
// node's pinned blobs on other stores, and hands off its groups and its own spaces. Data that this node has
// on disk must reach another member's disk. Decommission then erases the stored groups, and closes the node
// like [Node.Leave]. Once it returns nil, all of the node's directories can be discarded.
//
// Open the node's blob store and group host, and join its stored groups, before you call Decommission.
//
// If something cannot be handed off before the context ends, the error wraps [ErrNotHandedOver] and says
// what is left. Nothing has been erased then, and the node keeps running and accepts writes again. Call
// Decommission again later, or call Leave and keep the directories. A drained node stays draining. After any
// other error, the node is closed.
//
// The context does not limit the announcement that follows a complete handoff; [Node.Close] interrupts it.
func (n *Node) Decommission(ctx context.Context) error {
	if n.Err() != nil || n.departing.Load() {
		return cmp.Or(n.Err(), ErrClosed)
	}
	resumeParts, err := n.parts.HandOff(ctx, true)
	defer resumeParts()
	if err == nil {
		defer n.suspend()()
		err = n.transferPermanently(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotHandedOver, err)
	}
	if n.departing.Swap(true) {
		return ErrClosed
	}
	written := n.Token()
	err = n.parts.Remove(n.graceful)
	if hasNews := n.Token() != written; !n.beginHandoff().Depart(n.graceful) && hasNews && (n.hasPeers() || n.missesOthers()) {
		err = errors.Join(err, errNotAnnounced)
	}
	if closeErr := n.shutdown(n.graceful); !errors.Is(closeErr, ErrNotDurable) { // the disk no longer matters
		err = errors.Join(err, closeErr)
	}
	return err
}

// transferPermanently hands off the node's own spaces. The last node of a cluster succeeds if it has no keys.
func (n *Node) transferPermanently(ctx context.Context) error {
	err := n.transfer(ctx, handoff.Terms{Permanent: true, OnDisk: n.store.OnDisk(), AskOld: n.checkOldStore})
	status, keys := n.Status(), 0
	for _, s := range status.Spaces {
		keys += s.Keys()
	}
	if err == nil || errors.Is(err, handoff.ErrAlone) && keys == 0 && !n.missesOthers() {
		return nil
	}
	return fmt.Errorf("the node's own spaces, with %d keys: %w", keys, err)
}
