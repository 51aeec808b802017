//go:build long && unix

package cost

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testenv"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// The sizes of the headers on loopback, where a write fits in one segment.
const (
	udpHeaders = 28
	tcpHeaders = 52 // with timestamps

	segmentsPerWrite      = 2 // the data and its acknowledgment
	segmentsPerConnection = 6 // to open and close it
	segmentsPerRefusal    = 2
)

// A countingNetwork counts the bytes that its sockets send.
type countingNetwork struct {
	network *testenv.Network
	sent    atomic.Int64
}

func (n *countingNetwork) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.network.Dial(ctx, addr)
	if err != nil {
		n.sent.Add(segmentsPerRefusal * tcpHeaders)
		return nil, err
	}
	n.sent.Add(segmentsPerConnection * tcpHeaders)
	return countingConn{conn.(tcpConn), &n.sent}, nil
}

func (n *countingNetwork) listen(addr netip.AddrPort) (net.Listener, testhook.PacketConn, error) {
	tcp, udp, err := n.network.Listen(addr)
	if err != nil {
		return nil, nil, err
	}
	return countingListener{tcp, &n.sent}, countingPacketConn{udp, &n.sent}, nil
}

type tcpConn interface {
	net.Conn
	CloseWrite() error
}

type countingConn struct {
	tcpConn
	sent *atomic.Int64
}

func (c countingConn) Write(b []byte) (int, error) {
	c.sent.Add(int64(len(b)) + segmentsPerWrite*tcpHeaders)
	return c.tcpConn.Write(b)
}

type countingListener struct {
	net.Listener
	sent *atomic.Int64
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return countingConn{conn.(tcpConn), l.sent}, nil
}

type countingPacketConn struct {
	*testenv.PacketConn
	sent *atomic.Int64
}

func (c countingPacketConn) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	c.sent.Add(int64(len(b)) + udpHeaders)
	return c.PacketConn.WriteToUDPAddrPort(b, to)
}
