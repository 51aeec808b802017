package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand"
	"runtime"
	"runtime/debug"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// pair is two nodes of a simulated cluster that know all the others, and what each has written. Every
// other node has an engine, too, but knows only the second of the two, which hears of its writes.
type pair struct {
	digest        digest
	now           time.Time
	codec         *wire.Codec
	rng           *rand.Rand
	lives         map[string]clock.Replica // by name
	first, second *engine.Engine
	others        []*engine.Engine
	member, heap  number // bytes that the first one needs for each other one, without and with its write
	ballast       []byte // fills the processor's caches
}

// tradeResult is what an exchange of one kind took: means, but for the processor time.
type tradeResult struct {
	Case     string `json:"case"` // "exchange"
	Nodes    int    `json:"nodes"`
	Digest   digest `json:"digest"`
	Differ   int    `json:"differ"` // writers of which one node lacks an update
	Messages number `json:"messages"`
	Updates  number `json:"updates"`
	Bytes    number `json:"bytes"`                 // of all messages
	CPU      number `json:"cpu_s"`                 // of both nodes, the median
	Heap     number `json:"heap_bytes_per_node"`   // that a node needs for each other one, and a write of it
	Member   number `json:"heap_bytes_per_member"` // … without that write
}

var tradeHead = []string{"nodes", "digest", "writers that differ", "messages", "updates", "bytes", "CPU (ms)", "heap/other node (bytes)", "without its write"}

func (r tradeResult) row() []string {
	return []string{
		fixed(float64(r.Nodes), 0), string(r.Digest), fixed(float64(r.Differ), 0), fixed(float64(r.Messages), 0), fixed(float64(r.Updates), 0),
		fixed(float64(r.Bytes), 0), fixed(1000*float64(r.CPU), 3), fixed(float64(r.Heap), 0), fixed(float64(r.Member), 0),
	}
}

// simulate measures exchanges in a cluster of so many nodes, each kind for a while.
func simulate(ctx context.Context, nodes int, by digest, d time.Duration) (results []tradeResult, err error) {
	p, err := newPair(ctx, nodes, by)
	if err != nil {
		return nil, err
	}
	differing := []int{0, 1, 10, 100, nodes / 10}
	slices.Sort(differing)
	for _, differ := range slices.Compact(differing) {
		if differ > len(p.others) {
			break
		}
		r, err := p.trade(ctx, differ, d)
		if err != nil {
			return nil, err
		}
		results = append(results, r)
	}
	return results, nil
}

// ballastSize is larger than any processor cache. Tests, which ignore the times, reduce it.
var ballastSize = 128 << 20

const cacheLine = 64

// leastExchanges is how many are measured, however long they take.
const leastExchanges = 5

