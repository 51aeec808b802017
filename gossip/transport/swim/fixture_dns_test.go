package swim_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// dnsDialer connects to a name server.
type dnsDialer func(ctx context.Context, network, addr string) (net.Conn, error)

// currentDNS is the name server that this process uses. If it is nil, lookups fail.
var currentDNS atomic.Pointer[dnsDialer]

func useDNS(dial dnsDialer) {
	if dial == nil {
		currentDNS.Store(nil)
	} else {
		currentDNS.Store(&dial)
	}
}

// routeLookups lets tests choose the name server. Lookups outlast their tests and read
// net.DefaultResolver, so that is set only once, before all tests.
func routeLookups() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
		if dial := currentDNS.Load(); dial != nil {
			return (*dial)(ctx, network, addr)
		}
		return nil, errors.New("the test has no name server")
	}}
}

// nameServer answers every DNS query with the same address or SRV records. Names that start with
// "missing" do not exist, and queries for those that start with "mute" block until the server closes.
type nameServer struct {
	conn net.PacketConn
	ip   atomic.Pointer[netip.Addr]
	srv  atomic.Pointer[[]net.SRV]

	closing chan struct{} // closed by close

	mu     sync.Mutex
	closed bool
	open   sync.WaitGroup // open dnsConns
}

// dnsConn is a connection to a nameServer that reports when it is closed.
type dnsConn struct {
	*net.UDPConn
	done    func()
	closing <-chan struct{}
}

func (c dnsConn) Write(query []byte) (int, error) {
	if bytes.HasPrefix(query[dnsHeader+1:], []byte("mute")) {
		<-c.closing
		return 0, net.ErrClosed
	}
	return c.UDPConn.Write(query)
}

func (c dnsConn) Close() error {
	defer c.done()
	return c.UDPConn.Close()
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
	s.open.Add(1)
	return dnsConn{conn, sync.OnceFunc(s.open.Done), s.closing}, nil
}

// close stops the server once all queries are answered. An unanswered lookup would wait for
// seconds.
func (s *nameServer) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	close(s.closing)
	s.open.Wait()
	s.conn.Close()
}

func (s *nameServer) set(ip netip.Addr) { s.ip.Store(&ip) }

func (s *nameServer) setSRV(records ...net.SRV) { s.srv.Store(&records) }

// serveNames starts a name server on loopback, which this process uses until the test ends.
func serveNames(t *testing.T, ip netip.Addr) *nameServer {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &nameServer{conn: conn, closing: make(chan struct{})}
	s.set(ip)
	s.setSRV()
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.serve()
	}()
	useDNS(s.dial)
	t.Cleanup(func() {
		useDNS(nil)
		s.close()
		<-done
	})
	return s
}

func (s *nameServer) serve() {
	buf := make([]byte, 512)
	for {
		n, from, err := s.conn.ReadFrom(buf)
		if err != nil {
			return
		}
		end := dnsHeader
		for end < n && buf[end] != 0 {
			end += 1 + int(buf[end])
		}
		if end += 5; end > n { // the end of the name, the type, and the class
			continue
		}
		answer := append([]byte(nil), buf[:end]...)
		answer[2], answer[3] = 0x84, 0                   // an authoritative response
		copy(answer[4:], []byte{0, 1, 0, 0, 0, 0, 0, 0}) // one question and no records
		kind := uint16(1)
		ip := *s.ip.Load()
		if ip.Is6() {
			kind = 28
		}
		switch asked := binary.BigEndian.Uint16(answer[end-4:]); {
		case bytes.HasPrefix(answer[dnsHeader+1:], []byte("missing")):
			answer[3] = 3 // no such name
		case asked == typeSRV:
			for _, r := range *s.srv.Load() {
				answer[7]++
				answer = appendSRV(append(answer, 0xc0, dnsHeader), r)
			}
		case asked == kind:
			answer[7] = 1                                           // one answer
			answer = append(answer, 0xc0, dnsHeader, 0, byte(kind)) // a pointer to the name in the question
			answer = append(answer, 0, 1, 0, 0, 0, 0, 0, byte(ip.BitLen()/8))
			answer = append(answer, ip.AsSlice()...)
		}
		_, _ = s.conn.WriteTo(answer, from)
	}
}

const (
	dnsHeader = 12 // bytes
	typeSRV   = 33
)

// appendSRV appends the part of an SRV record that follows its name.
func appendSRV(b []byte, r net.SRV) []byte {
	data := binary.BigEndian.AppendUint16(nil, r.Priority)
	data = binary.BigEndian.AppendUint16(data, r.Weight)
	data = binary.BigEndian.AppendUint16(data, r.Port)
	for label := range strings.FieldsFuncSeq(r.Target, func(c rune) bool { return c == '.' }) {
		data = append(append(data, byte(len(label))), label...)
	}
	data = append(data, 0)
	return append(append(b, 0, typeSRV, 0, 1, 0, 0, 0, 0, 0, byte(len(data))), data...)
}
