package engine_test

import (
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// faults configures the network of a world.
type faults struct {
	loss, duplicate float64
	delay           time.Duration // maximum of a uniform random delay, which reorders messages
	keep            bool          // keep all messages for replay
}

// delivery is a message in flight, with the sender's vector and horizon at the time it was sent.
type delivery struct {
	at      time.Time
	seq     int
	to      string
	bytes   []byte
	vector  clock.Vector
	horizon clock.Vector
	lane    *lane // the link that carries it, or nil
	life    int   // the pipe's generation when it was sent
}

// node is one engine of a world.
type node struct {
	name   string
	cfg    engine.Config
	e      *engine.Engine
	models map[string]*register
	up     bool
	skew   time.Duration // how far its clock is ahead of the world's
	seen   looks         // its state at the last check
	exact  clock.Vector  // its vector when it was last clean
	oracle oracle
}

// clock returns the time on n's clock.
func (w *world) clock(n *node) time.Time { return w.now.Add(n.skew) }

// due returns the world's time at which n needs its next Tick.
func (n *node) due() time.Time { return n.e.Next().Add(-n.skew) }

// world runs engines on a virtual clock, over a faulty network, with the real codec. After every
// event, it checks the invariants of the affected node if that changed, and it periodically checks
// all nodes.
type world struct {
	t       testing.TB
	rng     *rand.Rand
	now     time.Time
	cfg     engine.Config
	faults  faults
	codec   *wire.Codec
	nodes   []*node
	queue   []delivery
	seq     int
	cut     func(from, to string) bool
	lag     func(from, to string, stream bool) time.Duration // added to faults.delay
	served  map[string]delivery                              // the server's state when it took a snapshot (R5), by exchange
	spy     func(m *engine.Message, d *delivery) bool        // sees every message, and drops it by returning false
	parts   map[string][]engine.Batch                        // batches of multipart messages, by receiver and exchange
	closed  int                                              // number of applied batches with closed holes
	all     map[clock.Dot]*model.Update                      // every update ever written; see recordUpdate
	agreed  map[string]state                                 // hashes of clean nodes, by vector
	events  int
	past    []delivery
	spaces  []string
	saw     map[clock.Dot]clock.Vector // the writer's vector before each update
	givenUp bool
	lax     bool // disables the invariant checks
	trace   *strings.Builder
	lanes   map[[2]string]*lane // by sender and receiver; nil if there are no links
}

func newWorld(t testing.TB, seed int64, n int, cfg engine.Config) *world {
	w := &world{
		t: t, rng: rand.New(rand.NewSource(seed)), now: time.UnixMilli(1_700_000_000_000), cfg: cfg,
		codec: wire.New("test"), saw: map[clock.Dot]clock.Vector{}, all: map[clock.Dot]*model.Update{}, spaces: []string{"s"},
		served: map[string]delivery{}, parts: map[string][]engine.Batch{}, agreed: map[string]state{},
	}
	for i := range n {
		w.add(fmt.Sprintf("n%02d", i))
	}
	w.announce()
	return w
}

// add starts an empty node and adds it to the world.
func (w *world) add(name string) *node {
	n := w.start(name, uint64(w.now.UnixMilli()), w.cfg)
	w.nodes = append(w.nodes, n)
	return n
}

// start returns an empty node with the given epoch, without adding it to the world.
func (w *world) start(name string, epoch uint64, cfg engine.Config) *node {
	n := &node{name: name, up: true, models: map[string]*register{}}
	cfg.Self = clock.Replica{Node: name, Epoch: epoch}
	cfg.Cluster = "test"
	cfg.Codec = w.codec
	cfg.Rand = rand.New(rand.NewSource(w.rng.Int63()))
	n.cfg = cfg
	e, err := engine.New(w.now, cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	n.e = e
	for _, s := range w.spaces {
		n.models[s] = newRegister()
		if err := e.Attach(s, n.models[s]); err != nil {
			w.t.Fatal(err)
		}
	}
	return n
}

// restart replaces n with an empty node of the same name and configuration. Messages to the old
// incarnation stay in flight.
func (w *world) restart(n *node, epoch uint64) *node {
	i := slices.Index(w.nodes, n)
	w.nodes[i] = w.start(n.name, epoch, n.cfg)
	return w.nodes[i]
}

// crash stops a node permanently. Messages that it has sent still arrive.
func (w *world) crash(n *node) { n.up = false }

// announce reports every node to every other as alive or failed.
func (w *world) announce() {
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			state := engine.PeerAlive
			if !b.up {
				state = engine.PeerFailed
			}
			a.e.SetPeer(w.clock(a), b.name, state)
		}
	}
}

