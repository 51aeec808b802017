package engine_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// This file is the harness of most tests: a simulated cluster, or "world". It has the nodes and the
// network first, then links, then helpers for scenarios, and last the invariant checks.

// faults configures the network of a world.
type faults struct {
	loss, duplicate float64
	delay           time.Duration // maximum of a uniform random delay, which reorders messages
	keep            bool          // keep all messages for replay
}

// delivery is a message in flight, with the sender's vector and horizon at the time it was sent.
type delivery struct {
	at         time.Time
	seq        int
	to         string
	bytes      []byte
	vector     clock.Vector
	horizon    clock.Vector
	pipe       *pipe // the link that carries it, or nil
	generation int   // the pipe's generation when it was sent
}

// node is one engine of a world.
type node struct {
	name   string
	cfg    engine.Config
	e      *engine.Engine
	models map[string]*register
	up     bool
	skew   time.Duration // how far its clock is ahead of the world's
	seen   nodeSummary   // its state at the last check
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
	t          testing.TB
	rng        *rand.Rand
	now        time.Time
	cfg        engine.Config
	faults     faults
	codec      *wire.Codec
	nodes      []*node
	queue      []delivery
	seq        int
	cut        func(from, to string) bool
	lag        func(from, to string, stream bool) time.Duration // added to faults.delay
	served     map[string]delivery                              // the server's state when it took a snapshot (R5), by exchange
	intercept  func(m *message.Message, d *delivery) bool       // sees every message, and drops it by returning false
	parts      map[string][]message.Batch                       // batches of multipart messages, by receiver and exchange
	written    map[clock.Dot]*model.Update                      // every update ever written; see recordUpdate
	agreed     map[string]cleanState                            // hashes of clean nodes, by vector
	events     int
	past       []delivery
	spaces     []string
	saw        map[clock.Dot]clock.Vector // the writer's vector before each update
	givenUp    bool
	skipChecks bool // disables the invariant checks
	trace      *strings.Builder
	pipes      map[[2]string]*pipe // by sender and receiver; nil if there are no links
}