// newPair returns a cluster in which every node has written once, and nothing else is to be said.
func newPair(ctx context.Context, nodes int, by digest) (*pair, error) {
	p := &pair{
		digest: by, now: time.UnixMilli(1_750_000_000_000), codec: wire.New(cluster),
		rng: rand.New(rand.NewSource(1)), lives: map[string]clock.Replica{}, ballast: make([]byte, ballastSize),
	}
	all := make([]*engine.Engine, nodes)
	for i := range all {
		e, err := newEngine(p.now, i, nodes, by, 0)
		if err != nil {
			return nil, err
		}
		all[i], p.lives[e.Self().Node] = e, e.Self()
	}
	p.first, p.second, p.others = all[0], all[1], all[2:]
	var news []*engine.Message
	for _, e := range p.others {
		e.SetPeer(p.now, p.second.Self().Node, engine.PeerAlive)
		e.SetLink(p.now, p.second.Self().Node, true) // what it begins to ask is lost
		m, err := p.write(e)
		if err != nil {
			return nil, err
		}
		news = append(news, m)
	}
	before := liveBytes()
	p.introduce(p.first)
	p.member = number((liveBytes() - before) / float64(nodes-1))
	if err := p.meet(p.first, news); err != nil {
		return nil, err
	}
	p.heap = number((liveBytes() - before) / float64(nodes-1))
	p.introduce(p.second)
	if err := p.meet(p.second, news); err != nil {
		return nil, err
	}
	if err := p.settle(ctx); err != nil {
		return nil, err
	}
	if by == wholeVector { // what follows would take minutes, and is little beside the vectors
		return p, nil
	}
	for range 5 * nodes { // it turns to nearly each other one, and compares clocks with it for the first time
		if err := errors.Join(context.Cause(ctx), p.round(p.first, p.second, new(tradeResult))); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// newEngine returns the i-th of so many simulated nodes, with a Config.Mesh. One of them has started each second.
func newEngine(now time.Time, i, nodes int, by digest, mesh int) (*engine.Engine, error) {
	cfg := engine.Config{
		Self:    clock.Replica{Node: fmt.Sprintf("node-%05d", i), Epoch: uint64(now.UnixMilli() - 1000*int64(nodes-i))},
		Cluster: cluster, Codec: wire.New(cluster), Rand: rand.New(rand.NewSource(int64(i))),
		Window: 1 << 20, Collect: true, Flow: unhurried{}, MaxPeers: nodes, Mesh: mesh,
	}
	if by == wholeVector {
		cfg.Sketches.From = -1
	}
	e, err := engine.New(now, cfg)
	if err != nil {
		return nil, err
	}
	return e, e.Attach(space, newSlots())
}

// introduce tells a node of all members.
func (p *pair) introduce(e *engine.Engine) {
	for _, name := range slices.Sorted(maps.Keys(p.lives)) {
		e.SetPeer(p.now, name, engine.PeerAlive) // itself does not count
		e.SetFormat(name, message.Formats-1)
	}
}

// meet lets a node hear what all others have written, and write itself.
func (p *pair) meet(e *engine.Engine, news []*engine.Message) error {
	for _, m := range news {
		if _, err := p.carry(m, e, new(tradeResult)); err != nil {
			return err
		}
	}
	_, err := e.Write(p.now, space, draft())
	return err
}

// write lets one of the others write, and returns what it tells the second node.
func (p *pair) write(e *engine.Engine) (*engine.Message, error) {
	if _, err := e.Write(p.now, space, draft()); err != nil {
		return nil, err
	}
	out := e.Feed(p.now, []string{p.second.Self().Node})
	if len(out.Live) != 1 {
		return nil, fmt.Errorf("%v produced %d messages for a write, want 1", e.Self(), len(out.Live))
	}
	return out.Live[0].Message, nil
}

// tell lets one of the others write, and the second node hear of it.
func (p *pair) tell(e *engine.Engine) error {
	m, err := p.write(e)
	if err != nil {
		return err
	}
	answers, err := p.carry(m, p.second, new(tradeResult))
	for _, a := range answers {
		if err == nil && a.Message.Kind == engine.Receipt { // it makes room for more
			_, err = p.carry(a.Message, e, new(tradeResult))
		}
	}
	return err
}

func draft() []model.Draft { return []model.Draft{{Key: []byte{0}, Value: make([]byte, 100)}} }

// carry takes a message to a node, as a network would, and returns what that one sends.
func (p *pair) carry(m *engine.Message, to *engine.Engine, r *tradeResult) ([]engine.Envelope, error) {
	encoded := p.codec.Encode(m)
	r.Messages++
	r.Bytes += number(len(encoded))
	m, err := p.codec.Decode(encoded)
	if err != nil {
		return nil, err
	}
	for _, b := range m.Batches {
		r.Updates += number(len(b.Updates))
	}
	m.To = to.Self().Epoch // whoever was meant
	out, err := to.Step(p.now, m)
	return out.Send, err
}

// round lets time pass until a node turns to another one. Where all know the same, any node gives the
// same answers: so the other one of the pair gives them, whoever is asked.
func (p *pair) round(from, to *engine.Engine, r *tradeResult) error {
	if next := from.Next(); next.After(p.now) {
		p.now = next
	}
	asks := from.Tick(p.now).Send
	for len(asks) > 0 {
		asked := p.lives[asks[0].To]
		answers, err := p.carry(asks[0].Message, to, r)
		if err != nil {
			return err
		}
		asks = asks[1:]
		for _, a := range answers {
			a.Message.From = asked
			more, err := p.carry(a.Message, from, r)
			if err != nil {
				return err
			}
			asks = append(asks, more...)
		}
	}
	return nil
}

// settle lets rounds pass until they have become as rare as they are when there is nothing new: each
// begins one exchange then.
func (p *pair) settle(ctx context.Context) error {
	for _, two := range [][2]*engine.Engine{{p.second, p.first}, {p.first, p.second}} {
		for rare := false; !rare; rare = two[0].Next().Sub(p.now) >= time.Second {
			if err := errors.Join(context.Cause(ctx), p.round(two[0], two[1], new(tradeResult))); err != nil {
				return err
			}
		}
	}
	return nil
}

// trade measures exchanges for a while. Before each of them so many others have written, which only
// the second node knows.
func (p *pair) trade(ctx context.Context, differ int, d time.Duration) (tradeResult, error) {
	r := tradeResult{Case: "exchange", Nodes: len(p.lives), Digest: p.digest, Differ: differ, Heap: p.heap, Member: p.member}
	// Garbage is collected between exchanges: that goes through the engines of all nodes.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	exchanges, times := number(0), []float64(nil)
	for begin := time.Now(); exchanges < leastExchanges || time.Since(begin) < d; exchanges++ {
		if int(exchanges)%100 == 0 {
			runtime.GC()
		}
		if err := p.settle(ctx); err != nil {
			return r, err
		}
		for _, i := range p.rng.Perm(len(p.others))[:differ] {
			if err := p.tell(p.others[i]); err != nil {
				return r, err
			}
		}
		p.chill()
		begin := cpuSeconds()
		if err := p.round(p.first, p.second, &r); err != nil {
			return r, err
		}
		times = append(times, cpuSeconds()-begin)
		if p.first.Vector().Compare(p.second.Vector()) != clock.Equal {
			return r, fmt.Errorf("in a cluster of %d nodes, two nodes that differed in %d writers still differ after an exchange", r.Nodes, differ)
		}
	}
	for _, sum := range []*number{&r.Messages, &r.Updates, &r.Bytes} {
		*sum /= exchanges
	}
	r.CPU = number(quantile(times, .5))
	return r, nil
}

// chill empties the processor's caches. A node at rest has an exchange now and then, and its process
// does other things in between: so it finds little there, however small the cluster is.
func (p *pair) chill() {
	for i := 0; i < len(p.ballast); i += cacheLine {
		p.ballast[i]++
	}
}

// unhurried takes part in flow control and holds nobody back.
type unhurried struct{}

// Rates implements engine.Flow.
func (unhurried) Rates(time.Time) engine.Rates {
	return engine.Rates{Desired: 1, Maximum: 1000, Capacity: 1_000_000}
}

// Exchanged implements engine.Flow.
func (unhurried) Exchanged(time.Time, engine.Exchanged) {}
