package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Listen returns a listener for the calls that members make to the named service with [Node.Dial].
// The name must be 1 to 128 bytes long. Pass the listener to any server, such as net/http or gRPC:
//
//	listener, err := node.Listen("api")
//	if err != nil {
//		return err
//	}
//	go http.Serve(listener, handler)
//
// Each call has its own TCP connection. Its remote address, such as Request.RemoteAddr, is the caller's node
// name. Only [Config.TLS] without [Config.TLSSharedName] proves that name. See [Services].
//
// Closing the listener frees the service's name, and leaves the accepted connections open. Closing the
// node closes both. Listen returns [ErrListening] if the service already has a listener, and
// [ErrClosed] if the node is closed.
//
// [Services]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/services.md
func (n *Node) Listen(service string) (net.Listener, error) {
	l, err := n.calls.Listen(service)
	if err != nil {
		return nil, fmt.Errorf("gossip: listen for %q: %w", service, n.explainCall(err, n.cfg.Name))
	}
	return l, nil
}

// Dial opens a call, which is a connection to a service of the named member; see [Node.Listen]. The member
// may be this node. Opening a call takes several round trips, so reuse it. The context limits only the
// opening.
//
// Dial tries once. If it fails, the service has received nothing, so it is safe to try another member. The
// usual errors are [ErrNoService], [ErrTooManyCalls], and [ErrUnreachable]; see [Call errors].
//
// The call ends when either side closes it or its node, the member is declared failed, or its credentials
// are no longer accepted. The connection has a CloseWrite method like that of [net.TCPConn]. If it is
// encrypted, all writes fail once one has timed out. See [Services].
//
// [Call errors]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/errors.md#calls
// [Services]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/services.md
func (n *Node) Dial(ctx context.Context, member, service string) (net.Conn, error) {
	c, err := n.calls.Dial(ctx, member, service)
	if err != nil {
		return nil, fmt.Errorf("gossip: dial %q at %q: %w", service, member, n.explainCall(err, member))
	}
	return c, nil
}

// explainCall translates the transport's errors for a call to a member.
func (n *Node) explainCall(err error, member string) error {
	switch {
	case errors.Is(err, transport.ErrClosed):
		return cmp.Or(n.Err(), ErrClosed)
	case !errors.Is(err, transport.ErrNoPeer):
		return err
	}
	for _, m := range n.members() {
		switch {
		case m.Name != member:
		case m.Live(): // it has just rejoined
			return err
		default:
			return fmt.Errorf("%w: it has %s", ErrUnreachable, m.State)
		}
	}
	return fmt.Errorf("%w: %w", ErrUnreachable, ErrUnknownNode)
}
