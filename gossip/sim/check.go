package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// checkAllEvery is how often, in events, all nodes are checked, touched or not.
const checkAllEvery = 1000

// checkedPerEvent is how many retained updates one event may look at again, on
// average.
const checkedPerEvent = 16

// checker finds violations. It changes nothing in what it watches.
type checker struct {
	sim           *Sim
	history       *history
	expected      map[uint64]*expectation // by hash of the vector
	expectedOrder []uint64                // of agreed, oldest first
	scratch       []*record               // scratch
	pruned        []clock.Entry           // of replicas that have vanished somewhere, in that order

	majorityAtPruning map[clock.Replica]clock.Version // for each vanished replica, the version that a majority had when it vanished
}

// observation is what the checks know of one life of a node.
type observation struct {
	vector          clock.Vector
	hash            uint64        // of vector
	pruned          clock.Vector  // of replicas that have vanished here: what the first one knew
	prunedHash      uint64        // names them
	prunedElsewhere []clock.Entry // of replicas that have vanished elsewhere
	prunedSeen      int           // how many of the checker's it has looked at
	clean           bool
	changed         bool // a model was called since the last look
	probes          map[string]*probe
	discarded       []*record // tombstones, since the last look
	oracle          oracle
	sender          *senderState // of now, nil: to be made
	snapshots       map[snapshotKey]*senderState
	parts           map[multipartKey]*multipart
	nextEngineCheck uint64 // event from which on the engine checks itself again
	epoch           uint64
	resets          uint64 // in which dead updates were removed
	collected       uint64 // tombstones that it has collected
	openHoles       uint64 // open ones that it has applied
	ledger          ledger
	reported        map[clock.Replica]bool    // lives of which it has had a report
	prunedEarly     map[clock.Replica]bool    // lives that had vanished before it knew all of them
	withdrawn       clock.Vector              // what it knew whenever it took something away with the life that wrote it
	depWaits        map[clock.Replica]depWait // those whose next updates wait for others
}

// senderState is what the sender of a message knew: what an open hole in it stands for.
type senderState struct {
	vector   clock.Vector
	dirty    bool
	horizon  clock.Vector // of a node that is dirty: a clean one's is below the vector
	lastUsed time.Duration
}

// snapshotKey names a cleaning exchange at its server.
type snapshotKey struct {
	epoch    uint64
	to       string
	exchange uint64
}

// multipartKey names a message that comes in parts.
type multipartKey struct {
	from     clock.Replica
	kind     engine.Kind
	exchange uint64
}

// multipart is what has come of a message in parts.
type multipart struct {
	batches     []engine.Batch
	lastArrival time.Duration
}

// exchangeTTL is when what belongs to an exchange is of no use any more.
const exchangeTTL = time.Minute

func newChecker(s *Sim) *checker {
	return &checker{sim: s, history: newHistory(), expected: map[uint64]*expectation{}, majorityAtPruning: map[clock.Replica]clock.Version{}}
}

// attach puts a probe before a model.
func (c *checker) attach(n *Node, space string, m model.Model) model.Model {
	p := &probe{Model: m, checker: c, node: n, retained: newUpdateSet()}
	n.observed.probes[space] = p
	if _, ok := m.(model.Expirer); ok {
		return expiringProbe{p}
	}
	return p
}

// reset forgets the life before.
func (c *checker) reset(n *Node) {
	n.observed = observation{
		clean: true, probes: map[string]*probe{}, epoch: n.engine.Self().Epoch,
		snapshots: map[snapshotKey]*senderState{}, parts: map[multipartKey]*multipart{},
		reported: map[clock.Replica]bool{}, prunedEarly: map[clock.Replica]bool{}, depWaits: map[clock.Replica]depWait{},
		ledger: ledger{applied: map[*record]bool{}, awaited: n.engine.Horizon()},
	}
	c.observe(n) // what its store had
}

// recordReports notes what a message tells a node, before anything is looked at.
func (c *checker) recordReports(n *Node, m *engine.Message) {
	if m == nil {
		return
	}
	for i := range m.Reports {
		n.observed.reported[m.Reports[i].Member] = true
	}
}

