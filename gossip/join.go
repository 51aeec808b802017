package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Join contacts the nodes at addrs, and makes their cluster and this node's cluster one. Both sides
// keep their data, which then merges. The addresses have the same forms as those in [Config.Join].
//
// Join makes one attempt, at all addresses concurrently. It returns when each has answered or
// failed, or when the context ends, and reports how many answered. If any did, the error is nil, and
// [Node.Members] includes the new members. Join skips this node's own address, and returns 0 and
// nil if there is no other. Joining a node that is already a member is harmless.
//
// The addresses do not become seeds. For addresses that the node should keep trying, use
// Config.Join or [Config.Discover].
//
// If no node answered, Join returns [ErrNotJoined] with the cause for each address, [ErrClosed], or
// the context's error. An exchange that is in flight when the context ends may still succeed. If an
// address is malformed, Join returns an error without contacting any. It returns an error that
// wraps [errors.ErrUnsupported] if [Config.Transport] is not a [transport.Joiner].
func (n *Node) Join(ctx context.Context, addrs ...string) (int, error) {
	if err := cmp.Or(n.core.Available(), ctx.Err()); err != nil {
		return 0, err
	}
	t, ok := n.transport.(transport.Joiner)
	if !ok {
		return 0, fmt.Errorf("gossip: join: the transport %T does not implement transport.Joiner: %w", n.transport, errors.ErrUnsupported)
	}
	answered, err := t.Join(ctx, addrs...)
	switch {
	case errors.Is(err, transport.ErrClosed):
		return 0, cmp.Or(n.Err(), ErrClosed)
	case err != nil:
		return 0, fmt.Errorf("gossip: join: %w", err)
	}
	return answered, nil
}
