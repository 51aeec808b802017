package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

var clusterKey = []byte("0123456789abcdef")

// encrypted makes a node use clusterKey.
func encrypted(c *gossip.Config) { c.Key = clusterKey }

// startMany starts n nodes, named n0, n1, and so on, that use the first as their seed.
func startMany(t *testing.T, n int, opts ...fixture.Option) []*fixture.Node {
	t.Helper()
	nodes := make([]*fixture.Node, n)
	for i := range nodes {
		nodes[i] = fixture.Listen(t, fmt.Sprint("n", i), append([]fixture.Option{fixture.Join(nodes[:min(i, 1)]...)}, opts...)...)
	}
	return nodes
}

// awaitMembers waits until each node has all the others as its peers.
func awaitMembers(t *testing.T, nodes []*fixture.Node) {
	t.Helper()
	testutil.Eventually(t, "all nodes know each other", fixture.All(nodes, func(n *fixture.Node) bool { return n.Status().Peers == len(nodes)-1 }))
}

// awaitLinks waits until each node has a link to every other one.
func awaitLinks(t *testing.T, nodes []*fixture.Node) {
	t.Helper()
	testutil.Eventually(t, "all nodes have links to each other", fixture.All(nodes, func(n *fixture.Node) bool { return n.Status().Links == len(nodes)-1 }))
}

// awaitNameTaken waits until a node stops, and checks that a name conflict is the cause.
func awaitNameTaken(t *testing.T, n *fixture.Node) {
	t.Helper()
	select {
	case <-n.Done():
	case <-time.After(testutil.Timeout):
		t.Fatalf("%v is still running, want it to stop", n.Status().Self)
	}
	if err := n.Err(); !errors.Is(err, gossip.ErrNameTaken) || !errors.Is(err, gossip.ErrClosed) {
		t.Errorf("Err = %v, want ErrNameTaken and ErrClosed", err)
	}
}

// writeEverywhere writes a new key on each node, and waits until all nodes have all keys. The nodes
// start with the given number of keys, which it updates.
func writeEverywhere(t *testing.T, nodes []*fixture.Node, keys *int, when string) {
	t.Helper()
	for _, n := range nodes {
		n.Set(t, fmt.Sprint(*keys), when)
		*keys++
	}
	testutil.Eventually(t, when+": all nodes have all keys", fixture.HaveLen(*keys, nodes...))
}

// listenBoth listens for TCP and UDP on one port of a loopback address of its own. A port that is
// free for one protocol need not be free for the other.
func listenBoth(t *testing.T) (net.Listener, *net.UDPConn) {
	t.Helper()
	for range 20 {
		tcp, err := net.Listen("tcp", testutil.Loopback()+":0")
		fixture.Must(t, err)
		addr := tcp.Addr().(*net.TCPAddr)
		udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: addr.IP, Port: addr.Port})
		if err == nil {
			return tcp, udp
		}
		_ = tcp.Close()
	}
	t.Fatal("no port is free for both protocols")
	return nil, nil
}

// vacantAddr returns an address at which nothing listens. Its IP address belongs to the caller
// alone, so it stays vacant until the caller binds it.
func vacantAddr(t *testing.T) string {
	t.Helper()
	tcp, udp := listenBoth(t)
	fixture.Must(t, errors.Join(tcp.Close(), udp.Close()))
	return tcp.Addr().String()
}

// forwardPackets sends each packet that arrives on udp to an address, until udp is closed.
func forwardPackets(udp *net.UDPConn, to string) {
	addr := netip.MustParseAddrPort(to)
	buf := make([]byte, 1<<16)
	for {
		n, err := udp.Read(buf)
		if err != nil {
			return
		}
		_, _ = udp.WriteToUDPAddrPort(buf[:n], addr)
	}
}

// maxUpdate is Config.MaxUpdate in a cluster.
const maxUpdate = 12 << 20

