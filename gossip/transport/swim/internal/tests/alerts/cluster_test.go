//go:build system

package alerts

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const week = 7 * 24 * time.Hour

// defaults leaves a node with only its name, address, seeds, key, directory, and metrics.
var defaults gossip.Config

// A cluster is a set of nodes that Prometheus scrapes as one job.
type cluster struct {
	world  *world
	job    string // empty if it is not scraped
	cfg    gossip.Config
	dir    string
	data   *ledger
	memnet *memnet.Network // nil if the nodes use the real transport

	// For the real transport.
	seeds    []string // the names of nodes
	addrs    map[string]netip.AddrPort
	secure   func(*swim.Config)
	firewall firewall

	mu     sync.Mutex
	latest map[string]*process
}

// A process is one run of a node.
type process struct {
	cluster  *cluster
	cfg      gossip.Config
	node     *gossip.Node
	registry *prometheus.Registry
	data     model.Map[string]
}

func (w *world) newCluster(job string, cfg gossip.Config) *cluster {
	c := &cluster{world: w, job: job, cfg: cfg, dir: w.t.TempDir(), data: w.newLedger(), latest: map[string]*process{}}
	w.clusters = append(w.clusters, c)
	return c
}

// memnetCluster starts nodes on a memnet of their own.
func (w *world) memnetCluster(job string, cfg gossip.Config, names ...string) *cluster {
	c := w.newCluster(job, cfg)
	c.memnet = memnet.New(memnet.Config{RemoveAfter: cfg.RemoveAfter, Faults: memnet.Faults{MinDelay: time.Millisecond}})
	c.start(names...)
	return c
}

// swimCluster returns a cluster for the real transport, with a shared key and no nodes yet.
func (w *world) swimCluster(seeds ...string) *cluster {
	c := w.newCluster("app", defaults)
	c.seeds = seeds
	c.addrs = map[string]netip.AddrPort{}
	c.secure = useKey(1)
	return c
}

func useKey(id byte) func(*swim.Config) {
	return func(cfg *swim.Config) { cfg.Key = bytes.Repeat([]byte{id}, 32) }
}

// start starts or restarts nodes, and waits until they are synced.
func (c *cluster) start(names ...string) {
	c.world.t.Helper()
	for _, name := range names {
		c.launch(name)
	}
	for _, name := range names {
		c.process(name).awaitSynced()
	}
}

// launch starts a node with the cluster's settings and any changes to them.
func (c *cluster) launch(name string, changes ...func(*gossip.Config)) *process {
	w := c.world
	w.t.Helper()
	p := &process{cluster: c, cfg: c.cfg, registry: prometheus.NewRegistry()}
	p.cfg.Name = name
	p.cfg.Dir = filepath.Join(c.dir, name)
	p.cfg.Metrics = p.registry
	if c.job != "" {
		p.cfg.Logger = w.log.Logger().With("instance", name)
	}
	for _, change := range changes {
		change(&p.cfg)
	}

	var err error
	p.cfg.Transport, err = c.connect(p.cfg)
	w.must(err)
	p.node, err = gossip.Start(w.ctx, p.cfg)
	w.must(err)
	w.must(p.node.Attach("data", &p.data))

	if c.job != "" {
		w.addTarget(c.job, name, p)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest[name] = p
	return p
}

func (c *cluster) connect(node gossip.Config) (transport.Transport, error) {
	if c.memnet != nil {
		return c.memnet.Join(node.Name)
	}

	self := c.addr(node.Name)
	cfg := swim.Config{
		Name: node.Name, Cluster: node.Cluster, Bind: self.String(), RemoveAfter: node.RemoveAfter, Logger: node.Logger,
		MaxStream: 16 << 20,
	}
	for _, seed := range c.seeds {
		cfg.Join = append(cfg.Join, c.addr(seed).String())
	}
	c.secure(&cfg)

	hooks := testhook.HooksOf(&cfg)
	hooks.Listen = func(bind netip.AddrPort) (net.Listener, testhook.PacketConn, error) {
		listener, socket, err := c.world.wire.Listen(bind)
		return listener, filteredSocket{socket, &c.firewall, self}, err
	}
	hooks.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		if c.firewall.blocks(self.String(), addr) {
			return nil, errors.New("blocked by the firewall")
		}
		return c.world.wire.Dial(ctx, addr)
	}
	return swim.Start(c.world.ctx, cfg)
}

// addr returns the address of a node, which it keeps across restarts.
func (c *cluster) addr(name string) netip.AddrPort {
	if !c.addrs[name].IsValid() {
		c.addrs[name] = c.world.wire.NewAddr()
	}
	return c.addrs[name]
}

func (c *cluster) process(name string) *process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latest[name]
}

func (c *cluster) running() []*process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Values(c.latest)), func(p *process) bool { return !p.isRunning() })
}

// crash kills nodes. Prometheus keeps trying to scrape them.
func (c *cluster) crash(names ...string) {
	for _, name := range names {
		if c.memnet != nil {
			c.memnet.Crash(name)
		}
		fixture.Crash(c.process(name).node)
	}
}

// destroy kills nodes, and removes their machines.
func (c *cluster) destroy(names ...string) {
	c.crash(names...)
	for _, name := range names {
		c.world.dropTarget(name)
	}
}

// leave stops nodes as on SIGTERM, and removes them from service discovery.
func (c *cluster) leave(names ...string) {
	c.world.t.Helper()
	for _, name := range names {
		ctx, cancel := context.WithTimeout(c.world.ctx, 20*time.Second)
		err := c.process(name).node.Leave(ctx)
		cancel()
		c.world.must(err)
		c.world.dropTarget(name)
	}
}

// restart restarts nodes one at a time, as a rollout does.
func (c *cluster) restart(names ...string) {
	c.world.t.Helper()
	for _, name := range names {
		c.leave(name)
		time.Sleep(5 * time.Second)
		c.start(name)
		time.Sleep(30 * time.Second)
	}
}

func (p *process) isRunning() bool {
	select {
	case <-p.node.Done():
		return false
	default:
		return true
	}
}

func (p *process) awaitSynced() {
	w := p.cluster.world
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.ctx, 5*time.Minute)
	defer cancel()
	w.must(p.node.Synced(ctx))
}

// A firewall drops the packets and new connections between two addresses.
type firewall struct {
	mu   sync.Mutex
	a, b string
}

func (f *firewall) set(a, b string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.a, f.b = a, b
}

func (f *firewall) blocks(from, to string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return from == f.a && to == f.b || from == f.b && to == f.a
}

type filteredSocket struct {
	testhook.PacketConn
	firewall *firewall
	addr     netip.AddrPort
}

func (s filteredSocket) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	if s.firewall.blocks(s.addr.String(), to.String()) {
		return len(b), nil
	}
	return s.PacketConn.WriteToUDPAddrPort(b, to)
}
