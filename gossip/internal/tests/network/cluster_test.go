package network

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// fleet is a cluster on real sockets, for hostile peers to disturb.
type fleet struct {
	t        *testing.T
	registry *prometheus.Registry
	nodes    []*gossip.Node
	maps     []*model.Map[string]
	written  int

	over func(*swim.Transport) transport.Transport // what nodes use
}

// startFleet starts nodes whose sockets and membership are set up by change, and
// waits until they know each other.
func startFleet(t *testing.T, size int, change func(*swim.Config)) *fleet {
	t.Helper()
	return startFleetOver(t, size, change, func(s *swim.Transport) transport.Transport { return s })
}

func startFleetOver(t *testing.T, size int, change func(*swim.Config), over func(*swim.Transport) transport.Transport) *fleet {
	t.Helper()
	f := &fleet{t: t, registry: prometheus.NewRegistry(), over: over}
	for i := range size {
		f.start(fmt.Sprintf("n%d", i), change)
	}
	testutil.Eventually(t, "all know all", func() bool {
		for _, n := range f.nodes {
			if n.Status().Peers != size-1 {
				return false
			}
		}
		return true
	})
	return f
}

func (f *fleet) start(name string, change func(*swim.Config)) {
	f.t.Helper()
	cfg := swimConfig(name)
	if len(f.nodes) > 0 {
		cfg.Join = []string{f.addr(0)}
	}
	change(&cfg)
	n, err := gossip.Start(f.t.Context(), gossip.Config{
		Name: name, Transport: f.over(startSwim(f.t, cfg)), Metrics: f.registry, MaxUpdate: maxUpdate,
	})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { _ = n.Close() })
	m := new(model.Map[string])
	if err := n.Attach("s", m); err != nil {
		f.t.Fatal(err)
	}
	f.nodes, f.maps = append(f.nodes, n), append(f.maps, m)
}

// maxUpdate is what the nodes of a fleet take, in bytes.
const maxUpdate = 12 << 20

// swimConfig is that of a node which notices soon what takes the defaults long, but
// gives probes the time that they need on a busy machine.
func swimConfig(name string) swim.Config {
	return swim.Config{
		Name: name, Bind: testutil.Loopback() + ":0", TCPTimeout: 2 * time.Second, MaxStream: maxUpdate + 1<<20,
		ProbeInterval: 500 * time.Millisecond, ProbeTimeout: 450 * time.Millisecond, SuspicionMult: 10,
		GossipInterval: 20 * time.Millisecond, PushPullInterval: time.Second,
		JoinInterval: 50 * time.Millisecond, JoinMax: 200 * time.Millisecond,
	}
}

func startSwim(t *testing.T, cfg swim.Config) *swim.Transport {
	t.Helper()
	tr, err := swim.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tr.Close(t.Context()) })
	return tr
}

func (f *fleet) addr(i int) string { return f.nodes[i].Status().Addr }

// converge writes 100 keys all over the fleet and returns how long it takes until
// every node has all.
func (f *fleet) converge() time.Duration {
	f.t.Helper()
	start := time.Now()
	for range 100 {
		f.written++
		if err := f.maps[f.written%len(f.maps)].Set(f.t.Context(), fmt.Sprint(f.written), "v"); err != nil {
			f.t.Fatal(err)
		}
	}
	testutil.Eventually(f.t, "all nodes have all writes", func() bool {
		for _, m := range f.maps {
			if m.Len() != f.written {
				return false
			}
		}
		return true
	})
	return time.Since(start)
}

// undisturbed fails the test when the fleet does not converge, or takes one of its nodes for failed.
func (f *fleet) undisturbed(before time.Duration) {
	f.t.Helper()
	now := f.converge()
	f.t.Logf("converged in %v, without the attack in %v", now.Round(time.Millisecond), before.Round(time.Millisecond))
	for i, n := range f.nodes {
		for _, m := range n.Members() {
			if len(m.Name) == 2 && m.Name[0] == 'n' && m.State > transport.Suspect {
				f.t.Errorf("n%d takes %s for %v", i, m.Name, m.State)
			}
		}
	}
}

// counted returns a metric, summed over all nodes, for one value of its last label
// by name but node.
func (f *fleet) counted(metric, label string) float64 {
	f.t.Helper()
	families, err := f.registry.Gather()
	if err != nil {
		f.t.Fatal(err)
	}
	sum := 0.0
	for _, family := range families {
		if family.GetName() != metric {
			continue
		}
		for _, m := range family.GetMetric() {
			for _, l := range m.GetLabel() {
				if l.GetName() != "node" && l.GetValue() == label {
					sum += m.GetCounter().GetValue()
				}
			}
		}
	}
	return sum
}

// heap returns the size of the live heap. Tests that assert on it run in [testutil.Subprocess].
func heap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// A network is cut in two, for membership too: each side takes the other for
// failed, and goes on. When it heals all see each other again and become equal.
func TestPartition(t *testing.T) {
	t.Parallel()
	var sides atomic.Pointer[map[string]int] // by address; nil: not cut
	f := startFleet(t, 4, func(c *swim.Config) {
		c.ProbeInterval, c.ProbeTimeout, c.SuspicionMult = 200*time.Millisecond, 100*time.Millisecond, 3
		c.RedialInterval = 200 * time.Millisecond
		c.Cut = func(from, to string, _ transport.Channel) bool {
			side := sides.Load()
			return side != nil && (*side)[from] != (*side)[to]
		}
	})
	f.converge()
	cut := map[string]int{}
	for i := range f.nodes {
		cut[f.addr(i)] = i % 2
	}
	sides.Store(&cut)
	f.sees("each side takes the other for failed", func(i, j int) transport.State {
		if i%2 == j%2 {
			return transport.Alive
		}
		return transport.Failed
	})
	for i, m := range f.maps {
		if err := m.Set(t.Context(), fmt.Sprint("side", i%2), fmt.Sprint("by n", i)); err != nil {
			t.Fatal(err)
		}
	}
	f.written += 2
	testutil.Eventually(t, "each side agrees", func() bool {
		return f.nodes[0].Status().Spaces[0] == f.nodes[2].Status().Spaces[0] && f.nodes[1].Status().Spaces[0] == f.nodes[3].Status().Spaces[0]
	})
	for i, m := range f.maps {
		if _, ok := m.Get(fmt.Sprint("side", 1-i%2)); ok {
			t.Errorf("n%d has a write of the other side", i)
		}
	}

	sides.Store(nil)
	begin := time.Now()
	f.sees("all are alive again", func(int, int) transport.State { return transport.Alive })
	t.Logf("all see each other %v after the healing", time.Since(begin).Round(time.Millisecond))
	f.converge()
	testutil.Eventually(t, "all are equal", func() bool {
		want := f.nodes[0].Status().Spaces[0]
		for _, n := range f.nodes {
			if s := n.Status(); !s.Clean || s.Spaces[0] != want {
				return false
			}
		}
		return true
	})
}

// sees waits until each node sees each other one in the state that want returns.
func (f *fleet) sees(what string, want func(i, j int) transport.State) {
	f.t.Helper()
	testutil.Eventually(f.t, what, func() bool {
		for i, n := range f.nodes {
			for _, m := range n.Members() {
				var j int
				if _, err := fmt.Sscanf(m.Name, "n%d", &j); err != nil {
					f.t.Fatal(err)
				}
				if m.State != want(i, j) {
					return false
				}
			}
		}
		return true
	})
}
