//go:build long

package aging

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A network counts the bytes of all messages, and those of the calls that carry groups and blobs.
type network struct {
	mem       *memnet.Network
	callBytes atomic.Int64
}

func newNetwork() *network {
	delay := memnet.Faults{MinDelay: time.Millisecond, MaxDelay: time.Millisecond}
	return &network{mem: memnet.New(memnet.Config{MaxStream: 16 << 20, Faults: delay})}
}

func (n *network) join(name string) (transport.Transport, error) {
	end, err := n.mem.Join(name)
	if err != nil {
		return nil, err
	}
	return countingEndpoint{end, &n.callBytes}, nil
}

func (n *network) crash(name string) { n.mem.Crash(name) }

// traffic returns the number of bytes that all nodes send while f runs.
func (n *network) traffic(f func()) int {
	before := n.total()
	f()
	return int(n.total() - before)
}

func (n *network) total() int64 { return int64(n.mem.Counters().SentBytes) + n.callBytes.Load() }

// A countingEndpoint counts both directions of the calls that it makes.
type countingEndpoint struct {
	*memnet.Endpoint
	bytes *atomic.Int64
}

func (e countingEndpoint) Call(ctx context.Context, to string) (net.Conn, error) {
	conn, err := e.Endpoint.Call(ctx, to)
	if err != nil {
		return nil, err
	}
	return countingConn{conn, e.bytes}, nil
}

type countingConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countingConn) CloseWrite() error {
	return c.Conn.(interface{ CloseWrite() error }).CloseWrite()
}

func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.bytes.Add(int64(n))
	return n, err
}
