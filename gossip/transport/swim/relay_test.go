package swim_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/internal/testenv"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// tape records what nodes send over sockets, by relays in front of them.
type tape struct {
	nw network
	wg sync.WaitGroup

	mu      sync.Mutex
	relays  map[string]string // what leads to an address
	packets [][]byte
	streams []*speech // of who connected
	answers []*speech
}

// speech is what one side said on a connection.
type speech struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (s *speech) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.buf.Write(b)
}

func (s *speech) bytes() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return bytes.Clone(s.buf.Bytes())
}

func newTape(nw network) *tape {
	r := &tape{nw: nw, relays: map[string]string{}}
	nw.t.Cleanup(r.wg.Wait) // relays are closed before: cleanups run last in, first out
	return r
}

// record has tr send everything through relays, which it gets one of itself.
func (r *tape) record(tr *swim.Transport) {
	r.relay(tr.Addr())
	tr.Route(func(addr string) string {
		r.mu.Lock()
		defer r.mu.Unlock()
		if relay, ok := r.relays[addr]; ok {
			return relay
		}
		return addr
	})
}

// relay starts a relay in front of an address and returns where it listens.
func (r *tape) relay(addr string) string {
	r.nw.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if at, ok := r.relays[addr]; ok {
		return at
	}
	tcp, udp := r.nw.listen()
	r.relays[addr] = tcp.Addr().String()
	r.wg.Go(func() { r.relayPackets(udp, addr) })
	r.wg.Go(func() { r.relayStreams(tcp, addr) })
	return tcp.Addr().String()
}

func (r *tape) relayPackets(udp *testenv.PacketConn, addr string) {
	to := netip.MustParseAddrPort(addr)
	buf := make([]byte, 1<<16)
	for {
		n, _, err := udp.ReadFromUDPAddrPort(buf)
		if err != nil {
			return
		}
		r.mu.Lock()
		r.packets = append(r.packets, bytes.Clone(buf[:n]))
		r.mu.Unlock()
		_, _ = udp.WriteToUDPAddrPort(buf[:n], to)
	}
}

func (r *tape) relayStreams(tcp net.Listener, addr string) {
	for {
		c, err := tcp.Accept()
		if err != nil {
			return
		}
		s, answer := &speech{}, &speech{}
		r.mu.Lock()
		r.streams = append(r.streams, s)
		r.answers = append(r.answers, answer)
		r.mu.Unlock()
		r.wg.Go(func() {
			defer c.Close()
			to, err := r.nw.Dial(context.Background(), addr)
			if err != nil {
				return
			}
			defer to.Close()
			limit := time.Now().Add(testutil.Timeout)
			_, _ = c.SetDeadline(limit), to.SetDeadline(limit)
			r.wg.Go(func() {
				_, _ = io.Copy(io.MultiWriter(s, to), c)
				closeWrite(to)
			})
			_, _ = io.Copy(io.MultiWriter(answer, c), to)
		})
	}
}

// recorded returns copies of everything so far that was sent in packets, and by who
// connected.
func (r *tape) recorded() (packets, streams [][]byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append(packets, r.packets...), said(r.streams)
}

// answered returns copies of what was answered on connections so far.
func (r *tape) answered() [][]byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return said(r.answers)
}

func said(speeches []*speech) (list [][]byte) {
	for _, s := range speeches {
		if b := s.bytes(); len(b) > 0 {
			list = append(list, b)
		}
	}
	return list
}

func closeWrite(c net.Conn) { _ = c.(interface{ CloseWrite() error }).CloseWrite() }