// recordUpdate takes down what was written, and compares it with what was written under
// the same dot (I2).
func (c *checker) recordUpdate(n *Node, u *model.Update) *record {
	r, fresh := c.history.add(u)
	if fresh && u.Version <= c.history.replica(u.Replica).covered {
		for _, n := range c.sim.nodes { // oracles were asked without it
			n.observed.oracle = oracle{}
		}
		clear(c.expected)
		c.expectedOrder = c.expectedOrder[:0]
	}
	if fresh {
		r.at = c.sim.now
	}
	if fresh && u.Replica == n.engine.Self() {
		r.writerVector = n.observed.vector
		reissued := false // what begins a new life was written in the one before
		if o := c.original(n, u); o != nil && n.engine.Self().Epoch != n.observed.epoch {
			reissued, r.writerVector = true, o.writerVector
		}
		c.checkTime(n, r, reissued)
	}
	if u.Deps.Len() > 0 {
		c.checkDeps(n, u)
	}
	if !fresh && !r.equals(u) {
		_ = c.sim.violate("I2", n, "%v has two contents: %s and %s", u.Dot, describe(&r.Update), describe(u))
	}
	return r
}

// priorState is what a call of a node's engine began with, and whether its vector moved.
type priorState struct {
	vector clock.Vector
	epoch  uint64
	moved  bool
}

// checkEvent checks what one call of a node's engine did. m is the message that it was
// about, nil for others, and p how that came.
func (c *checker) checkEvent(n *Node, before priorState, p *packet, m *engine.Message) {
	w := &n.observed
	if before.moved {
		c.checkGrowth(n, before)
	}
	if m != nil {
		batches := m.Batches
		if m.Digest.Parts > 1 { // the part that came last need not be the one with the batches
			batches = c.assembleParts(n, m)
		}
		c.recordDepWaits(n, batches)
		if !n.clean {
			w.ledger.await(p, batches)
		}
		if before.moved {
			c.checkBatches(n, before, batches)
		}
		if holes := n.engine.Stats().OpenHoles; holes > w.openHoles {
			w.openHoles = holes
			c.checkHorizon(n, p, m)
		}
		resets := n.engine.Stats().Resets
		if (before.moved || w.changed) && resets == w.resets {
			c.checkRepeated(n, before, m)
		}
		w.resets = resets
	}
	if n.observed.discarded != nil {
		c.checkCollected(n, m)
	}
	c.checkLedger(n)
	switch {
	case c.sim.cfg.Check == Every || c.sim.events%checkAllEvery == 0:
		c.checkAll()
	case before.moved || w.changed || n.clean != w.clean:
		c.checkNode(n)
	}
	w.changed, w.clean = false, n.clean
}

// observe brings what is known of a node up to date, and returns what was known.
func (c *checker) observe(n *Node) priorState {
	w := &n.observed
	before := priorState{vector: w.vector, epoch: w.epoch}
	w.epoch = n.engine.Self().Epoch
	now := c.knownVector(n)
	i, old := 0, w.vector
	for j := range now.Len() {
		e := now.At(j)
		for ; i < old.Len() && old.At(i).Replica.Compare(e.Replica) < 0; i++ {
			before.moved = true
			w.hash -= c.entryHash(old.At(i))
		}
		if i < old.Len() && old.At(i).Replica == e.Replica {
			i++
			if old.At(i-1).Version == e.Version {
				continue
			}
			w.hash -= c.entryHash(old.At(i - 1))
		}
		before.moved = true
		w.hash += c.entryHash(e)
	}
	for ; i < old.Len(); i++ {
		before.moved = true
		w.hash -= c.entryHash(old.At(i))
	}
	if before.moved {
		w.vector, w.sender = now, nil
	}
	return before
}

func (c *checker) entryHash(e clock.Entry) uint64 {
	return c.history.replica(e.Replica).hashAt(e.Version)
}

// checkAll checks all nodes that are up.
func (c *checker) checkAll() {
	for _, n := range c.sim.nodes {
		if n.Up() {
			n.observed.nextEngineCheck = 0
			c.checkNode(n)
		}
	}
}

