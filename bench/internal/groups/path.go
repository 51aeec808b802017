package groups

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

const (
	anyPort      = "127.0.0.1:0"
	bindAttempts = 10 // to find ports that are free for both protocols
	maxTurn      = 16 << 10
	maxPacket    = 64 << 10
	// maxCredit is how much unused time a path makes up for, because a sleep can end a millisecond late.
	maxCredit = 2 * time.Millisecond
)

// A path is a set of proxies that share one rate, in both directions. Each connection waits for one
// turn of at most maxTurn bytes at a time.
type path struct {
	ctx   context.Context // ends when the path is closed
	stop  context.CancelFunc
	loops sync.WaitGroup

	mu   sync.Mutex
	rate float64   // bits per second, or 0 for no limit
	free time.Time // when the turns that have been granted end
}

// newPath returns a path without a limit.
func newPath() *path {
	p := new(path)
	p.ctx, p.stop = context.WithCancel(context.Background())
	return p
}

func (p *path) close() {
	p.stop()
	p.loops.Wait()
}

func (p *path) limit(bitsPerSecond float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rate = bitsPerSecond
}

// reserve returns the time at which size bytes that arrive now have crossed the path.
func (p *path) reserve(now time.Time, size int) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rate == 0 {
		return now
	}
	if earliest := now.Add(-maxCredit); p.free.Before(earliest) {
		p.free = earliest
	}
	p.free = p.free.Add(time.Duration(float64(size) * 8 * float64(time.Second) / p.rate))
	return p.free
}

func (p *path) cross(size int) { time.Sleep(time.Until(p.reserve(time.Now(), size))) }

// startBehindProxy starts a transport that advertises a new proxy of p.
func (p *path) startBehindProxy(ctx context.Context, cfg swim.Config) (t *swim.Transport, err error) {
	for range bindAttempts {
		t, err = p.tryStart(ctx, cfg)
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return t, err
}

func (p *path) tryStart(ctx context.Context, cfg swim.Config) (*swim.Transport, error) {
	tcp, udp, err := listen()
	if err != nil {
		return nil, err
	}
	// A transport does not report the port that it has bound, so one is chosen for it. The proxy must
	// already forward while the transport joins.
	innerTCP, innerUDP, err := listen()
	if err != nil {
		return nil, errors.Join(err, tcp.Close(), udp.Close())
	}
	_, _ = innerTCP.Close(), innerUDP.Close()
	cfg.Advertise, cfg.Bind = tcp.Addr().String(), innerTCP.Addr().String()
	closeProxy := func() { _, _ = tcp.Close(), udp.Close() }
	context.AfterFunc(p.ctx, closeProxy)
	p.loops.Go(func() { p.forwardStreams(tcp, cfg.Bind) })
	p.loops.Go(func() { p.forwardPackets(udp, cfg.Bind) })
	t, err := swim.Start(ctx, cfg)
	if err != nil {
		closeProxy()
	}
	return t, err
}

// listen opens a TCP and a UDP socket on the same port.
func listen() (net.Listener, net.PacketConn, error) {
	tcp, err := net.Listen("tcp", anyPort)
	if err != nil {
		return nil, nil, err
	}
	udp, err := net.ListenPacket("udp", tcp.Addr().String())
	if err != nil {
		return nil, nil, errors.Join(err, tcp.Close())
	}
	return tcp, udp, nil
}

// forwardStreams connects each client to target, until the listener is closed. A connection lasts
// until one of its ends closes it, or the path is closed.
func (p *path) forwardStreams(l net.Listener, target string) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", target)
		if err != nil {
			_ = client.Close()
			continue
		}
		closeBoth := func() { _, _ = client.Close(), server.Close() }
		context.AfterFunc(p.ctx, closeBoth)
		p.loops.Go(func() { p.copy(server, client); closeBoth() })
		p.loops.Go(func() { p.copy(client, server); closeBoth() })
	}
}

// forwardPackets sends each packet on to target, until the socket is closed. Like a NAT, it has a socket
// for each client, through which replies return.
func (p *path) forwardPackets(outer net.PacketConn, target string) {
	servers := map[string]net.Conn{} // by the client's address
	defer func() {
		for _, server := range servers {
			_ = server.Close()
		}
	}()
	buf := make([]byte, maxPacket)
	for {
		n, client, err := outer.ReadFrom(buf)
		if errors.Is(err, net.ErrClosed) {
			return
		} else if err != nil {
			continue
		}
		server := servers[client.String()]
		if server == nil {
			if server, err = net.Dial("udp", target); err != nil {
				continue
			}
			servers[client.String()] = server
			p.loops.Go(func() { p.returnPackets(server, outer, client) })
		}
		p.cross(n)
		_, _ = server.Write(buf[:n]) // packets may be lost
	}
}

// returnPackets sends the packets from a server to its client, until the server's socket is closed.
func (p *path) returnPackets(server net.Conn, outer net.PacketConn, client net.Addr) {
	buf := make([]byte, maxPacket)
	for {
		if n, err := server.Read(buf); err == nil {
			p.cross(n)
			_, _ = outer.WriteTo(buf[:n], client) // packets may be lost
		} else if errors.Is(err, net.ErrClosed) {
			return
		}
	}
}

// copy forwards one direction of a connection, until either end fails.
func (p *path) copy(to, from net.Conn) {
	buf := make([]byte, maxTurn)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		p.cross(n)
		if _, err := to.Write(buf[:n]); err != nil {
			return
		}
	}
}
