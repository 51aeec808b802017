package scale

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

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/slots"
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
)

// pair is two nodes of a simulated cluster that know all the others, and what each has written. Every
// other node has an engine, too, but knows only the second of the two, which hears of its writes.
type pair struct {
	digest                   digestKind
	now                      time.Time
	codec                    *wire.Codec
	rng                      *rand.Rand
	replicas                 map[string]clock.Replica // by name
	first, second            *engine.Engine
	others                   []*engine.Engine
	memberBytes, writerBytes report.Number // bytes that the first one needs for each other one, without and with its write
	ballast                  []byte        // fills the processor's caches
}

// exchangeResult is what an exchange of one kind took: means, but for the processor time.
type exchangeResult struct {
	Case     string        `json:"case"` // "exchange"
	Nodes    int           `json:"nodes"`
	Digest   digestKind    `json:"digest"`
	Differ   int           `json:"differ"` // writers of which one node lacks an update
	Messages report.Number `json:"messages"`
	Updates  report.Number `json:"updates"`
	Bytes    report.Number `json:"bytes"`                 // of all messages
	CPU      report.Number `json:"cpu_s"`                 // of both nodes, the median
	Heap     report.Number `json:"heap_bytes_per_node"`   // that a node needs for each other one, and a write of it
	Member   report.Number `json:"heap_bytes_per_member"` // … without that write
}

var exchangeHeader = []string{"nodes", "digest", "writers that differ", "messages", "updates", "bytes", "CPU (ms)", "heap/other node (bytes)", "without its write"}

func (r exchangeResult) row() []string {
	return []string{
		report.Fixed(float64(r.Nodes), 0), string(r.Digest), report.Fixed(float64(r.Differ), 0), report.Fixed(float64(r.Messages), 0), report.Fixed(float64(r.Updates), 0),
		report.Fixed(float64(r.Bytes), 0), report.Fixed(1000*float64(r.CPU), 3), report.Fixed(float64(r.Heap), 0), report.Fixed(float64(r.Member), 0),
	}
}