// draft returns a draft that sets key, or deletes it if value is empty.
func draft(key, value string) model.Draft {
	d := model.Draft{Key: []byte(key), Value: []byte(value)}
	if value == "" {
		d.Kind = model.Tombstone
	}
	return d
}

// write sets a key on n, or deletes it if value is empty.
func (w *world) write(n *node, space, key, value string) error {
	return w.issue(n, space, draft(key, value))
}

// writeDrafts writes drafts on n in one call.
func (w *world) issue(n *node, space string, drafts ...model.Draft) error {
	before := w.vector(n)
	out, err := n.e.Write(w.clock(n), space, drafts)
	if err != nil {
		return err
	}
	w.record(out)
	for _, c := range out.Changed {
		w.saw[c.New.Dot] = before
	}
	w.after(n, before, nil, out)
	return nil
}

// drafts returns n drafts. Writing them in one call is faster, because the world checks only once.
func drafts(n int, of func(i int) model.Draft) []model.Draft {
	all := make([]model.Draft, n)
	for i := range all {
		all[i] = of(i)
	}
	return all
}

func (w *world) mustWrite(n *node, space, key, value string) {
	w.t.Helper()
	w.mustIssue(n, space, draft(key, value))
}

func (w *world) mustIssue(n *node, space string, drafts ...model.Draft) {
	w.t.Helper()
	if err := w.issue(n, space, drafts...); err != nil {
		w.t.Fatal(err)
	}
}

// record records new updates and checks that each dot has only one content (I2).
func (w *world) record(out engine.Output) {
	for _, c := range out.Changed {
		if c.New == nil {
			continue
		}
		old := w.all[c.New.Dot]
		if old == nil {
			w.know(c.New)
		} else if !w.lax && (string(old.Value) != string(c.New.Value) || old.Time != c.New.Time || string(old.Key) != string(c.New.Key)) {
			w.t.Fatalf("dot %v has two contents: %q and %q (I2)", c.New.Dot, old.Value, c.New.Value)
		}
	}
}

// send puts an output's messages on the network.
func (w *world) send(n *node, out engine.Output) {
	if len(out.Send) == 0 {
		return
	}
	vector, horizon := clock.Vector{}, clock.Vector{}
	if !w.lax {
		vector = n.e.Vector()
		if !n.e.Clean() { // a clean node's horizon is below its vector
			horizon = n.e.Horizon()
		}
	}
	for _, env := range out.Send {
		b := w.codec.Encode(env.Message)
		limit := n.cfg.MaxDatagram
		if env.Stream {
			limit = n.cfg.MaxStream
		}
		if limit > 0 && len(b) > limit {
			w.t.Fatalf("%v from %s has %d bytes, limit %d (I11)", env.Message.Kind, n.name, len(b), limit)
		}
		if w.trace != nil {
			fmt.Fprintf(w.trace, "%d %s>%s %x\n", w.now.UnixNano(), n.name, env.To, b)
		}
		d := delivery{to: env.To, bytes: b, vector: vector, horizon: horizon}
		if m := env.Message; m.Kind == engine.Ack && m.Cleaning {
			w.served[snapshotID(m.From, env.To, m.Exchange)] = d
		} else if m.Kind == engine.Push {
			if taken, ok := w.served[snapshotID(m.From, env.To, m.Exchange)]; ok {
				d.vector, d.horizon = taken.vector, taken.horizon // the message belongs to the snapshot (R5)
			}
		}
		if w.spy != nil && !w.spy(env.Message, &d) {
			continue
		}
		if w.cut != nil && w.cut(n.name, env.To) || w.rng.Float64() < w.faults.loss {
			continue
		}
		copies := 1
		if w.rng.Float64() < w.faults.duplicate {
			copies = 2
		}
		for range copies {
			d.at = w.now.Add(time.Duration(w.rng.Int63n(int64(w.faults.delay) + 1)))
			if w.lag != nil {
				d.at = d.at.Add(w.lag(n.name, env.To, env.Stream))
			}
			d.seq = w.seq
			w.seq++
			w.queue = append(w.queue, d)
		}
		if w.faults.keep {
			w.past = append(w.past, d)
		}
	}
}

