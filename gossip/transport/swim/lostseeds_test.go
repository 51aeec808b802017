//go:build long || race

// CI runs these tests only with the race detector.

package swim_test

import (
	"context"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var seedRestarts = flag.Int("seed-restarts", 1, "how often to repeat each restart of all seeds")

// A seedLayout describes a cluster whose nodes share one list of seeds.
type seedLayout struct {
	seeds, others int
	stored        bool // the seeds have directories
	moving        bool // a seed's name resolves only while it runs, and to a new address each time
	aliased       bool // the names resolve to addresses that the seeds do not advertise
	dropping      bool // the other nodes' dials to a stopped seed time out
	slowDetector  bool
	forgotten     bool // the seeds are down for longer than RemoveAfter
}

// A seededCluster runs complete nodes with default timeouts, apart from joinTimeout.
type seededCluster struct {
	nw          network
	layout      seedLayout
	joinTimeout time.Duration
	dir         string
	records     sync.Map      // of netip.AddrPort, by name
	aliases     sync.Map      // of addresses, by alias
	nodes       []*seededNode // the seeds come first
}

type seededNode struct {
	addr netip.AddrPort
	tr   *swim.Transport
	node *gossip.Node
	data model.Map[string]
	live model.PresenceMap[string]
}

func startSeeded(nw network, layout seedLayout, joinTimeout time.Duration) *seededCluster {
	c := &seededCluster{nw: nw, layout: layout, joinTimeout: joinTimeout, dir: nw.t.TempDir()}
	for i := range layout.seeds + layout.others {
		c.nodes = append(c.nodes, c.start(i, nw.NewAddr()))
	}
	return c
}

func (c *seededCluster) start(i int, addr netip.AddrPort) *seededNode {
	t := c.nw.t
	cfg := c.nw.defaults(fmt.Sprint("n", i))
	cfg.Bind = addr.String()
	for seed := range c.layout.seeds {
		cfg.Join = append(cfg.Join, fmt.Sprint("n", seed))
	}
	if c.layout.slowDetector {
		cfg.ProbeInterval = gossip.DetectorWAN().ProbeInterval
	}
	testhook.HooksOf(&cfg).ResolveHost = c.resolve
	testhook.HooksOf(&cfg).Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		return c.dial(ctx, addr, c.layout.dropping && i >= c.layout.seeds)
	}
	listed := addr
	if c.layout.aliased {
		listed = netip.AddrPortFrom(netip.MustParseAddr("127.9.9.9"), uint16(i+1))
		c.aliases.Store(listed.String(), addr.String())
	}
	c.records.Store(cfg.Name, listed)

	n := &seededNode{addr: addr}
	var err error
	n.tr, err = swim.Start(t.Context(), cfg)
	fixture.Must(t, err)
	nodeCfg := gossip.Config{Name: cfg.Name, Transport: n.tr, JoinTimeout: c.joinTimeout}
	if c.layout.stored && i < c.layout.seeds {
		nodeCfg.Dir = filepath.Join(c.dir, cfg.Name)
	}
	n.node, err = gossip.Start(t.Context(), nodeCfg)
	fixture.Must(t, err)
	t.Cleanup(func() { _ = n.node.Close() })
	fixture.Must(t, n.node.Attach("data", &n.data))
	fixture.Must(t, n.node.Attach("live", &n.live))
	return n
}

func (c *seededCluster) resolve(_ context.Context, name string, _ uint16) ([]netip.AddrPort, error) {
	if literal, err := netip.ParseAddrPort(name); err == nil {
		return []netip.AddrPort{literal}, nil
	}
	addr, ok := c.records.Load(name)
	if !ok {
		return nil, &net.DNSError{Name: name, Err: "no such host"}
	}
	return []netip.AddrPort{addr.(netip.AddrPort)}, nil
}