// checkNode checks what must hold of a node at any time. The engine looks at all it
// retains: with a lot of that it is asked less often, so that events stay cheap.
func (c *checker) checkNode(n *Node) {
	w := &n.observed
	if c.sim.events >= w.nextEngineCheck {
		if err := n.engine.Check(); err != nil {
			_ = c.sim.violate("I9", n, "%v", err)
		}
		retained := 0
		for _, s := range n.engine.Spaces() {
			retained += s.Updates
		}
		w.nextEngineCheck = c.sim.events + uint64(retained/checkedPerEvent)
	}
	if d := n.engine.Stats().Damaged; d > 0 {
		_ = c.sim.violate("I18", n, "it takes %d updates for damaged, and nobody damaged any", d)
	}
	c.checkValue(n)
}

// cacheExpectation remembers what holds for a vector.
func (c *checker) cacheExpectation(hash uint64, a *expectation) {
	if len(c.expectedOrder) == maxExpectations {
		delete(c.expected, c.expectedOrder[0])
		c.expectedOrder = slices.Delete(c.expectedOrder, 0, 1)
	}
	c.expected[hash] = a
	c.expectedOrder = append(c.expectedOrder, hash)
}

// describeAll names some records.
func describeAll(all []*record) string {
	const limit = 5
	if len(all) == 0 {
		return "nothing"
	}
	var b strings.Builder
	for i, r := range all[:min(len(all), limit)] {
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(describe(&r.Update))
	}
	if len(all) > limit {
		fmt.Fprintf(&b, " and %d more", len(all)-limit)
	}
	return b.String()
}

// describe names an update.
func describe(u *model.Update) string {
	kind := ""
	switch {
	case u.IsTombstone():
		kind = " (tombstone)"
	case u.Expires != 0:
		kind = fmt.Sprintf(" (until %v)", u.Expires)
	}
	return fmt.Sprintf("%v of %s %q = %.20q at %v%s", u.Dot, u.Space, u.Key, u.Value, u.Time, kind)
}

// checkWithNewOracle judges one clean node by an oracle that begins anew: one that has followed a
// vector gave its models updates in another order.
func (c *checker) checkWithNewOracle() {
	for _, n := range c.sim.nodes {
		if n.Up() && n.clean {
			n.observed.oracle = oracle{}
			clear(c.expected)
			c.expectedOrder = c.expectedOrder[:0]
			c.checkNode(n)
			return
		}
	}
}

// probe stands between an engine and a model, and knows what is retained.
type probe struct {
	model.Model
	checker  *checker
	node     *Node
	retained updateSet
}

// Apply implements model.Model.
func (p *probe) Apply(u *model.Update) model.Effect {
	p.node.observed.changed = true
	r := p.checker.recordUpdate(p.node, u)
	l := &p.node.observed.ledger
	if r.Collectable() {
		l.applied[r] = true
	}
	if !r.IsTombstone() {
		l.accepted = append(l.accepted, r)
	}
	return p.retained.apply(p.checker.history, p.Model, u, r)
}

// Discard implements model.Model.
func (p *probe) Discard(u *model.Update) {
	p.node.observed.changed = true
	if r := p.checker.history.get(u.Dot); r != nil {
		p.retained.remove(r)
		if r.Collectable() {
			p.node.observed.discarded = append(p.node.observed.discarded, r)
		}
		if !r.IsTombstone() {
			p.node.observed.ledger.discarded = append(p.node.observed.ledger.discarded, r)
		}
	}
	p.Model.Discard(u)
}

// Verify implements model.Verifier, for a model that does; any other has lost nothing.
func (p *probe) Verify(u *model.Update) bool {
	v, ok := p.Model.(model.Verifier)
	return !ok || v.Verify(u)
}

// expiringProbe is the probe of a model whose updates may expire.
type expiringProbe struct{ *probe }

// Expire implements model.Expirer.
func (p expiringProbe) Expire(u *model.Update) { p.Model.(model.Expirer).Expire(u) }
