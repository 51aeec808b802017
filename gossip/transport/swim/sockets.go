package swim

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/stream"
)

// sockets is memberlist's transport: one UDP and one TCP socket on the same port. Unlike
// memberlist's own, it limits incoming connections, gives every connection a deadline, counts
// bytes, and waits for its goroutines on shutdown. It also encrypts and decrypts memberlist's
// messages, and validates them before memberlist sees them.
//
// memberlist's timers keep it alive for a while after Close, so it must not refer to the Transport
// or to the user's callbacks.
type sockets struct {
	count       *counters
	envelope    *envelope
	maxDatagram int // bytes of the largest datagram
	maxNodes    int // members in the longest list
	tcp         net.Listener
	udp         packetConn
	connect     func(ctx context.Context, addr string) (net.Conn, error)
	addr        netip.AddrPort // what others use
	timeout     time.Duration  // for the first byte of an incoming connection
	maxConns    int
	cut         func(from, to string, ch transport.Channel) bool // Config.Cut

	dedup        *repeated
	incarnation  []byte                   // this one's incarnation
	processNamed func(name string) []byte // that of a member; nil: not known
	probeLimit   func() time.Duration     // that a probe over a connection has at least

	tls            *tls.Config              // nil: there are no certificates, and no packetKeys
	monitor        *ownCertificate          // there
	sessions       *sessions                // nil without certificates
	legacy         bool                     // Config.legacy
	packetKeys     *packetKeys              // of this process
	packetKeyNamed func(name string) []byte // of a member; nil: none

	// route, when set, says where an address leads, "" for nowhere: tests record and
	// cut with it.
	route atomic.Pointer[func(addr string) string]

	ctx     context.Context // done when shut down
	cancel  context.CancelFunc
	packets chan *memberlist.Packet
	streams chan net.Conn
	wg      sync.WaitGroup // the two readers, and incoming connections until their users are done with them

	mu       sync.Mutex
	conns    map[*conn]struct{} // all that are open
	seq      uint64             // of incoming connections
	buffered int                // bytes read for messages of membership, by all of them
}

type packetConn interface {
	ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error)
	WriteToUDPAddrPort(b []byte, addr netip.AddrPort) (int, error)
	Close() error
}

var _ memberlist.NodeAwareTransport = (*sockets)(nil)

const (
	maxPacket      = 65536 // size of the largest UDP packet
	minMaxDatagram = 1400  // every node accepts datagrams of this size
	sentPacket     = 1400  // bytes of a packet that membership sends, envelope included
	packetRoom     = 7     // bytes that memberlist does not count: a checksum, or a mark, and one length
	udpRecvBytes   = 2 << 20
	bindAttempts   = 10 // to find a port that is free for both protocols
	readBackoff    = 5 * time.Millisecond
)

