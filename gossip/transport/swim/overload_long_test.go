//go:build long

package swim_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// A fleet is a cluster of complete nodes with default timeouts, whose outgoing connections are counted.
type fleet struct {
	nw    network
	addrs []netip.AddrPort
	nodes []*gossip.Node

	open, peak, dials atomic.Int64 // connections of all nodes: now, at most, and in total
}

func newFleet(nw network, size int) *fleet {
	f := &fleet{nw: nw, nodes: make([]*gossip.Node, size)}
	for range size {
		f.addrs = append(f.addrs, nw.NewAddr())
	}
	nw.t.Cleanup(func() { f.stop(0) })
	return f
}

// start starts the nodes from the given index on, all at once. Their seed is the first node.
func (f *fleet) start(from int) {
	t := f.nw.t
	errs := make([]error, len(f.nodes))
	var wg sync.WaitGroup
	for i := from; i < len(f.nodes); i++ {
		cfg := f.nw.attach(swim.Config{
			Name: fmt.Sprint("n", i), Bind: f.addrs[i].String(), Join: []string{f.addrs[0].String()},
			MaxStream: 16 << 20,
		})
		testhook.HooksOf(&cfg).Dial = f.dial
		wg.Go(func() {
			tr, err := swim.Start(t.Context(), cfg)
			if err == nil {
				f.nodes[i], err = gossip.Start(t.Context(), gossip.Config{
					Name: cfg.Name, Transport: tr, Logger: slog.New(slog.DiscardHandler),
				})
			}
			errs[i] = err
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// stop crashes the nodes from the given index on.
func (f *fleet) stop(from int) {
	for _, n := range f.nodes[from:] {
		if n != nil {
			_ = n.Close()
		}
	}
}

func (f *fleet) dial(ctx context.Context, addr string) (net.Conn, error) {
	f.dials.Add(1)
	c, err := f.nw.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	for open := f.open.Add(1); ; {
		if peak := f.peak.Load(); open <= peak || f.peak.CompareAndSwap(peak, open) {
			return countedConn{c, sync.OnceFunc(func() { f.open.Add(-1) })}, nil
		}
	}
}

type countedConn struct {
	net.Conn
	uncount func()
}

func (c countedConn) CloseWrite() error { closeWrite(c.Conn); return nil }
func (c countedConn) Close() error      { c.uncount(); return c.Conn.Close() }

// perNode divides a total by the number of nodes.
func (f *fleet) perNode(total int64) float64 { return float64(total) / float64(len(f.nodes)) }

// unsettled returns how the cluster differs from an idle one, or "" if it does not.
func (f *fleet) unsettled() string {
	var kept int64
	for _, n := range f.nodes {
		s := n.Status()
		if !s.Synced || s.Peers != len(f.nodes)-1 {
			return fmt.Sprintf("%s has %d peers, and Synced is %t", s.Self.Node, s.Peers, s.Synced)
		}
		kept += int64(s.Links)
	}
	if extra := f.perNode(f.open.Load() - kept/2); extra > 1 {
		return fmt.Sprintf("there are %.1f connections per node besides the kept links", extra)
	}
	return ""
}

// lag delays all traffic while during runs, and for d afterward.
func (f *fleet) lag(tcp, udp, d time.Duration, during func()) {
	f.nw.SetLag(tcp, udp)
	during()
	time.Sleep(d)
	f.nw.SetLag(0, 0)
}

var overloadNodes = flag.Int("overload-nodes", 36, "the size of the larger cluster in TestOverload")

// Late answers lead to few connections, whatever the size of the cluster, and it is idle again soon
// after they end. On a node that is short of processor time, UDP is much later than TCP.
func TestOverload(t *testing.T) {
	const (
		maxOpen   = 13               // connections that a node has opened, on average
		maxDials  = 40               // per node, until the cluster has settled
		maxSettle = 25 * time.Second // a member that was declared failed may have to wait for a redial
	)
	for _, size := range []int{18, *overloadNodes} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				f := newFleet(nw, size)
				for _, phase := range []struct {
					name string
					run  func()
				}{
					{"slow start", func() { f.lag(200*time.Millisecond, 1500*time.Millisecond, 8*time.Second, func() { f.start(0) }) }},
					{"slowdown", func() { f.lag(400*time.Millisecond, 3*time.Second, 12*time.Second, func() {}) }},
					{"pause", func() { f.lag(8*time.Second, 8*time.Second, 8*time.Second, func() {}) }},
					{"mass restart", func() { f.stop(size / 2); f.start(size / 2) }},
				} {
					f.peak.Store(0)
					f.dials.Store(0)
					phase.run()
					end := time.Now()
					for time.Sleep(time.Second); f.unsettled() != ""; time.Sleep(time.Second) {
						if time.Since(end) >= maxSettle {
							t.Fatalf("%v after the %s, %s", maxSettle, phase.name, f.unsettled())
						}
					}
					open, dials := f.perNode(f.peak.Load()), f.perNode(f.dials.Load())
					t.Logf("%s: up to %.1f connections and %.1f dials per node; settled after %v", phase.name, open, dials, time.Since(end))
					if open > maxOpen || dials > maxDials {
						t.Errorf("%s: want at most %d connections and %d dials", phase.name, maxOpen, maxDials)
					}
				}
			})
		})
	}
}
