package testenv

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// Latency is how long data takes to cross a Network. Because it is not zero, virtual time
	// advances even while nodes answer each other without pause.
	Latency = 100 * time.Microsecond

	bufferSize = 256 << 10 // unread bytes at which writes block and packets are dropped
)

// Network is an in-memory TCP and UDP network whose sockets work in a synctest bubble. As in a
// kernel, a connection is established before it is accepted, and writes are buffered. Errors have
// the types and texts of package net.
type Network struct {
	mu        sync.Mutex // guards the network and all of its sockets
	lastPort  uint16
	listeners map[netip.AddrPort]*listener
	sockets   map[netip.AddrPort]*PacketConn
	delays    map[netip.AddrPort]time.Duration

	tcpLag, udpLag time.Duration // see SetLag
}

// NewNetwork returns an empty network.
func NewNetwork() *Network {
	return &Network{listeners: map[netip.AddrPort]*listener{}, sockets: map[netip.AddrPort]*PacketConn{}, delays: map[netip.AddrPort]time.Duration{}}
}

// SetDelay adds a one-way delay to the packets and the later connections to and from an address.
func (n *Network) SetDelay(addr netip.AddrPort, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delays[addr] = d
}

// SetLag delays all data that is sent from now on, even on open connections, as if every receiver were
// slow to read it.
func (n *Network) SetLag(tcp, udp time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tcpLag, n.udpLag = tcp, udp
}

// NewAddr returns an address that the network has not handed out before.
func (n *Network) NewAddr() netip.AddrPort {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.newAddr()
}

// newAddr is NewAddr for a caller that holds n.mu.
func (n *Network) newAddr() netip.AddrPort {
	n.lastPort++
	if n.lastPort == 0 {
		panic("testenv: out of ports")
	}
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), n.lastPort)
}