// listen opens the sockets.
func listen(ctx context.Context, cfg Config, count *counters) (*sockets, error) {
	bind, err := resolveOne(ctx, cfg.Bind)
	if err != nil {
		return nil, fmt.Errorf("swim: Bind: %w", err)
	}
	envelope, err := newEnvelope(cfg.Cluster, cfg.Keys)
	if err != nil {
		return nil, fmt.Errorf("swim: Keys: %w", err)
	}
	s := &sockets{
		tls:         cfg.TLS,
		legacy:      cfg.legacy,
		count:       count,
		envelope:    envelope,
		maxDatagram: max(cfg.MaxDatagram, minMaxDatagram),
		maxNodes:    max(listNodesPerMember*cfg.MaxMembers, minListNodes),
		connect:     cfg.dial,
		timeout:     cfg.TCPTimeout,
		maxConns:    cfg.MaxConns,
		cut:         cfg.Cut,
		packets:     make(chan *memberlist.Packet),
		streams:     make(chan net.Conn),
		conns:       map[*conn]struct{}{},
		dedup:       newRepeated(),
	}
	if s.tls != nil {
		s.monitor = newOwnCertificate(ctx, cfg, count.log)
		s.packetKeys = &packetKeys{}
		s.packetKeys.renew()
	}
	if s.connect == nil {
		d := net.Dialer{Timeout: cfg.DialTimeout}
		s.connect = func(ctx context.Context, addr string) (net.Conn, error) { return d.DialContext(ctx, "tcp", addr) }
	}
	open := cfg.listen
	if open == nil {
		open = listenBoth
	}
	for attempt := 1; ; attempt++ {
		if s.tcp, s.udp, err = open(bind); err == nil {
			break
		}
		if bind.Port() != 0 || attempt == bindAttempts {
			return nil, fmt.Errorf("swim: %w", err) // it says "listen", and where
		}
	}
	if s.addr, err = advertised(ctx, cfg.Advertise, s.tcp.Addr().(*net.TCPAddr).AddrPort()); err != nil {
		_ = s.tcp.Close()
		_ = s.udp.Close()
		return nil, err
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if s.tls != nil {
		s.sessions = newSessions(s.ctx, cfg, count, s.dialSession)
	}
	return s, nil
}

// run starts reading. It passes link connections to serve, and all other connections and packets to
// memberlist.
func (s *sockets) run(serve func(net.Conn)) {
	if s.sessions != nil {
		s.wg.Go(s.sessions.run)
	}
	s.wg.Go(s.readPackets)
	s.wg.Go(func() { s.accept(serve) })
}

func listenBoth(bind netip.AddrPort) (net.Listener, packetConn, error) {
	network := "" // both IPv4 and IPv6
	if bind.Addr().Is4() {
		network = "4"
	}
	tcp, err := net.ListenTCP("tcp"+network, net.TCPAddrFromAddrPort(bind))
	if err != nil {
		return nil, nil, err
	}
	port := tcp.Addr().(*net.TCPAddr).AddrPort().Port()
	udp, err := net.ListenUDP("udp"+network, net.UDPAddrFromAddrPort(netip.AddrPortFrom(bind.Addr(), port)))
	if err != nil {
		_ = tcp.Close()
		return nil, nil, err
	}
	for size := udpRecvBytes; size > 0 && udp.SetReadBuffer(size) != nil; size /= 2 {
	}
	return tcp, udp, nil
}

// readPackets passes valid UDP packets to memberlist, each in its own buffer.
func (s *sockets) readPackets() {
	buf := make([]byte, maxPacket)
	for {
		n, from, err := s.udp.ReadFromUDPAddrPort(buf)
		now := time.Now()
		if s.ctx.Err() != nil {
			return
		}
		if err != nil {
			s.backOff()
			continue
		}
		s.count.add(udpBytesIn, n)
		from = netip.AddrPortFrom(from.Addr().Unmap(), from.Port())
		sender := net.UDPAddrFromAddrPort(from)
		msg, err := s.openPacket(buf[:n], from)
		if err == nil {
			if msg = s.dedup.strip(now, msg); msg == nil {
				continue
			}
			err = checkPacket(msg, s.maxDatagram)
		}
		if err != nil {
			s.reject(sender, err)
			continue
		}
		s.dedup.note(msg)
		p := &memberlist.Packet{Buf: msg, From: sender, Timestamp: now}
		select {
		case s.packets <- p:
		case <-s.ctx.Done():
			return
		}
	}
}

func (s *sockets) accept(serve func(net.Conn)) {
	for {
		raw, err := s.tcp.Accept()
		if s.ctx.Err() != nil {
			if err == nil {
				_ = raw.Close()
			}
			return
		}
		if err != nil { // for example, out of file descriptors
			s.backOff()
			continue
		}
		s.wg.Add(1)
		c := s.track(raw, s.wg.Done)
		s.wg.Go(func() { s.dispatch(c, serve) })
	}
}

// dispatch passes an incoming connection to serve or to memberlist, depending on its first byte. A
// connection that is closed before any data is not counted: it comes from a health check or from a
// node that is stopping.
func (s *sockets) dispatch(c *conn, serve func(net.Conn)) {
	_ = c.SetDeadline(time.Now().Add(s.timeout))
	first, err := c.peek()
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		s.count.refuseAt(slog.LevelDebug, rejectStalled, "swim: closed an incoming connection that sent no data", "from", c.RemoteAddr())
		_ = c.Close()
	case err != nil:
		_ = c.Close()
	case first == stream.First:
		c.pin()
		serve(c)
	default:
		x := &exchange{conn: c}
		if first == tlsFirst && s.tls != nil {
			if err := x.handshake(s.tls); err != nil {
				if !isHangup(err) { // the peer abandons a probe that takes too long
					s.reject(c.RemoteAddr(), err)
				}
				_ = c.Close()
				return
			}
		}
		if x.hear() != nil {
			_ = c.Close()
			return
		}
		select {
		case s.streams <- x:
		case <-s.ctx.Done():
			_ = c.Close()
		}
	}
}

// backOff keeps a loop from spinning when its call fails repeatedly.
func (s *sockets) backOff() {
	select {
	case <-time.After(readBackoff):
	case <-s.ctx.Done():
	}
}

// PacketCh implements memberlist.Transport.
func (s *sockets) PacketCh() <-chan *memberlist.Packet { return s.packets }

