package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	cluster = "example" // Config.Cluster
	space   = "input"   // holds the input
)

// member is one node of the fleet, which may be down.
type member struct {
	name       string
	addr       string // has port 0 until the first start
	node       *gossip.Node
	keys       *model.Map[string]
	metrics    *prometheus.Registry
	faults     *faults // nil without -chaos
	lastSample sample  // the counters at the end of the previous second
}

// up reports whether the node is running.
func (m *member) up() bool { return m.node != nil }

// fleet is a cluster in one process.
type fleet []*member

// running returns the number of running nodes.
func (f fleet) running() int {
	n := 0
	for _, m := range f {
		if m.up() {
			n++
		}
	}
	return n
}

// startFleet starts n nodes on free loopback ports. If network is not nil, it applies to all of
// them.
func startFleet(ctx context.Context, n int, network *faults) (fleet, error) {
	var f fleet
	for i := range n {
		m := &member{name: fmt.Sprintf("n%d", i+1), addr: freeAddr(), faults: network}
		f = append(f, m)
		if err := f.start(ctx, m); err != nil {
			return nil, cmp.Or(err, f.close())
		}
	}
	return f, nil
}

// freeAddr returns an address with port 0 on a random loopback IP, so that no other program takes
// a node's port while the node is down. It falls back to 127.0.0.1 on systems that have no other.
func freeAddr() string {
	addr := fmt.Sprintf("127.%d.%d.%d:0", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return "127.0.0.1:0"
	}
	l.Close()
	return addr
}

// start starts or restarts a node, which joins the running nodes.
func (f fleet) start(ctx context.Context, m *member) error {
	var join []string
	for _, o := range f {
		if o.up() {
			join = append(join, o.addr)
		}
	}
	registry := prometheus.NewRegistry()
	// The cluster name keeps out other keyless programs on loopback.
	config := gossip.Config{Name: m.name, Cluster: cluster, Metrics: registry}
	if m.faults == nil {
		config.Bind, config.Join = m.addr, join
	} else {
		t, err := m.faults.listen(ctx, m, join)
		if err != nil {
			return err
		}
		config.Transport = t
	}
	node, err := gossip.Start(ctx, config)
	if err != nil {
		if config.Transport != nil {
			err = errors.Join(err, config.Transport.Close(ctx))
		}
		return err
	}
	keys := new(model.Map[string])
	if err := node.Attach(space, keys); err != nil {
		return cmp.Or(err, node.Close())
	}
	m.node = node
	m.keys = keys
	m.metrics = registry
	m.lastSample = sample{}
	m.addr = node.Status().Addr
	return nil
}

// crash stops a node without notifying the cluster. It first waits until the node's writes have
// reached another node, because they would otherwise be lost.
func (f fleet) crash(ctx context.Context, m *member) error {
	self := m.node.Status()
	last := clock.Dot{Replica: self.Self, Version: self.Vector.Version(self.Self)}
	err := poll(ctx, 10*time.Second, func() bool {
		for _, o := range f {
			if o != m && o.up() && (last.Version == 0 || o.node.Status().Vector.Covers(last)) {
				return true
			}
		}
		return false
	})
	if err != nil {
		return fmt.Errorf("%s: its last write, %v, did not reach another node: %w", m.name, last, err)
	}
	err = m.node.Close()
	m.node = nil
	return err
}

// close stops all nodes.
func (f fleet) close() error {
	var errs []error
	for _, m := range f {
		if m.up() {
			errs = append(errs, m.node.Close())
			m.node = nil
		}
	}
	return errors.Join(errs...)
}