// Listen opens a TCP and a UDP socket at addr, or at a new address if its port is 0.
func (n *Network) Listen(addr netip.AddrPort) (net.Listener, *PacketConn, error) {
	if addr.Port() == 0 {
		addr = n.NewAddr()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[addr] != nil || n.sockets[addr] != nil {
		return nil, nil, opError("listen", "tcp", os.NewSyscallError("bind", syscall.EADDRINUSE))
	}
	l := &listener{net: n, addr: addr, changed: sync.NewCond(&n.mu)}
	p := &PacketConn{net: n, addr: addr, in: n.newQueue()}
	n.listeners[addr], n.sockets[addr] = l, p
	return l, p, nil
}

// Dial connects to a TCP address. It blocks only if the address has a delay.
func (n *Network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.DialFrom(ctx, netip.AddrPort{}, addr)
}

// DialFrom is like Dial, but also applies the delay of the dialer's listening address.
func (n *Network) DialFrom(ctx context.Context, dialer netip.AddrPort, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	n.mu.Lock()
	delay := n.delays[dialer] + n.delays[to]
	n.mu.Unlock()
	if delay > 0 {
		select {
		case <-time.After(2 * delay):
		case <-ctx.Done():
		}
	}
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return nil, opError("dial", "tcp", err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[to]
	if l == nil {
		return nil, opError("dial", "tcp", os.NewSyscallError("connect", syscall.ECONNREFUSED))
	}
	from := n.newAddr() // ports are never reused, so refused dials must not take one
	there, back := n.newQueue(), n.newQueue()
	there.delay, back.delay = delay, delay
	there.streamLag, back.streamLag = &n.tcpLag, &n.tcpLag
	l.backlog = append(l.backlog, &conn{mu: &n.mu, local: to, remote: from, in: there, out: back})
	l.changed.Broadcast()
	return &conn{mu: &n.mu, local: from, remote: to, in: back, out: there}, nil
}

func opError(op, network string, err error) error {
	return &net.OpError{Op: op, Net: network, Err: err}
}

// queue holds the data that is in flight or unread in one direction. Its methods require
// Network.mu.
type queue struct {
	changed *sync.Cond
	chunks  []chunk
	size    int
	delay   time.Duration // in addition to Latency
	closed  bool          // by the reader

	streamLag *time.Duration // a further delay; nil if the queue holds packets, which may overtake each other
}

// chunk is one write, one packet, or the end of a stream.
type chunk struct {
	data    []byte
	from    netip.AddrPort
	eof     bool
	arrival time.Time
}

func (n *Network) newQueue() *queue { return &queue{changed: sync.NewCond(&n.mu)} }

func (q *queue) push(c chunk) {
	c.data, c.arrival = bytes.Clone(c.data), time.Now().Add(Latency+q.delay)
	at := len(q.chunks)
	if q.streamLag != nil {
		c.arrival = c.arrival.Add(*q.streamLag)
	}
	for q.streamLag == nil && at > 0 && q.chunks[at-1].arrival.After(c.arrival) { // a packet from a distant sender
		at--
	}
	q.chunks = slices.Insert(q.chunks, at, c)
	q.size += len(c.data)
	q.changed.Broadcast()
}

// head waits for the first chunk to arrive. The deadline may change meanwhile.
func (q *queue) head(deadline *time.Time) (*chunk, error) {
	for {
		until := *deadline
		switch {
		case q.closed:
			return nil, net.ErrClosed
		case passed(until):
			return nil, os.ErrDeadlineExceeded
		case len(q.chunks) == 0:
		case passed(q.chunks[0].arrival):
			return &q.chunks[0], nil
		case until.IsZero() || q.chunks[0].arrival.Before(until):
			until = q.chunks[0].arrival
		}
		q.wait(until)
	}
}

// consume removes n bytes from the first chunk.
func (q *queue) consume(n int) {
	q.size -= n
	q.chunks[0].data = q.chunks[0].data[n:]
	if len(q.chunks[0].data) == 0 {
		q.chunks = q.chunks[1:]
	}
	q.changed.Broadcast()
}

// wait blocks until the queue changes, or until the given time unless that is zero.
func (q *queue) wait(until time.Time) {
	if !until.IsZero() {
		timer := time.AfterFunc(time.Until(until), func() {
			q.changed.L.Lock()
			defer q.changed.L.Unlock()
			q.changed.Broadcast()
		})
		defer timer.Stop()
	}
	q.changed.Wait()
}

func (q *queue) close() {
	q.closed = true
	q.changed.Broadcast()
}

func passed(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

type listener struct {
	net     *Network
	addr    netip.AddrPort
	changed *sync.Cond
	backlog []*conn
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func (l *listener) Accept() (net.Conn, error) {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	for l.net.listeners[l.addr] == l {
		if len(l.backlog) > 0 {
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			return c, nil
		}
		l.changed.Wait()
	}
	return nil, opError("accept", "tcp", net.ErrClosed)
}

func (l *listener) Close() error {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	if l.net.listeners[l.addr] == l {
		delete(l.net.listeners, l.addr)
	}
	for _, c := range l.backlog {
		c.in.close()
		c.closeWrite()
	}
	l.backlog = nil
	l.changed.Broadcast()
	return nil
}

type conn struct {
	mu            *sync.Mutex
	local, remote netip.AddrPort
	in, out       *queue

	readDeadline, writeDeadline time.Time
	writeClosed                 bool
	reset                       bool // a write has found the other end closed
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) Read(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	head, err := c.in.head(&c.readDeadline)
	if err != nil {
		return 0, opError("read", "tcp", err)
	}
	if head.eof {
		return 0, io.EOF
	}
	n := copy(b, head.data)
	c.in.consume(n)
	return n, nil
}

func (c *conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n := 0; ; {
		switch room := bufferSize - c.out.size; {
		case c.in.closed:
			return n, opError("write", "tcp", net.ErrClosed)
		case passed(c.writeDeadline):
			return n, opError("write", "tcp", os.ErrDeadlineExceeded)
		case c.writeClosed || c.reset:
			return n, opError("write", "tcp", os.NewSyscallError("write", syscall.EPIPE))
		case n == len(b):
			return n, nil
		case c.out.closed: // as with TCP, only the next write fails
			c.reset = true
			return len(b), nil
		case room > 0:
			part := b[n:min(n+room, len(b))]
			c.out.push(chunk{data: part})
			n += len(part)
		default:
			c.out.wait(c.writeDeadline)
		}
	}
}

// CloseWrite shuts down the writing side, as net.TCPConn's does.
func (c *conn) CloseWrite() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeWrite()
	return nil
}

func (c *conn) closeWrite() {
	c.writeClosed = true
	c.out.push(chunk{eof: true})
}

func (c *conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.in.close()
	c.closeWrite()
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t) // never fails
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readDeadline = t
	c.in.changed.Broadcast()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeDeadline = t
	c.out.changed.Broadcast()
	return nil
}

// PacketConn is a UDP socket of a Network. Its methods behave like those of net.UDPConn.
type PacketConn struct {
	net  *Network
	addr netip.AddrPort
	in   *queue
}

// ReadFromUDPAddrPort waits for a packet.
func (p *PacketConn) ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error) {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	head, err := p.in.head(new(time.Time))
	if err != nil {
		return 0, netip.AddrPort{}, opError("read", "udp", err)
	}
	n, from := copy(b, head.data), head.from
	p.in.consume(len(head.data))
	return n, from, nil
}

// WriteToUDPAddrPort sends a packet, which is lost if no socket has room for it.
func (p *PacketConn) WriteToUDPAddrPort(b []byte, addr netip.AddrPort) (int, error) {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	if p.in.closed {
		return 0, opError("write", "udp", net.ErrClosed)
	}
	if to := p.net.sockets[addr]; to != nil && to.in.size < bufferSize {
		to.in.delay = p.net.delays[p.addr] + p.net.delays[addr] + p.net.udpLag
		to.in.push(chunk{data: b, from: p.addr})
	}
	return len(b), nil
}

// Close releases the address and interrupts reads.
func (p *PacketConn) Close() error {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	if p.net.sockets[p.addr] == p {
		delete(p.net.sockets, p.addr)
	}
	p.in.close()
	return nil
}