func (c *seededCluster) dial(ctx context.Context, addr string, dropping bool) (net.Conn, error) {
	if target, ok := c.aliases.Load(addr); ok {
		addr = target.(string)
	}
	conn, err := c.nw.Dial(ctx, addr)
	if err == nil || !dropping {
		return conn, err
	}
	select {
	case <-time.After(3 * time.Second): // the default DialTimeout
	case <-ctx.Done():
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
}

// restartSeeds restarts all seeds, and returns a key that every other node wrote while they were down.
func (c *seededCluster) restartSeeds(crash bool, downtime time.Duration) (key string) {
	t := c.nw.t
	for i, n := range c.nodes[:c.layout.seeds] {
		if crash {
			kill(n.tr)
			_ = n.node.Close()
		} else {
			fixture.Must(t, n.node.Leave(t.Context()))
		}
		if c.layout.moving {
			c.records.Delete(fmt.Sprint("n", i))
		}
	}
	key = time.Now().String()
	for _, n := range c.nodes[c.layout.seeds:] {
		fixture.Must(t, n.data.Set(t.Context(), key, "v"))
		fixture.Must(t, n.live.Set(t.Context(), "service", "v"))
	}
	time.Sleep(downtime)
	for i, n := range c.nodes[:c.layout.seeds] {
		addr := n.addr
		if c.layout.moving {
			addr = c.nw.NewAddr()
		}
		c.nodes[i] = c.start(i, addr)
	}
	return key
}

// checkRestarts restarts the seeds in each way, and calls check for each seed as soon as it is synced.
func (c *seededCluster) checkRestarts(check func(n *seededNode, key, restart string)) {
	t := c.nw.t
	downtimes := []time.Duration{10 * time.Millisecond, 3 * time.Second, 15 * time.Second, time.Minute}
	if c.layout.forgotten {
		downtimes = []time.Duration{12 * time.Minute}
	}
	for _, downtime := range slices.Repeat(downtimes, *seedRestarts) {
		for _, crash := range []bool{false, true} {
			time.Sleep(30 * time.Second) // the frequent exchanges after a join end
			key := c.restartSeeds(crash, downtime)
			var wg sync.WaitGroup
			for _, n := range c.nodes[:c.layout.seeds] {
				wg.Go(func() {
					if err := n.node.Synced(t.Context()); err != nil {
						t.Error(err)
					}
					check(n, key, fmt.Sprintf("down for %v, crashed: %v", downtime, crash))
				})
			}
			wg.Wait()
		}
	}
}

// Seeds that restart together are synced only with the data of the running members.
func TestRestartedSeedsAwaitSurvivors(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) { checkSeedsAwaitSurvivors(t, nw, seedLayout{seeds: 3, others: 2}) })
}

func checkSeedsAwaitSurvivors(t *testing.T, nw network, layout seedLayout) {
	startSeeded(nw, layout, 0).checkRestarts(func(n *seededNode, key, restart string) {
		if _, ok := n.data.Get(key); !ok || n.live.Len() != layout.others {
			t.Errorf("%s: a synced seed has the key: %v, and %d services; want true and %d", restart, ok, n.live.Len(), layout.others)
		}
	})
}

// The start of a whole cluster takes five seconds longer than joining one, or JoinTimeout if that
// is shorter.
func TestColdStartDelay(t *testing.T) {
	t.Parallel()
	const usual = 3 * time.Second // any start may need a few gossip rounds
	for joinTimeout, limit := range map[time.Duration]time.Duration{time.Second: usual + time.Second, 0: usual + 5*time.Second, time.Hour: usual + 5*time.Second} {
		virtual(t, func(t *testing.T, nw network) {
			began := time.Now()
			for _, n := range startSeeded(nw, seedLayout{seeds: 1, others: 3}, joinTimeout).nodes {
				fixture.Must(t, n.node.Synced(t.Context()))
			}
			if took := time.Since(began); took > limit {
				t.Errorf("with JoinTimeout %v, the cluster was synced after %v, want at most %v", joinTimeout, took, limit)
			}
		})
	}
}

// The members of a large cluster share the work of dialing a lost seed, and do not log their attempts.
func TestLostSeedCostsLittle(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		const members = 30
		seed := start(t, nw.defaults("seed"))
		var dials, discoveries atomic.Int64
		var logs syncBuffer
		for i := range members {
			cfg := nw.defaults(fmt.Sprint("n", i))
			cfg.Logger = logs.logger()
			cfg.Discover = func(context.Context) ([]string, error) {
				discoveries.Add(1)
				return []string{seed.Addr()}, nil
			}
			testhook.HooksOf(&cfg).Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				if addr == seed.Addr() {
					dials.Add(1)
				}
				return nw.Dial(ctx, addr)
			}
			start(t, cfg)
		}
		time.Sleep(30 * time.Second)
		fixture.Must(t, seed.Close(t.Context()))
		time.Sleep(10 * time.Second)
		dials.Store(0)
		discoveries.Store(0)
		time.Sleep(time.Minute)
		if got := dials.Load() / 60; got < 6 || got > 14 {
			t.Errorf("the seed got %d dials a second, want about 10", got)
		}
		if got := discoveries.Load() / members; got > 8 {
			t.Errorf("each member called Discover %d times a minute, want at most 8", got)
		}
		if got := logs.lines("level="); len(got) > members {
			t.Errorf("the members logged %q, want at most one warning each", got)
		}
	})
}