func newWorld(t testing.TB, seed int64, n int, cfg engine.Config) *world {
	w := &world{
		t: t, rng: rand.New(rand.NewSource(seed)), now: startTime, cfg: cfg,
		codec: wire.New("test"), saw: map[clock.Dot]clock.Vector{}, written: map[clock.Dot]*model.Update{}, spaces: []string{"s"},
		served: map[string]delivery{}, parts: map[string][]message.Batch{}, agreed: map[string]cleanState{},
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

// write sets a key on n, or deletes it if value is empty.
func (w *world) write(n *node, space, key, value string) error {
	return w.writeDrafts(n, space, draft(key, value))
}

// writeDrafts writes drafts on n in one call.
func (w *world) writeDrafts(n *node, space string, drafts ...model.Draft) error {
	before := w.vector(n)
	out, err := n.e.Write(w.clock(n), space, drafts)
	if err != nil {
		return err
	}
	w.record(out)
	for _, c := range out.Changed {
		w.saw[c.New.Dot] = before
	}
	w.finishEvent(n, before, nil, out)
	return nil
}

func (w *world) mustWrite(n *node, space, key, value string) {
	w.t.Helper()
	w.mustWriteDrafts(n, space, draft(key, value))
}

func (w *world) mustWriteDrafts(n *node, space string, drafts ...model.Draft) {
	w.t.Helper()
	if err := w.writeDrafts(n, space, drafts...); err != nil {
		w.t.Fatal(err)
	}
}

// record records new updates and checks that each dot has only one content (I2).
func (w *world) record(out engine.Output) {
	for _, c := range out.Changed {
		if c.New == nil {
			continue
		}
		old := w.written[c.New.Dot]
		if old == nil {
			w.recordUpdate(c.New)
		} else if !w.skipChecks && (string(old.Value) != string(c.New.Value) || old.Time != c.New.Time || string(old.Key) != string(c.New.Key)) {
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
	if !w.skipChecks {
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
		if m := env.Message; m.Kind == message.Ack && m.Cleaning {
			w.served[snapshotID(m.From, env.To, m.Exchange)] = d
		} else if m.Kind == message.Push {
			if taken, ok := w.served[snapshotID(m.From, env.To, m.Exchange)]; ok {
				d.vector, d.horizon = taken.vector, taken.horizon // the message belongs to the snapshot (R5)
			}
		}
		if w.intercept != nil && !w.intercept(env.Message, &d) {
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
	if d.pipe != nil && !w.arrive(d) {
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
	if m.Kind == message.Live {
		horizon = n.e.Horizon()
	}
	out, err := n.e.Step(w.clock(n), m)
	if m.Kind == message.Live {
		w.checkLive(n, horizon)
	}
	if err != nil && !errors.Is(err, engine.ErrMessage) {
		w.t.Fatal(err)
	}
	w.record(out)
	if n.e.Stats().OpenHoles > holes && !w.skipChecks {
		for _, v := range []clock.Vector{d.vector, d.horizon} {
			if o := n.e.Horizon().Compare(v); o != clock.After && o != clock.Equal {
				w.t.Fatalf("%s applied an open hole from %s, horizon %v, sender's %v (I5)", n.name, m.From, n.e.Horizon(), v)
			}
		}
	}
	w.finishEvent(n, before, m, out)
}

// vector returns n's vector for a later comparison, or an empty vector if checks are disabled.
func (w *world) vector(n *node) clock.Vector {
	if w.skipChecks {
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
	w.finishEvent(ticker, before, nil, out)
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
		if !n.e.Clean() || !sameVector(n, first) {
			return false
		}
	}
	return true
}

// converge runs the world until equal is true, and returns the elapsed time. It fails the test
// after limit.
func (w *world) converge(limit time.Duration) time.Duration {
	w.t.Helper()
	took := w.until(limit, "all nodes are clean and have the same vector", w.equal)
	if !w.skipChecks {
		w.checkAll()
	}
	return took
}

// pipe is one direction of a link. It delivers messages in order, one at a time, and loses them if
// it breaks.
type pipe struct {
	from, to   string
	generation int
	busy       bool
	stalled    bool // the receiver does not read
	delivered  int  // number of messages that arrived
}

// pipe returns the pipe from a to b, or nil if they have no link.
func (w *world) pipe(a, b *node) *pipe { return w.pipes[[2]string{a.name, b.name}] }

// connect creates the links that the nodes ask for.
func (w *world) connect() {
	w.pipes = map[[2]string]*pipe{}
	for _, n := range w.nodes {
		for _, peer := range n.e.Neighbours() {
			for _, p := range [][2]string{{n.name, peer}, {peer, n.name}} {
				if w.pipes[p] == nil {
					w.pipes[p] = &pipe{from: p[0], to: p[1]}
				}
			}
		}
	}
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if w.pipe(a, b) != nil {
				w.link(a, b, true)
			}
		}
	}
}

// link reports to n that its link to peer is up or down.
func (w *world) link(n, peer *node, up bool) {
	before := w.vector(n)
	w.finishEvent(n, before, nil, n.e.SetLink(w.clock(n), peer.name, up))
}

// reconnect replaces the link between a and b with a new one. Messages in flight are lost.
func (w *world) reconnect(a, b *node) {
	for _, p := range [][2]*node{{a, b}, {b, a}} {
		x := w.pipe(p[0], p[1])
		x.generation++
		x.busy = false
	}
	w.link(a, b, true)
	w.link(b, a, true)
}

// feed sends n's live updates over its idle links.
func (w *world) feed(n *node) {
	for more := w.pipes != nil; more; {
		var ready []string
		for _, p := range w.nodes {
			if x := w.pipe(n, p); x != nil && !x.busy {
				ready = append(ready, p.name)
			}
		}
		out := n.e.Feed(w.clock(n), ready)
		for _, env := range out.Live {
			b := w.codec.Encode(env.Message)
			if limit := n.cfg.MaxStream; limit > 0 && len(b) > limit {
				w.t.Fatalf("a live message from %s has %d bytes, limit %d (I11)", n.name, len(b), limit)
			}
			for _, to := range env.To {
				x := w.pipes[[2]string{n.name, to}]
				x.busy = true
				d := delivery{to: to, bytes: b, pipe: x, generation: x.generation, seq: w.seq}
				d.at = w.now.Add(time.Duration(w.rng.Int63n(int64(w.faults.delay) + 1)))
				w.seq++
				w.queue = append(w.queue, d)
			}
		}
		more = out.Fresh
	}
}

// arrive reports whether a message on a link arrives now. If so, the link is fed again.
func (w *world) arrive(d delivery) bool {
	switch {
	case d.pipe.generation != d.generation:
		return false
	case d.pipe.stalled:
		d.at = d.at.Add(time.Second)
		w.queue = append(w.queue, d)
		return false
	}
	d.pipe.busy = false
	d.pipe.delivered++
	if i := slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == d.pipe.from && n.up }); i >= 0 {
		w.feed(w.nodes[i])
	}
	return true
}

// advance runs the world for exactly d. Unlike run, it stops before the first event after that
// time.
func (w *world) advance(d time.Duration) {
	for end := w.now.Add(d); ; w.step() {
		next := end.Add(1)
		for _, n := range w.nodes {
			if n.up && n.due().Before(next) {
				next = n.due()
			}
		}
		for i := range w.queue {
			if w.queue[i].at.Before(next) {
				next = w.queue[i].at
			}
		}
		if next.After(end) {
			w.now = end
			return
		}
	}
}

// checkLive checks that a live message did not raise n's horizon above its vector.
func (w *world) checkLive(n *node, before clock.Vector) {
	v := n.e.Vector()
	for r, version := range n.e.Horizon().All() {
		if version > v.Version(r) && version > before.Version(r) {
			w.t.Fatalf("%s: a live message raised the horizon of %v to %d, above the vector's %d", n.name, r, version, v.Version(r))
		}
	}
}

// sum adds up a statistic over all nodes.
func (w *world) sum(of func(engine.Stats) uint64) uint64 {
	n := uint64(0)
	for _, x := range w.nodes {
		n += of(x.e.Stats())
	}
	return n
}

func (w *world) exchangesStarted() uint64 {
	return w.sum(func(s engine.Stats) uint64 { return s.Exchanges.Started })
}

func (w *world) liveApplied() uint64 {
	return w.sum(func(s engine.Stats) uint64 { return s.LiveApplied })
}

func (w *world) liveRedundant() uint64 {
	return w.sum(func(s engine.Stats) uint64 { return s.LiveRedundant })
}

func (w *world) reports() uint64 {
	return w.sum(func(s engine.Stats) uint64 { return s.Reports })
}

func sameVector(a, b *node) bool { return a.e.Vector().Compare(b.e.Vector()) == clock.Equal }

func wantSameVector(t *testing.T, a, b *node) {
	t.Helper()
	if !sameVector(a, b) {
		t.Errorf("vectors of %s and %s = %v and %v, want them equal", a.name, b.name, a.e.Vector(), b.e.Vector())
	}
}

// until runs the world until the condition holds, and returns the elapsed time. It fails the test
// after limit.
func (w *world) until(limit time.Duration, desc string, holds func() bool) time.Duration {
	w.t.Helper()
	start := w.now
	for !holds() {
		if w.now.Sub(start) > limit {
			for _, n := range w.nodes {
				w.t.Logf("%s up=%t clean=%t V=%v H=%v %+v", n.name, n.up, n.e.Clean(), n.e.Vector(), n.e.Horizon(), n.e.Stats())
			}
			w.t.Fatalf("timed out after %v waiting until %s", limit, desc)
		}
		w.step()
	}
	return w.now.Sub(start)
}

// drain delivers all messages in flight, and all messages that they cause.
func (w *world) drain() {
	for len(w.queue) > 0 {
		d := w.queue[0]
		w.queue = w.queue[1:]
		w.deliver(d)
	}
}

// connectOnly drops all messages in flight and cuts every connection except the one between a and
// b.
func (w *world) connectOnly(a, b *node) {
	w.queue = nil
	w.cutAllBut(a, b)
}

// cutAllBut cuts every connection except the one between a and b.
func (w *world) cutAllBut(a, b *node) {
	w.cut = func(from, to string) bool { return from != a.name && from != b.name || to != a.name && to != b.name }
}

// isolate cuts all connections of n.
func (w *world) isolate(n *node) {
	w.cut = func(from, to string) bool { return from == n.name || to == n.name }
}

// setPeerState reports the membership state of one node to some others.
func (w *world) setPeerState(of *node, state engine.PeerState, nodes ...*node) {
	for _, n := range nodes {
		n.e.SetPeer(w.clock(n), of.name, state)
	}
}

// markFailed makes lost and all other nodes consider each other failed.
func (w *world) markFailed(lost *node) {
	for _, n := range w.nodes {
		if n != lost {
			n.e.SetPeer(w.clock(n), lost.name, engine.PeerFailed)
			lost.e.SetPeer(w.clock(lost), n.name, engine.PeerFailed)
		}
	}
}

// remove reports to all nodes that the named node was removed.
func (w *world) remove(name string) {
	for _, n := range w.nodes {
		n.e.SetPeer(w.clock(n), name, engine.PeerRemoved)
	}
}

// fill writes the given number of keys, rotating through the nodes.
func (w *world) fill(keys int, value string) {
	w.t.Helper()
	for i := range keys {
		w.mustWrite(w.nodes[i%len(w.nodes)], "s", fmt.Sprint("k", i), value)
	}
}

// writeTTL writes a key with a TTL and returns the update.
func (w *world) writeTTL(n *node, key string, ttl time.Duration) *model.Update {
	w.t.Helper()
	if err := w.writeDrafts(n, "s", model.Draft{Key: []byte(key), Value: []byte("v"), TTL: ttl}); err != nil {
		w.t.Fatal(err)
	}
	return n.models["s"].byKey[key]
}

// detach detaches space "s" from n, which relays it from then on.
func (w *world) detach(n *node) {
	for _, u := range n.e.Detach("s") {
		n.models["s"].Discard(u)
	}
	delete(n.models, "s")
}

// attach attaches space "s" to a node that has relayed it.
func (w *world) attach(n *node) {
	w.t.Helper()
	n.models["s"] = newRegister()
	if err := n.e.Attach("s", n.models["s"]); err != nil {
		w.t.Fatal(err)
	}
	w.finishEvent(n, n.e.Vector(), nil, n.e.Expire(w.clock(n)))
}

// requestAcks starts to wait for copies of n's writes.
func (w *world) requestAcks(n *node, copies engine.Copies) *engine.Inquiry {
	before := w.vector(n)
	q, out := n.e.Inquire(w.clock(n), copies)
	w.finishEvent(n, before, nil, out)
	return q
}

// load makes the writers overwrite each other's keys for the duration d, at the given interval. For
// each watched node, it returns how often the node became clean and the longest time that it was
// dirty.
func (w *world) load(d, every time.Duration, writers, watched []*node) (times []int, longest []time.Duration) {
	times, longest = make([]int, len(watched)), make([]time.Duration, len(watched))
	since := make([]time.Time, len(watched))
	look := func() {
		for i, n := range watched {
			switch clean := n.e.Clean(); {
			case !clean && since[i].IsZero():
				since[i] = w.now
			case !clean:
				longest[i] = max(longest[i], w.now.Sub(since[i]))
			case !since[i].IsZero():
				times[i]++
				since[i] = time.Time{}
			}
		}
	}
	for end := w.now.Add(d); w.now.Before(end); {
		n := writers[w.rng.Intn(len(writers))]
		w.mustWrite(n, "s", fmt.Sprint("k", w.rng.Intn(20)), strings.Repeat("v", 1+w.rng.Intn(60)))
		for next := w.now.Add(every); w.now.Before(next); look() {
			w.step()
		}
	}
	return times, longest
}

// tombstones counts the tombstones on all running nodes.
func (w *world) tombstones() int {
	n := 0
	for _, m := range w.nodes {
		for _, s := range m.e.Spaces() {
			if m.up {
				n += s.Tombstones
			}
		}
	}
	return n
}

// expired counts the expired updates that running nodes retain.
func (w *world) expired() int {
	n := 0
	for _, m := range w.nodes {
		if m.up {
			n += m.status().Expired
		}
	}
	return n
}

// status returns the status of the node's first space.
func (n *node) status() engine.SpaceStatus {
	if all := n.e.Spaces(); len(all) > 0 {
		return all[0]
	}
	return engine.SpaceStatus{} // the node has forgotten the space
}

// valueOf returns the value of a key, or "" if there is none.
func (n *node) valueOf(key string) string {
	if u := n.models["s"].byKey[key]; u != nil {
		return string(u.Value)
	}
	return ""
}

// wantEverywhere checks that all running nodes are clean and have the given value for key.
func (w *world) wantEverywhere(key, want string) {
	w.t.Helper()
	for _, n := range w.nodes {
		if got := n.valueOf(key); n.up && (got != want || !n.e.Clean()) {
			w.t.Errorf("%s: %s is %q, clean %t; want %q, and clean", n.name, key, got, n.e.Clean(), want)
		}
	}
}

// newLinkedWorld returns a world of n idle nodes that are connected by links.
func newLinkedWorld(t *testing.T, seed int64, n int, cfg engine.Config) *world {
	w := newWorld(t, seed, n, cfg)
	w.connect()
	w.advance(4 * max(cfg.Interval, time.Second)) // until rounds are rare
	return w
}

// checkAllEvery is the number of events per node after which a world checks all nodes, including
// unchanged ones.
const checkAllEvery = 64

// nodeSummary is the part of a node's state that reveals whether an event changed it.
type nodeSummary struct {
	clean  bool
	spaces []engine.SpaceStatus
}

// cleanState holds the state hashes of a clean node.
type cleanState struct {
	by     string
	spaces map[string]message.Hash // attached spaces only
}

// finishEvent sends the output of an event on n, and checks n.
func (w *world) finishEvent(n *node, before clock.Vector, m *message.Message, out engine.Output) {
	w.send(n, out)
	if out.Fresh {
		w.feed(n)
	}
	if w.skipChecks {
		return
	}
	v := n.e.Vector()
	o := v.Compare(before)
	if o != clock.Equal && o != clock.After && !n.fellByRetirement(before, v) {
		w.t.Fatalf("%s: vector went from %v to %v (I1)", n.name, before, v)
	}
	if m != nil {
		w.checkBatches(n, before, v, m)
	}
	now := nodeSummary{n.e.Clean(), n.e.Spaces()}
	changed := o != clock.Equal || len(out.Changed) > 0 || now.clean != n.seen.clean || !slices.Equal(now.spaces, n.seen.spaces)
	n.seen = now
	if w.events++; w.events%(checkAllEvery*len(w.nodes)) == 0 {
		w.checkAll()
	} else if changed {
		w.checkNode(n, v)
	}
}

// fellByRetirement reports whether retirements explain every entry by which the vector fell: either
// the replica was pruned, or its writes after its retirement were removed (R13).
func (n *node) fellByRetirement(before, now clock.Vector) bool {
	for id, version := range before.All() {
		gone := n.e.IsVanished(id) || slices.ContainsFunc(n.e.Retired(), func(t message.Retirement) bool {
			return t.Node == id.Node && t.Gone == id.Epoch && now.Version(id) >= t.Final
		})
		if now.Version(id) < version && !gone {
			return false
		}
	}
	return true
}

// checkAll checks all nodes against freshly computed oracles.
func (w *world) checkAll() {
	for _, n := range w.nodes {
		n.oracle = oracle{}
		w.checkNode(n, n.e.Vector())
	}
}

// checkNode checks the invariants that must always hold for a node with vector v.
func (w *world) checkNode(n *node, v clock.Vector) {
	if err := n.e.Check(); err != nil {
		w.t.Fatalf("%s: %v", n.name, err)
	}
	if n.e.Clean() {
		w.givenUp = w.givenUp || n.e.Stats().GivenUp > 0
		if !w.givenUp && !w.checkOracle(n, v) { // a successor may be lost permanently
			w.checkAgreed(n, v)
		}
	}
}

// checkBatches checks that a batch accounts for every advance of the vector (I8).
func (w *world) checkBatches(n *node, before, now clock.Vector, m *message.Message) {
	batches := m.Batches
	if m.Digest.Parts > 1 { // the batches may have been in an earlier part
		id := fmt.Sprintf("%p %v %v %d", n, m.From, m.Kind, m.Exchange) // the pointer identifies the incarnation
		batches = append(w.parts[id], batches...)
		w.parts[id] = batches
	}
	for r, version := range now.All() {
		old := before.Version(r)
		if r == n.e.Self() || version <= old {
			continue
		}
		continues := func(b message.Batch) bool {
			return b.Replica == r && b.From <= old && old < b.Through
		}
		if !slices.ContainsFunc(batches, continues) {
			w.t.Fatalf("%s: %v went from %d to %d without a batch that starts there (I8)", n.name, r, old, version)
		}
	}
}

// oracle computes the expected value of each key from all updates that a vector covers. It is
// incremental, so a check costs only as much as the new updates.
type oracle struct {
	vector clock.Vector
	value  map[string]map[string]*model.Update // by space and key
}

// follow advances the oracle to v.
func (o *oracle) follow(w *world, v clock.Vector) {
	if c := v.Compare(o.vector); o.value == nil || c != clock.After && c != clock.Equal {
		o.vector, o.value = clock.Vector{}, map[string]map[string]*model.Update{}
	}
	fresh := 0
	for r, version := range v.All() {
		fresh += int(version - o.vector.Version(r))
	}
	if fresh > len(w.written) { // the vector covers versions that were never written
		for d, u := range w.written {
			if v.Covers(d) {
				o.add(u)
			}
		}
	} else if fresh > 0 {
		for r, version := range v.All() {
			for n := o.vector.Version(r) + 1; n <= version; n++ {
				if u := w.written[clock.Dot{Replica: r, Version: n}]; u != nil {
					o.add(u)
				}
			}
		}
	}
	o.vector = v
}

// add applies an update.
func (o *oracle) add(u *model.Update) {
	s := o.value[u.Space]
	if s == nil {
		s = map[string]*model.Update{}
		o.value[u.Space] = s
	}
	if old := s[string(u.Key)]; old == nil || (*register)(nil).Supersedes(u, old) {
		s[string(u.Key)] = u
	}
}

// recordUpdate adds u to the updates that were written, and resets the oracles that already covered
// its dot.
func (w *world) recordUpdate(u *model.Update) {
	w.written[u.Dot] = u.Clone() // u may be lent, or a test may damage it
	for _, n := range w.nodes {
		if n.oracle.vector.Covers(u.Dot) {
			n.oracle = oracle{}
		}
	}
}

// checkOracle compares a clean node's state with the oracle for its vector (I3). It reports whether
// the node has a value that is older than a tombstone that it collected, in which case other nodes
// may differ.
func (w *world) checkOracle(n *node, v clock.Vector) (late bool) {
	n.oracle.follow(w, v)
	got, want := 0, 0
	floors := n.e.Floors()
	for space, g := range n.models {
		value := n.oracle.value[space]
		for key, u := range value {
			if !u.Collectable() || u.Version > floors.Version(u.Replica) || g.byKey[key] != nil {
				want++
			}
		}
		for key, u := range g.byKey {
			got++
			if o := value[key]; o == nil || o.Dot != u.Dot || string(o.Value) != string(u.Value) {
				if o != nil && o.Collectable() && o.Version <= floors.Version(o.Replica) && !w.deleted(u, v) {
					late = true // its writer had not heard of the members (R11)
					continue
				}
				w.t.Fatalf("%s is clean at %v and has %v for %s/%s, the oracle %v (I3) %+v; floors %v", n.name, v, u.Dot, space, key, o, n.e.Stats(), floors)
			}
		}
	}
	if got != want {
		w.t.Fatalf("%s is clean at %v and has %d keys, the oracle %d (I3)", n.name, v, got, want)
	}
	return late
}

// checkAgreed compares a clean node's state hashes with those of every node that has ever been
// clean with the same vector (I4).
func (w *world) checkAgreed(n *node, v clock.Vector) {
	id := make([]byte, 0, 32*v.Len())
	for r, version := range v.All() {
		id = append(append(id, r.Node...), 0)
		id = binary.BigEndian.AppendUint64(id, r.Epoch)
		id = binary.BigEndian.AppendUint64(id, uint64(version))
	}
	s, ok := w.agreed[string(id)]
	if !ok {
		s = cleanState{n.name, map[string]message.Hash{}}
		w.agreed[string(id)] = s
	}
	for _, sp := range n.e.Spaces() {
		if !sp.Attached {
			continue
		}
		if h, ok := s.spaces[sp.Space]; ok && h != sp.Hash {
			w.t.Fatalf("%s and %s are clean, know %v, and differ in %q (I4)", n.name, s.by, v, sp.Space)
		}
		s.spaces[sp.Space] = sp.Hash
	}
}

// deleted reports whether v covers a delete whose writer had seen u. If so, u must never be visible
// again (I7).
func (w *world) deleted(u *model.Update, v clock.Vector) bool {
	for d, saw := range w.saw { // iteration order does not affect the result
		t := w.written[d]
		if t.IsTombstone() && t.Space == u.Space && string(t.Key) == string(u.Key) && v.Covers(d) && saw.Covers(u.Dot) {
			return true
		}
	}
	return false
}

// replay delivers all past messages again, in random order, and checks that no replicated state
// changes (I13).
func (w *world) replay() {
	w.t.Helper()
	type state struct{ vector, hashes string }
	look := func(n *node) state { // tombstones may be collected meanwhile
		hashes := ""
		for _, s := range n.e.Spaces() {
			hashes += fmt.Sprint(s.Space, s.Attached, s.Updates-s.Tombstones, s.Hash)
		}
		return state{n.e.Vector().String(), hashes}
	}
	before := map[string]state{}
	for _, n := range w.nodes {
		before[n.name] = look(n)
	}
	w.rng.Shuffle(len(w.past), func(i, j int) { w.past[i], w.past[j] = w.past[j], w.past[i] })
	w.faults.keep = false
	for _, d := range w.past {
		w.deliver(d)
	}
	for range len(w.queue) {
		w.step()
	}
	for _, n := range w.nodes {
		if got := look(n); got != before[n.name] {
			w.t.Fatalf("%s: replayed messages changed %v to %v (I13)", n.name, before[n.name], got)
		}
	}
}

// waitHealed runs until the first three nodes have equal hashes, and then checks all nodes.
func (w *world) waitHealed() {
	w.t.Helper()
	hash := func(n *node) string { return fmt.Sprint(n.e.Spaces()) }
	for end := w.now.Add(5 * time.Minute); hash(w.nodes[0]) != hash(w.nodes[1]) || hash(w.nodes[0]) != hash(w.nodes[2]); {
		if w.now.After(end) {
			w.t.Fatalf("spaces still differ: %v, %v, %v", hash(w.nodes[0]), hash(w.nodes[1]), hash(w.nodes[2]))
		}
		w.step()
	}
	for _, n := range w.nodes {
		if err := n.e.Check(); err != nil {
			w.t.Fatal(err)
		}
		w.checkOracle(n, n.e.Vector())
	}
}
