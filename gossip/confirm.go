package gossip

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Copies is the number of nodes, including the writer, that [Confirm] waits for. It is a positive
// number, [Majority], or [All].
type Copies = engine.Copies

const (
	// Majority stands for more than half of the members.
	Majority = engine.Majority

	// All stands for every member, including recently failed ones. See [Confirm].
	All = engine.All
)

// A ConfirmError reports that [Confirm] ended before enough nodes had the writes. The writes remain
// in effect and continue to replicate.
type ConfirmError struct {
	// Have is the number of nodes that have the writes, including this one.
	Have int

	// Lacking lists the members that have not confirmed the writes.
	Lacking []string

	// Err is the reason Confirm ended: the context's error or [ErrClosed].
	Err error

	// Wanted is the number of copies requested, or 0 for [Majority] and [All].
	Wanted int
}

// Error reports how many nodes have the writes, and names up to five that have not confirmed them.
func (e *ConfirmError) Error() string {
	text := fmt.Sprintf("gossip: %d of %d nodes have the write", e.Have, e.Have+len(e.Lacking))
	if names := e.Lacking; len(names) > 5 {
		text += fmt.Sprintf(", missing on %s and %d more", strings.Join(names[:5], ", "), len(names)-5)
	} else if len(names) > 0 {
		text += ", missing on " + strings.Join(names, ", ")
	}
	if e.Wanted > e.Have+len(e.Lacking) {
		text += fmt.Sprintf(", and the cluster has fewer than the %d members requested", e.Wanted)
	}
	return fmt.Sprintf("%s: %v", text, e.Err)
}

// Unwrap returns e.Err.
func (e *ConfirmError) Unwrap() error { return e.Err }

// Confirm waits until the given number of nodes have everything that node has written so far. A
// node has a write once its reads reflect that write or a later one that replaced it. A node with
// [Config.Dir] must also have stored the write as durably as its [Config.Sync] requires.
//
//	if err := m.Set(ctx, "k", "v"); err != nil {
//		return err
//	}
//	err := gossip.Confirm(ctx, node, gossip.Majority)
//
// [Majority] and [All] track membership changes while Confirm waits. They count the members that
// [Node.Members] reports as alive, suspect, or failed, except those that failed more than
// [Config.RemoveAfter] ago or were retired with [Node.Retire]. After a restart, the members stored
// in [Config.Dir] count as if they had just failed, until the node finds them. A node that is still
// waiting for its seeds confirms neither Majority nor All. If copies exceeds the number of members,
// Confirm waits for more nodes to join.
//
// Confirm is not a quorum write. Its result holds only for the moment at which it returns, and an
// error does not undo the writes. See gossip/docs/consistency.md.
//
// If the context ends or the node closes while Confirm waits, the error is a [*ConfirmError]. If
// the node is already closed, it is [ErrClosed].
func Confirm(ctx context.Context, node *Node, copies Copies) error {
	if copies == 0 || copies < All {
		return fmt.Errorf("gossip: Confirm: invalid number of copies %d: use a positive number, Majority, or All", copies)
	}
	w := &confirmCall{copies: copies, enough: make(chan struct{})}
	err := node.do(func(now time.Time) (engine.Output, error) {
		var out engine.Output
		if w.inquiry, out = node.engine.Inquire(now, copies); node.engine.IsConfirmed(now, w.inquiry) {
			close(w.enough)
		} else {
			node.waits.confirms = append(node.waits.confirms, w)
		}
		return out, nil
	})
	if err != nil {
		return err
	}
	select {
	case <-w.enough:
		return nil
	case <-node.done:
		err = node.Err()
	case <-ctx.Done():
		err = ctx.Err()
	}
	return node.waits.giveUp(node, w, err)
}
