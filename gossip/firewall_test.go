package gossip_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// firewall leads to a node. It can drop what goes over the connections that are open, and
// tells neither end; new ones go through.
type firewall struct {
	addr string
	wg   sync.WaitGroup

	mu      sync.Mutex
	dropped chan struct{} // closed when what is open now leads nowhere
}

// newFirewall starts a firewall in front of a node that will listen at the address it returns.
func newFirewall(t *testing.T) (f *firewall, bind string) {
	t.Helper()
	tcp, udp := listenBoth(t)
	f, bind = &firewall{addr: tcp.Addr().String(), dropped: make(chan struct{})}, vacantAddr(t)
	f.wg.Go(func() { f.packets(udp, bind) })
	f.wg.Go(func() { f.streams(tcp, bind) })
	t.Cleanup(func() {
		_, _ = tcp.Close(), udp.Close()
		f.drop()
		f.wg.Wait()
	})
	return f, bind
}

func (f *firewall) packets(udp net.PacketConn, to string) {
	addr, _ := net.ResolveUDPAddr("udp", to)
	buf := make([]byte, 1<<16)
	for {
		n, _, err := udp.ReadFrom(buf)
		if err != nil {
			return
		}
		_, _ = udp.WriteTo(buf[:n], addr)
	}
}

func (f *firewall) streams(tcp net.Listener, to string) {
	for {
		near, err := tcp.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", to)
		if err != nil {
			_ = near.Close()
			continue
		}
		f.mu.Lock()
		dropped := f.dropped
		f.mu.Unlock()
		f.wg.Go(func() { carry(near, far, dropped) })
		f.wg.Go(func() { carry(far, near, dropped) })
	}
}

// carry takes bytes from one connection to another until they are dropped: from then on it
// reads them, and keeps both open for as long as the sender does.
func carry(to, from net.Conn, dropped chan struct{}) {
	defer from.Close()
	buf := make([]byte, 1<<16)
	for {
		n, err := from.Read(buf)
		select {
		case <-dropped:
		default:
			if _, werr := to.Write(buf[:n]); err != nil || werr != nil {
				_ = to.Close()
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// drop has all connections that are open now lead nowhere.
func (f *firewall) drop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.dropped)
	f.dropped = make(chan struct{})
}

// Writes arrive again soon after a firewall has begun to drop what goes over the open
// connections of two nodes, whichever of them writes.
func TestFirewallDropsLinks(t *testing.T) {
	t.Parallel()
	var nodes []*gossip.Node
	var maps []*model.Map[string]
	var walls []*firewall
	var seeds []string
	for _, name := range []string{"a", "b"} {
		wall, bind := newFirewall(t)
		tr, err := swim.Start(t.Context(), swim.Config{
			Name: name, Cluster: "scuttlebutt", Bind: bind, Advertise: wall.addr, Join: seeds,
			TCPTimeout: time.Second, // a tenth of the default
		})
		if err != nil {
			t.Fatal(err)
		}
		node, err := gossip.Start(context.Background(), gossip.Config{Name: name, Transport: tr})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { node.Close() })
		m := new(model.Map[string])
		if err := node.Attach("s", m); err != nil {
			t.Fatal(err)
		}
		nodes, maps, walls, seeds = append(nodes, node), append(maps, m), append(walls, wall), append(seeds, wall.addr)
	}
	for writer, reader := range []int{1, 0} {
		testutil.Eventually(t, "there are links", func() bool { return nodes[0].Status().Links == 1 && nodes[1].Status().Links == 1 })
		for _, w := range walls {
			w.drop()
		}
		key := nodes[writer].Status().Self.Node
		if err := maps[writer].Set(t.Context(), key, "v"); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, "the other node has what "+key+" wrote", func() bool { _, ok := maps[reader].Get(key); return ok })
	}
}
