package sim

import (
	"fmt"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// oracle is the value of all updates that a vector covers: fresh models that were
// given every one of them. It follows a vector that grows, so that a check costs
// what is new.
type oracle struct {
	vector clock.Vector
	spaces []oracleSpace // in the order of Sim.spaces; nil: nothing is known
}

// oracleSpace is what an oracle says of one space.
type oracleSpace struct {
	model    model.Model
	retained updateSet
}

// advance goes on to v, from the beginning if v does not contain what is known.
func (o *oracle) advance(c *checker, v clock.Vector) {
	if o.spaces == nil || !contains(v, o.vector) {
		*o = oracle{spaces: c.newOracleSpaces()}
	}
	c.scratch = c.scratch[:0]
	i := 0
	for j := range v.Len() {
		e := v.At(j)
		for i < o.vector.Len() && o.vector.At(i).Replica.Compare(e.Replica) < 0 {
			i++
		}
		var known clock.Version
		if i < o.vector.Len() && o.vector.At(i).Replica == e.Replica {
			known = o.vector.At(i).Version
		}
		if known < e.Version {
			a := c.history.replica(e.Replica)
			a.covered = max(a.covered, e.Version)
			c.scratch = a.between(c.scratch, known, e.Version)
		}
	}
	o.vector = v
	slices.SortFunc(c.scratch, compareByTime)
	for _, r := range c.scratch {
		if i, ok := slices.BinarySearch(c.sim.spaces, r.Space); ok {
			s := &o.spaces[i]
			s.retained.apply(c.history, s.model, &r.Update, r)
		}
	}
}

// contains reports whether v knows all that o does.
func contains(v, o clock.Vector) bool {
	c := v.Compare(o)
	return c == clock.Equal || c == clock.After
}

// newOracleSpaces returns models that know nothing.
func (c *checker) newOracleSpaces() []oracleSpace {
	models := c.sim.cfg.Models()
	all := make([]oracleSpace, len(c.sim.spaces))
	for i, space := range c.sim.spaces {
		m := models[space]
		if h, ok := m.(model.Handle); ok {
			if err := h.Bind(&host{sim: c.sim, space: space}); err != nil {
				c.sim.fail(err)
			}
		}
		all[i] = oracleSpace{m, newUpdateSet()}
	}
	return all
}

// expectation is what was found out about a vector: it holds for every clean node that
// has it.
type expectation struct {
	vector      clock.Vector
	prunedHash  uint64      // names the replicas that have vanished there
	retained    []setHash   // of what is retained, by space
	stateHashes []stateHash // by space
}

// stateHash is the state hash of the first clean node that attached a space.
type stateHash struct {
	node *Node // nil: nobody did
	hash [16]byte
}

// maxExpectations bounds how many vectors are remembered.
const maxExpectations = 4096

// checkValue compares what a node retains with what the oracle does that was given all
// updates that the node's vector covers.
//
// A clean node retains the same (I3), but for tombstones, and what has expired, that it
// has collected, and:
//   - it may show an update that is older than a tombstone that it has collected, if the
//     writer had not heard of that, nor its writer of the update (otherwise I7);
//   - what is superseded by a withdrawn or stranded update may be missing, or not.
//
// A dirty node differs only by what something supersedes that its horizon covers, and
// its vector does not: that is what a horizon is for. Of a node that is unsure nothing is said:
// it may retain what is dead.
//
// Clean nodes with equal vectors have equal state hashes (I4) in each space in which neither
// differs by what is late or lost.
func (c *checker) checkValue(n *Node) {
	w := &n.observed
	if n.engine.IsUnsure() {
		return
	}
	a := c.expected[w.hash+w.prunedHash]
	if a == nil || a.prunedHash != w.prunedHash || a.vector.Compare(w.vector) != clock.Equal {
		w.oracle.advance(c, w.vector)
		a = &expectation{vector: w.vector, prunedHash: w.prunedHash, retained: make([]setHash, len(c.sim.spaces)), stateHashes: make([]stateHash, len(c.sim.spaces))}
		for i := range a.retained {
			a.retained[i] = w.oracle.spaces[i].retained.hash
		}
		c.cacheExpectation(w.hash+w.prunedHash, a)
	}
	var excused []string // spaces that need not be as others'
	for i, space := range c.sim.spaces {
		if p := w.probes[space]; p != nil && p.retained.hash != a.retained[i] {
			w.oracle.advance(c, w.vector)
			if c.checkSpace(n, p, i) {
				excused = append(excused, space)
			}
		}
	}
	if n.clean {
		c.checkStateHashes(n, a, excused)
	}
}

// checkStateHashes compares a clean node's state hashes with those of others that had its
// vector (I4).
func (c *checker) checkStateHashes(n *Node, a *expectation, excused []string) {
	for _, s := range n.engine.Spaces() {
		i, ok := slices.BinarySearch(c.sim.spaces, s.Space)
		if !ok || !s.Attached || slices.Contains(excused, s.Space) {
			continue
		}
		switch h := s.Hash.Bytes(); {
		case a.stateHashes[i].node == nil:
			a.stateHashes[i] = stateHash{n, h}
		case a.stateHashes[i].hash != h:
			_ = c.sim.violate("I4", n, "clean at %v like %s, but the state hashes of space %q differ", n.observed.vector, a.stateHashes[i].node.name, s.Space)
		}
	}
}

// checkSpace judges a node that does not retain what its oracle does in a space. What the
// oracle was given in the order in which the node learned it may retain too much. For a
// context leaves out what all members knew to be dead when it was written, and who hears of
// that later must not believe it. So it is believed only if it says the same when it is given
// everything in the order of time. It reports whether something late or lost excuses the node.
func (c *checker) checkSpace(n *Node, p *probe, space int) bool {
	w := &n.observed
	if invariant, _, excused := c.diff(n, p, &w.oracle.spaces[space].retained); invariant == "" {
		return excused
	}
	w.oracle = oracle{}
	w.oracle.advance(c, w.vector)
	invariant, detail, excused := c.diff(n, p, &w.oracle.spaces[space].retained)
	if invariant != "" {
		_ = c.sim.violate(invariant, n, "%s", detail)
	}
	return excused
}

// diff returns the invariant that what a node retains breaks, and how; "" if none. It may have what
// a lost update hides elsewhere. excused says that it differs by what is late, or lost.
func (c *checker) diff(n *Node, p *probe, o *updateSet) (invariant, detail string, excused bool) {
	c.markStranded(n)
	floors := n.engine.Floors()
	extra, missing := p.retained.without(o), o.without(&p.retained)
	differs := func(detail string, e *record) (string, string, bool) {
		state := "clean"
		if !n.clean {
			state = "dirty"
		}
		return "I3", fmt.Sprintf("%s at %v, but %s %s and nothing explains that; in all it lacks %s and has %s",
			state, n.observed.vector, detail, describe(&e.Update), describeAll(missing), describeAll(extra)), false
	}
	var lost []*record
	for _, e := range missing {
		collected := n.isCollectable(e) && e.Version <= floors.Version(e.Replica) || n.engine.IsVanished(e.Replica)
		explained := c.isExplained(n, p.Model, e)
		if !collected && !explained {
			return differs("it lacks", e)
		}
		if explained { // the life that wrote it may have vanished since
			lost = append(lost, e)
		}
		excused = excused || !collected
	}
	for _, e := range extra {
		late := c.collectedSuperseder(n, p.Model, floors, e)
		switch {
		case late && n.isCollectable(e): // it hides only what the collected one hid
			continue
		case !n.clean && c.isExplained(n, p.Model, e):
		case c.isCleanTooEarly(n, p.Model, e, late, missing):
			c.sim.counts.add(countExcusedStream, 1)
		case late && c.coversDelete(n, p.Model, e):
			return "I7", fmt.Sprintf("it shows %s, though somebody deleted that who had seen it", describe(&e.Update)), false
		case late:
			c.sim.counts.add(countExcusedLate, 1)
		case !slices.ContainsFunc(lost, func(o *record) bool { return p.Supersedes(&o.Update, &e.Update) }):
			return differs("it has", e)
		}
		excused = true
	}
	return "", "", excused
}

// isCleanTooEarly reports whether a survey with streams explains why a node still has e. Such a survey
// cannot reach every node, so it may end before the node hears that e is dead. The update that
// superseded e must be gone: either it was collected, which late indicates, or it belongs to a pruned
// replica and the node lacks it.
func (c *checker) isCleanTooEarly(n *Node, m model.Model, e *record, late bool, lacks []*record) bool {
	pruned := func(o *record) bool { return n.engine.IsVanished(o.Replica) && m.Supersedes(&o.Update, &e.Update) }
	return c.sim.cfg.Knows != nil && (late || slices.ContainsFunc(lacks, pruned)) && c.hasSurveyed()
}

// isExplained reports whether an update that the node does not know supersedes e, and is within its
// horizon, withdrawn, or stranded.
func (c *checker) isExplained(n *Node, m model.Model, e *record) bool {
	horizon := n.engine.Horizon()
	for _, a := range c.history.replicas { // order: it only asks whether there is one
		for _, w := range a.written {
			if w.Space == e.Space && !n.observed.vector.Covers(w.Dot) && (w.stranded || w.withdrawn || horizon.Covers(w.Dot)) && m.Supersedes(&w.Update, &e.Update) {
				c.sim.counts.addIf(countExcusedWithdrawn, w.withdrawn)
				c.sim.counts.addIf(countExcusedStranded, w.stranded)
				return true
			}
		}
	}
	return false
}
