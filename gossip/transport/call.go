package transport

import (
	"context"
	"net"
)

// Caller is a [Transport] that opens calls, which are reliable byte streams between two members. A
// node needs a Caller to use gossip.Node.Dial and gossip.Node.Listen between members. The node adds
// service names, limits, and calls to itself.
//
// A call has the same authentication and encryption as the transport's messages, and must not delay
// them. Its connection supports deadlines, and has a CloseWrite method like that of [net.TCPConn].
//
// A call ends when the transport is closed, when the other member is declared failed, and when
// another process takes that member's name. Pending and later reads and writes then fail. If the other
// end closes the call, even just before it leaves the cluster, the bytes that it wrote can still be
// read, followed by [io.EOF].
type Caller interface {
	Transport
	// Call opens a call to another member. It may block, and is called with no lock held. The context
	// limits only the opening. Nothing is retried.
	//
	// The error wraps [ErrNoPeer] if the member is unknown, has failed or left, or is this node;
	// [errors.ErrUnsupported] if it runs a release without calls; [ErrClosed]; the context's error; or
	// the network's error. A node that is catching up calls the members that don't answer it, and stops
	// waiting for those that refuse the connection.
	Call(ctx context.Context, member string) (net.Conn, error)

	// HandleCalls sets the function that receives each incoming call, along with the caller's name. A
	// node calls HandleCalls once. Calls that arrive earlier are closed.
	//
	// The function runs on its own goroutine and owns the connection. It may block, but returns soon
	// after the call has ended. Close waits for it.
	HandleCalls(f func(member string, conn net.Conn))
}
