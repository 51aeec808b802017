//go:build long || race

package swim_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A site is a cluster of complete nodes with default timeouts, whose hosts have network faults.
type site struct {
	nw     network
	secure func(*swim.Config) // may be nil
	hosts  []*host
	byAddr sync.Map // of *host
}

// A host runs one node.
type host struct {
	name string
	addr netip.AddrPort
	tr   *swim.Transport
	node *gossip.Node
	data model.Map[string]
	logs syncBuffer // warnings and errors

	noUDPIn, noUDPOut atomic.Bool
	noTCPIn           atomic.Bool
	rejectsTCP        atomic.Bool
	suspended         atomic.Bool // nothing comes out, but connections stay open
}

// Faults for site.add.
func noUDP(h *host)     { h.noUDPIn.Store(true); h.noUDPOut.Store(true) }
func noUDPIn(h *host)   { h.noUDPIn.Store(true) }
func noUDPOut(h *host)  { h.noUDPOut.Store(true) }
func behindNAT(h *host) { h.noUDPIn.Store(true); h.noTCPIn.Store(true) }
func healthy(*host)     {}

// add starts a node whose seed is the first one.
func (s *site) add(fault func(*host)) *host {
	t := s.nw.t
	t.Helper()
	h := &host{name: fmt.Sprint("n", len(s.hosts)), addr: s.nw.NewAddr()}
	fault(h)
	s.byAddr.Store(h.addr.String(), h)
	cfg := swim.Config{Name: h.name, Bind: h.addr.String(), Logger: h.logs.logger()}
	if len(s.hosts) > 0 {
		cfg.Join = []string{s.hosts[0].addr.String()}
	}
	if s.secure != nil {
		s.secure(&cfg)
	}
	hooks := testhook.HooksOf(&cfg)
	hooks.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return s.dial(ctx, h, addr) }
	hooks.Listen = func(bind netip.AddrPort) (net.Listener, testhook.PacketConn, error) {
		tcp, udp, err := s.nw.Listen(bind)
		return hostListener{tcp, h}, hostPackets{udp, s, h}, err
	}
	var err error
	if h.tr, err = swim.Start(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	if h.node, err = gossip.Start(t.Context(), gossip.Config{Name: h.name, Transport: h.tr}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = h.node.Close() })
	if err := h.node.Attach("data", &h.data); err != nil {
		t.Fatal(err)
	}
	s.hosts = append(s.hosts, h)
	return h
}

// grow adds n nodes, and waits until the cluster has settled.
func (s *site) grow(n int, fault func(*host)) {
	s.nw.t.Helper()
	for range n {
		s.add(fault)
	}
	time.Sleep(5 * time.Second)
	for _, h := range s.hosts {
		s.awaitAll(h, transport.Alive)
	}
}

// awaitAll waits until all other running nodes list h in a state, and returns how long that took.
func (s *site) awaitAll(h *host, want transport.State) time.Duration {
	s.nw.t.Helper()
	begin := time.Now()
	for _, other := range s.hosts {
		if other != h && other.node.Err() == nil && !other.suspended.Load() {
			await(s.nw.t, other.tr, h.name, want)
		}
	}
	return time.Since(begin)
}

// staysUp checks that for a while no node lists a member in a worse state than the given one.
func (s *site) staysUp(d time.Duration, worst transport.State) {
	s.nw.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, h := range s.hosts {
			list, _ := h.tr.Members()
			for _, m := range list {
				if m.State > worst {
					s.nw.t.Fatalf("%s lists %s as %s", h.name, m.Name, m.State)
				}
			}
		}
	}
}

func (s *site) at(addr string) *host {
	h, _ := s.byAddr.Load(addr)
	return h.(*host)
}

func (s *site) dial(ctx context.Context, from *host, addr string) (net.Conn, error) {
	if s.at(addr).rejectsTCP.Load() {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	if s.at(addr).noTCPIn.Load() || from.suspended.Load() {
		select {
		case <-time.After(3 * time.Second): // the default DialTimeout
		case <-ctx.Done():
		}
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	}
	c, err := s.nw.DialFrom(ctx, from.addr, addr)
	if err != nil {
		return nil, err
	}
	return hostConn{c, from}, nil
}

type hostListener struct {
	net.Listener
	host *host
}

func (l hostListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return hostConn{c, l.host}, err
}

type hostConn struct {
	net.Conn
	host *host
}

func (c hostConn) Write(b []byte) (int, error) {
	if c.host.suspended.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c hostConn) CloseWrite() error {
	if !c.host.suspended.Load() {
		closeWrite(c.Conn)
	}
	return nil
}

type hostPackets struct {
	testhook.PacketConn
	site *site
	host *host
}

func (p hostPackets) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	if p.host.noUDPOut.Load() || p.host.suspended.Load() || p.site.at(to.String()).noUDPIn.Load() {
		return len(b), nil
	}
	return p.PacketConn.WriteToUDPAddrPort(b, to)
}

// within checks that f succeeds within a limit of virtual time.
func within(t *testing.T, limit time.Duration, what string, f func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	begin := time.Now()
	err := f(ctx)
	if took := time.Since(begin); err != nil || took > limit {
		t.Errorf("%s took %v and returned %v, want success within %v", what, took, err, limit)
	} else {
		t.Logf("%s took %v", what, took)
	}
}

// confirmAll writes a key, and waits until all members have it.
func (h *host) confirmAll(ctx context.Context) error {
	if err := h.data.Set(ctx, h.name, time.Now().String()); err != nil {
		return err
	}
	return h.node.Confirm(ctx, gossip.All)
}

func partsOf(h *host) testhook.Parts { return testhook.PartsOf(h.tr) }
