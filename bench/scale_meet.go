package main

import (
	"context"
	"math/bits"
	"math/rand"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// newMesh returns a cluster that has come to rest.
func newMesh(ctx context.Context, cfg meshConfig) (*mesh, error) {
	m := &mesh{
		now: time.UnixMilli(1_750_000_000_000), codec: wire.New(cluster),
		byName: map[string]*meshNode{}, timers: map[time.Time][]*meshNode{}, pending: map[clock.Dot]*pendingWrite{},
	}
	connect, meshLimit := m.connectAll, 0
	if cfg.partial {
		connect = func(ctx context.Context) error { return m.connectPartial(ctx, cfg.writers) }
		meshLimit = 1 // nodes pass updates on, however few others they know
	}
	for i := range cfg.nodes {
		e, err := newEngine(m.now, i, cfg.nodes, cfg.digest, meshLimit)
		if err != nil {
			return nil, err
		}
		g := &m.fullView
		if cfg.partial && i%fullViewEvery != fullViewEvery/2 {
			g = &m.partialView
		}
		g.nodes++
		m.nodes = append(m.nodes, &meshNode{Engine: e, group: g})
		m.byName[e.Self().Node] = m.nodes[i]
	}
	if err := connect(ctx); err != nil {
		return nil, err
	}
	return m, m.run(ctx, m.now.Add(10*time.Second))
}

// connectAll lets each node know all others, and one write of each. It makes the links that they want.
func (m *mesh) connectAll(ctx context.Context) error {
	var writes []*engine.Message
	for _, n := range m.nodes {
		out, err := n.Write(m.now, space, drafts())
		if err != nil {
			return err
		}
		u := out.Changed[0].New
		writes = append(writes, &engine.Message{
			Format: message.Formats - 1, Kind: engine.Live, From: u.Replica, Exchange: 1, HLC: u.Time,
			Batches: []engine.Batch{{Replica: u.Replica, Through: u.Version, Updates: []*model.Update{u}}},
		})
	}
	for _, n := range m.nodes {
		for _, msg := range writes {
			if msg.From == n.Self() {
				continue
			}
			n.meet(m.now, msg.From.Node)
			if _, err := n.Step(m.now, msg); err != nil {
				return err
			}
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	for _, n := range m.nodes {
		for _, name := range n.Neighbours() {
			m.link(n, m.byName[name])
		}
	}
	return nil
}

// connectPartial lets the informed nodes know all members, and makes the links that they want. The others get as many:
// a ring, and more at random. Then each writer writes once.
func (m *mesh) connectPartial(ctx context.Context, writers int) error {
	before := liveBytes()
	for _, n := range m.nodes {
		for i := 0; n.group == &m.fullView && i < len(m.nodes); i++ {
			n.meet(m.now, m.nodes[i].Self().Node)
		}
	}
	m.memberBytes = liveBytes() - before
	rng, others := rand.New(rand.NewSource(1)), len(m.nodes)-1
	for i, n := range m.nodes {
		if n.group == &m.fullView {
			for _, name := range n.Neighbours() {
				m.link(n, m.byName[name])
			}
			continue
		}
		m.link(n, m.nodes[(i+1)%len(m.nodes)])
		for range (bits.Len(uint(others)) + 2) / 2 {
			m.link(n, m.nodes[(i+1+rng.Intn(others))%len(m.nodes)])
		}
	}
	if err := m.load(ctx, 1, 3*time.Second); err != nil { // the others begin on its tree
		return err
	}
	return m.load(ctx, writers, time.Second)
}

// meet tells a node of a member, as membership does.
func (n *meshNode) meet(now time.Time, name string) {
	n.SetPeer(now, name, engine.PeerAlive)
	n.SetFormat(name, message.Formats-1)
}

// link makes a link between two nodes, unless there is one.
func (m *mesh) link(a, b *meshNode) {
	for _, ends := range [][2]*meshNode{{a, b}, {b, a}} {
		if n, peer := ends[0], ends[1].Self().Node; !slices.Contains(n.links, peer) {
			n.links = append(n.links, peer)
			n.meet(m.now, peer)
			m.handle(n, n.SetLink(m.now, peer, true))
		}
	}
}