// swimConfig returns a configuration with short intervals, which still gives probes the time that
// they need on a busy machine.
func swimConfig(name string, seeds ...*fixture.Node) swim.Config {
	cfg := swim.Config{
		Name: name, Bind: testutil.Loopback() + ":0", TCPTimeout: 2 * time.Second, MaxStream: maxUpdate + 1<<20,
		ProbeInterval: 500 * time.Millisecond, ProbeTimeout: 450 * time.Millisecond, SuspicionMult: 10,
		GossipInterval: 20 * time.Millisecond, PushPullInterval: time.Second,
		JoinInterval: 50 * time.Millisecond, JoinMax: 200 * time.Millisecond,
	}
	for _, n := range seeds {
		cfg.Join = append(cfg.Join, n.Addr())
	}
	return cfg
}

func startSwim(t *testing.T, cfg swim.Config) *swim.Transport {
	t.Helper()
	tr, err := swim.Start(t.Context(), cfg)
	fixture.Must(t, err)
	t.Cleanup(func() { _ = tr.Close(t.Context()) })
	return tr
}

// listenWith starts a node on a transport with the given configuration.
func listenWith(t *testing.T, cfg swim.Config, opts ...fixture.Option) *fixture.Node {
	t.Helper()
	return fixture.Listen(t, cfg.Name, append(opts, fixture.Transport(startSwim(t, cfg)))...)
}

// A cluster is a set of nodes with customized transports and a shared registry.
type cluster struct {
	t         *testing.T
	configure func(*swim.Config)
	opts      []fixture.Option
	registry  *prometheus.Registry
	nodes     []*fixture.Node
	written   int // number of keys
}

// startCluster starts the nodes and waits until they know each other. The options see the node's
// *swim.Transport in Config.Transport.
func startCluster(t *testing.T, size int, configure func(*swim.Config), opts ...fixture.Option) *cluster {
	t.Helper()
	c := &cluster{t: t, configure: configure, opts: opts, registry: prometheus.NewRegistry()}
	for range size {
		c.add()
	}
	awaitMembers(t, c.nodes)
	return c
}

// add starts one more node.
func (c *cluster) add() *fixture.Node {
	c.t.Helper()
	cfg := swimConfig(fmt.Sprint("n", len(c.nodes)), c.nodes[:min(len(c.nodes), 1)]...)
	c.configure(&cfg)
	tr := startSwim(c.t, cfg)
	base := func(cfg *gossip.Config) { cfg.Transport, cfg.Metrics, cfg.MaxUpdate = tr, c.registry, maxUpdate }
	n := fixture.Listen(c.t, cfg.Name, append([]fixture.Option{base}, c.opts...)...)
	c.nodes = append(c.nodes, n)
	return n
}

// converge spreads 100 writes over the nodes, and returns how long it takes until all have them.
func (c *cluster) converge() time.Duration {
	c.t.Helper()
	start := time.Now()
	for range 100 {
		c.written++
		c.nodes[c.written%len(c.nodes)].Set(c.t, fmt.Sprint(c.written), "v")
	}
	testutil.Eventually(c.t, "all nodes have all writes", fixture.HaveLen(c.written, c.nodes...))
	return time.Since(start)
}

// checkHealthy checks that the cluster converges, and that none of its nodes is considered failed.
// It logs the time next to a baseline.
func (c *cluster) checkHealthy(baseline time.Duration) {
	c.t.Helper()
	c.t.Logf("converged in %v, and in %v when undisturbed", c.converge().Round(time.Millisecond), baseline.Round(time.Millisecond))
	for _, n := range c.nodes {
		for _, m := range n.Members() {
			if len(m.Name) == 2 && m.Name[0] == 'n' && m.State > transport.Suspect {
				c.t.Errorf("%s sees %s as %v, want alive or suspect", n.Name, m.Name, m.State)
			}
		}
	}
}

// transportCount returns the sum of a transport counter over all nodes.
func (c *cluster) transportCount(counter string) float64 {
	return fixture.Sum(c.t, c.registry, "scuttlebutt_transport_total", fmt.Sprintf("counter=%q", counter))
}

// dropped returns the number of messages that all nodes have dropped for a reason.
func (c *cluster) dropped(reason string) float64 {
	return fixture.Sum(c.t, c.registry, "scuttlebutt_dropped_total", fmt.Sprintf("reason=%q", reason))
}
