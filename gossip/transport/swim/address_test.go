package swim_test

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// TestJoinForms: a node meets its seed whichever way the seed is written. Where no port
// is given it is the node's own, so the two have different addresses then.
func TestJoinForms(t *testing.T) {
	t.Parallel()
	const v4, v6 = "127.0.0.1", "::1"
	hosts := []string{v4}
	if l, err := net.Listen("tcp", "[::1]:0"); err == nil {
		_ = l.Close()
		hosts = append(hosts, v6)
	}
	for _, tt := range []struct{ seedAt, nodeAt, join string }{
		{v4, v4, "127.0.0.1:PORT"},
		{v4, v4, "localhost:PORT"},
		{v4, v4, " 127.0.0.1:PORT"}, // of a list that was split at its commas
		{v4, v4, ":PORT"},
		{v6, v6, ":PORT"},
		{v6, v6, "[::1]:PORT"},
		{v6, v6, "[::1%lo]:PORT"}, // the zone adds nothing
		{v6, v4, "[::1]"},
		{v6, v4, "[::1]:0"},
		{v6, v4, "::1"},
		{v4, v6, "127.0.0.1"},
		{v4, v6, "localhost"},
	} {
		t.Run(tt.join, func(t *testing.T) {
			t.Parallel()
			if !slices.Contains(hosts, tt.seedAt) || !slices.Contains(hosts, tt.nodeAt) {
				t.Skip("this machine has no IPv6") // containers often have none
			}
			ports := openPorts(t, hosts...) // some forms lead to both hosts
			seed, node := fast("seed"), fast("node", strings.ReplaceAll(tt.join, "PORT", ports[v4].number()))
			ports[tt.seedAt].lend(&seed)
			if tt.seedAt == tt.nodeAt {
				node.Bind = net.JoinHostPort(tt.nodeAt, "0")
			} else {
				ports[tt.nodeAt].lend(&node)
			}
			a := start(t, seed)
			b := start(t, node)
			await(t, b, "seed", transport.Alive)
			await(t, a, "node", transport.Alive)
			reaches(t, a, b, "node")
			reaches(t, b, a, "seed")
		})
	}
}

// TestAdvertise: what Advertise lacks is that of the socket.
func TestAdvertise(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ advertise, want string }{
		{":7999", "127.0.0.1:7999"},
		{":0", "127.0.0.1:PORT"},
		{":", "127.0.0.1:PORT"},
		{"127.0.0.2:0", "127.0.0.2:PORT"},
		{"localhost:7999", "127.0.0.1:7999"},
	} {
		cfg := fast("a")
		p := openPort(t)
		p.lend(&cfg)
		cfg.Advertise = tt.advertise
		if got, want := start(t, cfg).Addr(), strings.ReplaceAll(tt.want, "PORT", p.number()); got != want {
			t.Errorf("bound to %s, Advertise %q gives %s, want %s", cfg.Bind, tt.advertise, got, want)
		}
	}
}

// TestNameOfSeedMoves: the name of a seed is looked up anew for each attempt. At first
// it has only a link-local address, which cannot be used.
func TestNameOfSeedMoves(t *testing.T) {
	names := serveNames(t, netip.MustParseAddr("fe80::1"))
	seed := start(t, fast("seed"))
	cfg := fast("node", "seed.example:"+strconv.Itoa(int(netip.MustParseAddrPort(seed.Addr()).Port())))
	node := start(t, cfg)
	testutil.Eventually(t, "an attempt has failed", func() bool { return node.Counters()["joins_failed"] > 0 })
	if n := node.Counters()["tcp_bytes_out"]; n > 0 {
		t.Errorf("%d bytes sent to a link-local address", n)
	}
	names.set(netip.MustParseAddr("127.0.0.1"))
	await(t, node, "seed", transport.Alive)
}

// dialNames connects to a name server.
type dialNames func(ctx context.Context, network, addr string) (net.Conn, error)

// names says which server this process asks for names; nil: none, and lookups fail.
var names atomic.Pointer[dialNames]

func askNames(dial dialNames) {
	if dial == nil {
		names.Store(nil)
	} else {
		names.Store(&dial)
	}
}

// routeLookups lets tests choose the name server. Look-ups outlast their tests, and read
// net.DefaultResolver: so that is set once, before all of them.
func routeLookups() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
		if dial := names.Load(); dial != nil {
			return (*dial)(ctx, network, addr)
		}
		return nil, errors.New("the test has no name server")
	}}
}

// nameServer answers every question of this process for a name with one address.
type nameServer struct {
	conn net.PacketConn
	ip   atomic.Pointer[netip.Addr]

	mu     sync.Mutex
	closed bool
	asked  sync.WaitGroup // connections that wait for an answer
}

// query is a connection to a name server, until it is closed.
type query struct {
	*net.UDPConn
	end func()
}

func (q query) Close() error {
	defer q.end()
	return q.UDPConn.Close()
}

func (s *nameServer) dial(context.Context, string, string) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, net.ErrClosed
	}
	conn, err := net.DialUDP("udp", nil, s.conn.LocalAddr().(*net.UDPAddr))
	if err != nil {
		return nil, err
	}
	s.asked.Add(1)
	return query{conn, sync.OnceFunc(s.asked.Done)}, nil
}

// close ends the server when all that was asked is answered: a look-up would wait for seconds.
func (s *nameServer) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.asked.Wait()
	s.conn.Close()
}

func (s *nameServer) set(ip netip.Addr) { s.ip.Store(&ip) }

// serveNames starts a name server on loopback, which answers this process
// until the test ends.
func serveNames(t *testing.T, ip netip.Addr) *nameServer {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &nameServer{conn: conn}
	s.set(ip)
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.serve()
	}()
	askNames(s.dial)
	t.Cleanup(func() {
		askNames(nil)
		s.close()
		<-done
	})
	return s
}

func (s *nameServer) serve() {
	const header = 12
	buf := make([]byte, 512)
	for {
		n, from, err := s.conn.ReadFrom(buf)
		if err != nil {
			return
		}
		end := header
		for end < n && buf[end] != 0 {
			end += 1 + int(buf[end])
		}
		if end += 5; end > n { // the name's end, type and class
			continue
		}
		answer := append([]byte(nil), buf[:end]...)
		answer[2], answer[3] = 0x84, 0                   // a response, by the authority
		copy(answer[4:], []byte{0, 1, 0, 0, 0, 0, 0, 0}) // one question and nothing else
		kind := uint16(1)
		ip := *s.ip.Load()
		if ip.Is6() {
			kind = 28
		}
		if binary.BigEndian.Uint16(answer[end-4:]) == kind {
			answer[7] = 1                                        // an answer:
			answer = append(answer, 0xc0, header, 0, byte(kind)) // to the name asked for
			answer = append(answer, 0, 1, 0, 0, 0, 0, 0, byte(ip.BitLen()/8))
			answer = append(answer, ip.AsSlice()...)
		}
		_, _ = s.conn.WriteTo(answer, from)
	}
}