// snapshotID identifies a snapshot by its server, receiver, and exchange.
func snapshotID(from clock.Replica, to string, exchange uint64) string {
	return fmt.Sprint(from, ">", to, "#", exchange)
}

// deliver hands a message to its receiver.
func (w *world) deliver(d delivery) {
	if d.lane != nil && !w.arrive(d) {
		return
	}
	i := slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == d.to && n.up })
	if i < 0 {
		return
	}
	n := w.nodes[i]
	m, err := w.codec.Decode(slices.Clone(d.bytes))
	if err != nil {
		w.t.Fatalf("decoding an encoded message: %v", err)
	}
	before, holes := w.vector(n), n.e.Stats().OpenHoles
	var horizon clock.Vector
	if m.Kind == engine.Live {
		horizon = n.e.Horizon()
	}
	out, err := n.e.Step(w.clock(n), m)
	if m.Kind == engine.Live {
		w.checkLive(n, horizon)
	}
	if err != nil && !errors.Is(err, engine.ErrMessage) {
		w.t.Fatal(err)
	}
	w.record(out)
	if n.e.Stats().OpenHoles > holes && !w.lax {
		for _, v := range []clock.Vector{d.vector, d.horizon} {
			if o := n.e.Horizon().Compare(v); o != clock.After && o != clock.Equal {
				w.t.Fatalf("%s applied an open hole from %s, horizon %v, sender's %v (I5)", n.name, m.From, n.e.Horizon(), v)
			}
		}
	}
	w.after(n, before, m, out)
}

// vector returns n's vector for a later comparison, or an empty vector if checks are disabled.
func (w *world) vector(n *node) clock.Vector {
	if w.lax {
		return clock.Vector{}
	}
	return n.e.Vector()
}

// step runs the next event, which is a delivery or a Tick.
func (w *world) step() {
	next := -1
	for i := range w.queue {
		if d := &w.queue[i]; next < 0 || d.at.Before(w.queue[next].at) || d.at.Equal(w.queue[next].at) && d.seq < w.queue[next].seq {
			next = i
		}
	}
	var ticker *node
	var due time.Time
	for _, n := range w.nodes {
		if !n.up {
			continue
		}
		if at := n.due(); ticker == nil || at.Before(due) {
			ticker, due = n, at
		}
	}
	if next >= 0 && (ticker == nil || !due.Before(w.queue[next].at)) {
		d := w.queue[next]
		w.queue = slices.Delete(w.queue, next, next+1)
		if d.at.After(w.now) {
			w.now = d.at
		}
		w.deliver(d)
		return
	}
	if due.After(w.now) {
		w.now = due
	}
	before := w.vector(ticker)
	out := ticker.e.Tick(w.clock(ticker))
	w.after(ticker, before, nil, out)
}

// run runs the world until at least d has passed.
func (w *world) run(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.step()
	}
}

// equal reports whether all running nodes are clean and have the same vector.
func (w *world) equal() bool {
	var first *node
	for _, n := range w.nodes {
		if !n.up {
			continue
		}
		if first == nil {
			first = n
		}
		if !n.e.Clean() || n.e.Vector().Compare(first.e.Vector()) != clock.Equal {
			return false
		}
	}
	return true
}

// converge runs the world until equal is true, and returns the elapsed time. It fails the test
// after limit.
func (w *world) converge(limit time.Duration) time.Duration {
	w.t.Helper()
	start := w.now
	for !w.equal() {
		if w.now.Sub(start) > limit {
			for _, n := range w.nodes {
				w.t.Logf("%s up=%t clean=%t V=%v H=%v", n.name, n.up, n.e.Clean(), n.e.Vector(), n.e.Horizon())
			}
			w.t.Fatalf("not equal after %v", limit)
		}
		w.step()
	}
	if !w.lax {
		w.checkAll()
	}
	return w.now.Sub(start)
}