// simulateExchanges measures exchanges in a cluster of so many nodes, each kind for a while.
func simulateExchanges(ctx context.Context, nodes int, digest digestKind, d time.Duration) (results []exchangeResult, err error) {
	p, err := newPair(ctx, nodes, digest)
	if err != nil {
		return nil, err
	}
	differing := []int{0, 1, 10, 100, nodes / 10}
	slices.Sort(differing)
	for _, differ := range slices.Compact(differing) {
		if differ > len(p.others) {
			break
		}
		r, err := p.measure(ctx, differ, d)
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

// minExchanges is how many are measured, however long they take.
const minExchanges = 5

// newPair returns a cluster in which every node has written once, and nothing else is to be said.
func newPair(ctx context.Context, nodes int, digest digestKind) (*pair, error) {
	p := &pair{
		digest: digest, now: startTime, codec: wire.New(cluster.Name),
		rng: rand.New(rand.NewSource(1)), replicas: map[string]clock.Replica{}, ballast: make([]byte, ballastSize),
	}
	all := make([]*engine.Engine, nodes)
	for i := range all {
		e, err := newEngine(p.now, i, nodes, digest, 0)
		if err != nil {
			return nil, err
		}
		all[i], p.replicas[e.Self().Node] = e, e.Self()
	}
	p.first, p.second, p.others = all[0], all[1], all[2:]
	var writes []*engine.Message
	for _, e := range p.others {
		e.SetPeer(p.now, p.second.Self().Node, engine.PeerAlive)
		e.SetLink(p.now, p.second.Self().Node, true) // what it begins to ask is lost
		m, err := p.write(e)
		if err != nil {
			return nil, err
		}
		writes = append(writes, m)
	}
	before := liveBytes()
	p.introduce(p.first)
	p.memberBytes = report.Number((liveBytes() - before) / float64(nodes-1))
	if err := p.applyWrites(p.first, writes); err != nil {
		return nil, err
	}
	p.writerBytes = report.Number((liveBytes() - before) / float64(nodes-1))
	p.introduce(p.second)
	if err := p.applyWrites(p.second, writes); err != nil {
		return nil, err
	}
	if err := p.settle(ctx); err != nil {
		return nil, err
	}
	if digest == vectorDigest { // what follows would take minutes, and is little beside the vectors
		return p, nil
	}
	for range 5 * nodes { // it turns to nearly each other one, and compares clocks with it for the first time
		if err := errors.Join(context.Cause(ctx), p.round(p.first, p.second, new(exchangeResult))); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// introduce tells a node of all members.
func (p *pair) introduce(e *engine.Engine) {
	for _, name := range slices.Sorted(maps.Keys(p.replicas)) {
		addPeer(e, p.now, name) // itself does not count
	}
}

// applyWrites lets a node hear what all others have written, and write itself.
func (p *pair) applyWrites(e *engine.Engine, writes []*engine.Message) error {
	for _, m := range writes {
		if _, err := p.deliver(m, e, new(exchangeResult)); err != nil {
			return err
		}
	}
	_, err := e.Write(p.now, slots.Space, drafts())
	return err
}

// write lets one of the others write, and returns what it tells the second node.
func (p *pair) write(e *engine.Engine) (*engine.Message, error) {
	if _, err := e.Write(p.now, slots.Space, drafts()); err != nil {
		return nil, err
	}
	out := e.Feed(p.now, []string{p.second.Self().Node})
	if len(out.Live) != 1 {
		return nil, fmt.Errorf("%v produced %d messages for a write, want 1", e.Self(), len(out.Live))
	}
	return out.Live[0].Message, nil
}

// writeToSecond lets one of the others write, and the second node hear of it.
func (p *pair) writeToSecond(e *engine.Engine) error {
	m, err := p.write(e)
	if err != nil {
		return err
	}
	replies, err := p.deliver(m, p.second, new(exchangeResult))
	for _, a := range replies {
		if err == nil && a.Message.Kind == engine.Receipt { // it makes room for more
			_, err = p.deliver(a.Message, e, new(exchangeResult))
		}
	}
	return err
}

// deliver takes a message to a node, as a network would, and returns what that one sends.
func (p *pair) deliver(m *engine.Message, to *engine.Engine, r *exchangeResult) ([]engine.Envelope, error) {
	encoded := p.codec.Encode(m)
	r.Messages++
	r.Bytes += report.Number(len(encoded))
	m, err := p.codec.Decode(encoded)
	if err != nil {
		return nil, err
	}
	for _, b := range m.Batches {
		r.Updates += report.Number(len(b.Updates))
	}
	m.To = to.Self().Epoch // whoever was meant
	out, err := to.Step(p.now, m)
	return out.Send, err
}

// round lets time pass until a node turns to another one. Where all know the same, any node gives the
// same answers: so the other one of the pair gives them, whoever is asked.
func (p *pair) round(from, to *engine.Engine, r *exchangeResult) error {
	if next := from.Next(); next.After(p.now) {
		p.now = next
	}
	requests := from.Tick(p.now).Send
	for len(requests) > 0 {
		partner := p.replicas[requests[0].To]
		replies, err := p.deliver(requests[0].Message, to, r)
		if err != nil {
			return err
		}
		requests = requests[1:]
		for _, a := range replies {
			a.Message.From = partner
			more, err := p.deliver(a.Message, from, r)
			if err != nil {
				return err
			}
			requests = append(requests, more...)
		}
	}
	return nil
}

// settle lets rounds pass until they have become as rare as they are when there is nothing new: each
// begins one exchange then.
func (p *pair) settle(ctx context.Context) error {
	for _, two := range [][2]*engine.Engine{{p.second, p.first}, {p.first, p.second}} {
		for idle := false; !idle; idle = two[0].Next().Sub(p.now) >= time.Second {
			if err := errors.Join(context.Cause(ctx), p.round(two[0], two[1], new(exchangeResult))); err != nil {
				return err
			}
		}
	}
	return nil
}

// measure measures exchanges for a while. Before each of them so many others have written, which only
// the second node knows.
func (p *pair) measure(ctx context.Context, differ int, d time.Duration) (exchangeResult, error) {
	r := exchangeResult{Case: "exchange", Nodes: len(p.replicas), Digest: p.digest, Differ: differ, Heap: p.writerBytes, Member: p.memberBytes}
	// Garbage is collected between exchanges: that goes through the engines of all nodes.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	exchanges, times := report.Number(0), []float64(nil)
	for begin := time.Now(); exchanges < minExchanges || time.Since(begin) < d; exchanges++ {
		if int(exchanges)%100 == 0 {
			runtime.GC()
		}
		if err := p.settle(ctx); err != nil {
			return r, err
		}
		for _, i := range p.rng.Perm(len(p.others))[:differ] {
			if err := p.writeToSecond(p.others[i]); err != nil {
				return r, err
			}
		}
		p.evictCaches()
		begin := cluster.CPUSeconds()
		if err := p.round(p.first, p.second, &r); err != nil {
			return r, err
		}
		times = append(times, cluster.CPUSeconds()-begin)
		if p.first.Vector().Compare(p.second.Vector()) != clock.Equal {
			return r, fmt.Errorf("in a cluster of %d nodes, two nodes that differed in %d writers still differ after an exchange", r.Nodes, differ)
		}
	}
	for _, sum := range []*report.Number{&r.Messages, &r.Updates, &r.Bytes} {
		*sum /= exchanges
	}
	r.CPU = report.Number(report.Quantile(times, .5))
	return r, nil
}

// evictCaches empties the processor's caches. A node at rest has an exchange now and then, and its process
// does other things in between: so it finds little there, however small the cluster is.
func (p *pair) evictCaches() {
	for i := 0; i < len(p.ballast); i += cacheLine {
		p.ballast[i]++
	}
}