// StreamCh implements memberlist.Transport.
func (s *sockets) StreamCh() <-chan net.Conn { return s.streams }

// FinalAdvertiseAddr implements memberlist.Transport.
func (s *sockets) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IP(s.addr.Addr().AsSlice()), int(s.addr.Port()), nil
}

// WriteTo implements memberlist.Transport.
func (s *sockets) WriteTo(b []byte, addr string) (time.Time, error) {
	return s.WriteToAddress(b, memberlist.Address{Addr: addr})
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (s *sockets) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	err := s.sendPacket(b, a)
	return time.Now(), err
}

// write sends an encoded packet.
func (s *sockets) write(packet []byte, addr string) error {
	if addr = s.routed(addr, transport.Datagram); addr == "" {
		return nil
	}
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return err
	}
	n, err := s.udp.WriteToUDPAddrPort(packet, to)
	s.count.add(udpBytesOut, n)
	return err
}

// DialTimeout implements memberlist.Transport.
func (s *sockets) DialTimeout(addr string, limit time.Duration) (net.Conn, error) {
	return s.DialAddressTimeout(memberlist.Address{Addr: addr}, limit)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport. The timeout covers the whole
// lifetime of the connection, because memberlist sets no deadline when it writes. Connecting alone
// is limited by the shorter Config.DialTimeout. A probe may get more time; see minProbeTimeout.
func (s *sockets) DialAddressTimeout(a memberlist.Address, limit time.Duration) (net.Conn, error) {
	deadline := time.Now().Add(max(limit, s.probeLimit()))
	ctx, cancel := context.WithDeadline(s.ctx, deadline)
	defer cancel()
	addr, _ := netip.ParseAddrPort(a.Addr) // memberlist has resolved it
	to := contact{addr, s.processNamed(a.Name)}
	x, err := s.dialSecure(func() (*exchange, error) {
		c, err := s.dial(ctx, a.Addr)
		if err != nil {
			return nil, err
		}
		return &exchange{conn: c, dialed: true, minDeadline: deadline, target: to}, c.SetDeadline(deadline)
	})
	if err != nil {
		return nil, err
	}
	x.mark = streamMark(to.process)
	return x, nil
}

// dial connects within Config.DialTimeout.
func (s *sockets) dial(ctx context.Context, addr string) (*conn, error) {
	if addr = s.routed(addr, transport.Stream); addr == "" {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.EHOSTUNREACH}
	}
	raw, err := s.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	return s.track(raw, nil), nil
}

// Shutdown implements memberlist.Transport. It closes all sockets and waits for their readers.
func (s *sockets) Shutdown() error {
	s.mu.Lock()
	s.cancel()
	open := make([]*conn, 0, len(s.conns))
	for c := range s.conns {
		open = append(open, c)
	}
	s.mu.Unlock()
	err := errors.Join(s.tcp.Close(), s.udp.Close())
	for _, c := range open {
		_ = c.Conn.Close() // who uses it gets an error and closes it
	}
	s.wg.Wait()
	return err
}

// diverts reports whether something that is sent may go elsewhere, or nowhere.
func (s *sockets) diverts() bool { return s.cut != nil || s.route.Load() != nil }

// routed returns where what goes to an address is to be sent, "" for nowhere.
func (s *sockets) routed(addr string, ch transport.Channel) string {
	if s.cut != nil && s.cut(s.addr.String(), addr, ch) {
		return ""
	}
	if f := s.route.Load(); f != nil {
		return (*f)(addr)
	}
	return addr
}

// IsOwn reports whether a leads to the socket that is bound to bound and advertised as advertised.
func (s *sockets) isOwn(a netip.AddrPort) bool {
	bound := s.tcp.Addr().(*net.TCPAddr).AddrPort()
	if a == s.addr || a == netip.AddrPortFrom(bound.Addr().Unmap(), bound.Port()) {
		return true
	}
	if a.Port() != bound.Port() || !bound.Addr().IsUnspecified() {
		return false
	}
	if a.Addr().IsLoopback() || a.Addr().IsUnspecified() {
		return true
	}
	ifs, err := net.InterfaceAddrs()
	if err != nil {
		return false
	}
	for _, i := range ifs {
		if p, err := netip.ParsePrefix(i.String()); err == nil && p.Addr().Unmap() == a.Addr() {
			return true
		}
	}
	return false
}

func splitPort(hostport, otherwise string) (host, port string) {
	host, port, err := net.SplitHostPort(hostport)
	if err != nil {
		return hostport, otherwise
	}
	if n, err := strconv.Atoi(port); err == nil && n == 0 {
		port = otherwise
	}
	return host, port
}
