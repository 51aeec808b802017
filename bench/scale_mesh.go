package main

import (
	"context"
	"fmt"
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

const (
	// meshHop is how long a message takes, and by how much time moves on at once.
	meshHop = 500 * time.Microsecond
	// mostWhole is up to which size all nodes of a mesh know all others: that takes N² KB.
	mostWhole = 2000
	// partialWriters is how many nodes of a larger one write at most.
	partialWriters = 20
	// meshSpan is how long each load is measured: two of the rarest rounds.
	meshSpan = 8 * time.Second
)

// mesh is a whole simulated cluster with links, in virtual time. Nothing is lost, and processors take no time.
type mesh struct {
	now    time.Time
	codec  *wire.Codec
	nodes  []*meshNode
	byName map[string]*meshNode
	flying []parcel                  // arrive after the next hop
	fresh  []*meshNode               // have something for their links
	timers map[time.Time][]*meshNode // who may be due when
	sent   traffic
	open   map[clock.Dot]*meshWrite // that have not come everywhere
	times  []float64                // of the others, in milliseconds
}

type meshNode struct {
	*engine.Engine
	links []string
	due   time.Time // of its latest entry in timers
}

type parcel struct {
	to      *meshNode
	encoded []byte
}

type meshWrite struct {
	at   time.Time
	left int // nodes that do not have it
}

// simulateLoads measures a whole cluster of so many nodes under each load. partial: nodes know only their
// neighbours, and few of them write.
func simulateLoads(ctx context.Context, nodes int, by digest, partial bool) (results []loadResult, err error) {
	before := liveBytes()
	m, err := newMesh(ctx, nodes, by, partial)
	if err != nil {
		return nil, err
	}
	for _, writers := range loadsOf(nodes) {
		if partial {
			writers = min(writers, partialWriters)
		}
		if err := m.load(ctx, writers, 3*time.Second); err != nil { // trees grow
			return nil, err
		}
		r := loadResult{Case: "simulated load", Nodes: nodes, Digest: by, Writers: writers, Partial: partial}
		cpu, sent, begin := cpuSeconds(), m.sent, m.now
		if err := m.load(ctx, writers, meshSpan); err != nil {
			return nil, err
		}
		r.spent(m.now.Sub(begin), cpuSeconds()-cpu, sent, m.sent)
		r.Memory = number((liveBytes() - before) / float64(nodes))
		r.P50, r.Max = number(quantile(m.times, .5)), number(quantile(m.times, 1))
		results = append(results, r)
	}
	return results, nil
}

// newMesh returns a cluster that has come to rest.
func newMesh(ctx context.Context, nodes int, by digest, partial bool) (*mesh, error) {
	m := &mesh{
		now: time.UnixMilli(1_750_000_000_000), codec: wire.New(cluster),
		byName: map[string]*meshNode{}, timers: map[time.Time][]*meshNode{}, open: map[clock.Dot]*meshWrite{},
	}
	meet, small := m.meetAll, 0
	if partial {
		meet, small = m.meetSome, 1 // nodes pass updates on, however few others they know
	}
	for i := range nodes {
		e, err := newEngine(m.now, i, nodes, by, small)
		if err != nil {
			return nil, err
		}
		m.nodes = append(m.nodes, &meshNode{Engine: e})
		m.byName[e.Self().Node] = m.nodes[i]
	}
	if err := meet(ctx); err != nil {
		return nil, err
	}
	return m, m.run(ctx, m.now.Add(10*time.Second))
}

// meetAll lets each node know all others, and one write of each. It makes the links that they want.
func (m *mesh) meetAll(ctx context.Context) error {
	var news []*engine.Message
	for _, n := range m.nodes {
		out, err := n.Write(m.now, space, draft())
		if err != nil {
			return err
		}
		u := out.Changed[0].New
		news = append(news, &engine.Message{
			Format: message.Formats - 1, Kind: engine.Live, From: u.Replica, Exchange: 1, HLC: u.Time,
			Batches: []engine.Batch{{Replica: u.Replica, Through: u.Version, Updates: []*model.Update{u}}},
		})
	}
	for _, n := range m.nodes {
		for _, one := range news {
			if one.From == n.Self() {
				continue
			}
			n.SetPeer(m.now, one.From.Node, engine.PeerAlive)
			if _, err := n.Step(m.now, one); err != nil {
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

// meetSome makes as many links as nodes want that know all others: a ring, and others at random.
func (m *mesh) meetSome(ctx context.Context) error {
	rng, others := rand.New(rand.NewSource(1)), len(m.nodes)-1
	for i, n := range m.nodes {
		m.link(n, m.nodes[(i+1)%len(m.nodes)])
		for range (bits.Len(uint(others)) + 2) / 2 {
			m.link(n, m.nodes[(i+1+rng.Intn(others))%len(m.nodes)])
		}
	}
	return context.Cause(ctx)
}

// link makes a link between two nodes, unless there is one.
func (m *mesh) link(a, b *meshNode) {
	for _, ends := range [][2]*meshNode{{a, b}, {b, a}} {
		if n, peer := ends[0], ends[1].Self().Node; !slices.Contains(n.links, peer) {
			n.links = append(n.links, peer)
			n.SetPeer(m.now, peer, engine.PeerAlive)
			m.do(n, n.SetLink(m.now, peer, true))
		}
	}
}

// load lets so many nodes write once a second for some time, and goes on until all have everything.
func (m *mesh) load(ctx context.Context, writers int, d time.Duration) error {
	begin := m.now
	m.times = nil
	for at, i := range turns(writers, len(m.nodes), d) {
		if err := m.run(ctx, begin.Add(at)); err != nil {
			return err
		}
		n, drafts := m.nodes[i], draft()
		drafts[0].Key[0] = byte(at / time.Second) // no write hides one that is still under way
		out, err := n.Write(m.now, space, drafts)
		if err != nil {
			return err
		}
		m.open[out.Changed[0].New.Dot] = &meshWrite{m.now, len(m.nodes)}
		m.do(n, out)
	}
	err := m.run(ctx, begin.Add(d))
	for err == nil && len(m.open) > 0 {
		if m.now.Sub(begin) > d+time.Minute {
			return fmt.Errorf("%d writes have not come to all of %d simulated nodes in a minute", len(m.open), len(m.nodes))
		}
		err = m.run(ctx, m.now.Add(meshHop))
	}
	return err
}

// run lets time pass.
func (m *mesh) run(ctx context.Context, until time.Time) error {
	for m.now.Before(until) && ctx.Err() == nil {
		for i := 0; i < len(m.fresh); i++ { // who has more for its links joins again
			m.do(m.fresh[i], m.fresh[i].Feed(m.now, m.fresh[i].links))
		}
		arrived := m.flying
		m.now, m.flying, m.fresh = m.now.Add(meshHop), nil, nil
		for _, p := range arrived {
			msg, err := m.codec.Decode(p.encoded)
			if err != nil {
				return err
			}
			out, err := p.to.Step(m.now, msg)
			if err != nil {
				return err
			}
			m.do(p.to, out)
		}
		for _, n := range m.timers[m.now] {
			if !n.Next().After(m.now) {
				m.do(n, n.Tick(m.now))
			}
		}
		delete(m.timers, m.now)
	}
	return context.Cause(ctx)
}

// do does the work that a node has returned.
func (m *mesh) do(n *meshNode, out engine.Output) {
	for _, env := range out.Send {
		m.send(env.Message, env.To)
	}
	for _, env := range out.Live {
		m.send(env.Message, env.To...)
	}
	for _, c := range out.Changed {
		if w := m.open[c.New.Dot]; w != nil {
			if w.left--; w.left == 0 {
				m.times = append(m.times, float64(m.now.Sub(w.at))/float64(time.Millisecond))
				delete(m.open, c.New.Dot)
			}
		}
	}
	if out.Fresh {
		m.fresh = append(m.fresh, n)
	}
	if due := m.now.Add(max(0, n.Next().Sub(m.now)).Truncate(meshHop) + meshHop); !due.Equal(n.due) {
		n.due, m.timers[due] = due, append(m.timers[due], n)
	}
}

func (m *mesh) send(msg *engine.Message, to ...string) {
	encoded := m.codec.Encode(msg)
	for _, name := range to {
		m.sent.messages++
		m.sent.wire += uint64(len(encoded))
		m.flying = append(m.flying, parcel{m.byName[name], encoded})
	}
}
