package engine

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// cleanAfter is how long a node may be dirty before it begins a resync.
const cleanAfter = 3 * time.Second

// resync is how a node becomes clean that cannot by itself: it waits for updates that may have
// died with their holders (R4), or it may retain what is dead (R9). One peer helps, whatever is
// written meanwhile, in three stages:
//
//   - fetch: the peer sends all that this node lacks of one moment (R5), at which it was clean
//     and knew the vector P. If this node is clean then, that is all;
//   - compare: the two unite what they retain up to P (R12). What only this node retains is
//     dead if anything is ever collected;
//   - settle: the next ACK of the peer shows its vector Q. The horizon becomes Q, and what open
//     holes raised since P. When this node knows all of Q, what was found dead goes.
//
// Two nodes that know the same begin with the second stage.
//
// Then V ≥ H still means clean. What counts among the updates ≤ P the peer retained at first,
// and at the union unless it had seen what supersedes it: that is ≤ Q. What is above P came in
// batches since then, whose holes raised the horizon; or before, and then it must have been
// without open holes: else the two do not compare.
type resync struct {
	stage    stage
	peer     *peer
	until    time.Time     // without progress it is over, up to the ACK that shows Q
	exchange uint64        // fetching: the cleaning exchange; asking: the first that shows Q
	vector   []DigestEntry // P; waiting: Q
	known    int           // waiting: so many entries of Q were found to be known
	spaces   []*space      // that both have models for
	floors   map[clock.Replica]clock.Version
	dead     []clock.Dot // retained here and not at the peer, which covers them
	fits     bool        // there is a second stage
	dirty    bool        // the peer was, or this node is not fit: H does not fall
	unsure   bool        // the peer cannot tell what is dead here: this node stays unsure
	union    *driven
	doubts   uint64 // the engine's, when the peer showed Q
}

// stage is what a resync is about to finish.
type stage uint8

const (
	idle      stage = iota
	fetching        // everything up to P
	comparing       // what both retain up to P
	asking          // for Q
	waiting         // for all of Q
)

// isResyncing reports whether a peer is at work for this node.
func (e *repairing) isResyncing(now time.Time) bool {
	rs := &e.resync
	return rs.stage != idle && rs.stage != waiting && now.Before(rs.until)
}

// isFetching reports whether the first stage is under way: open holes from others are not
// applied meanwhile, so that the horizon stands still.
func (e *repairing) isFetching(now time.Time) bool {
	return e.resync.stage == fetching && now.Before(e.resync.until)
}

// fetchesIn reports whether the first stage is this exchange with p.
func (e *repairing) fetchesIn(now time.Time, p *peer, exchange uint64) bool {
	return e.isFetching(now) && e.resync.peer == p && e.resync.exchange == exchange
}

// wantsCleaning reports whether the next exchange should be a cleaning one. Who catches
// up is mostly clean when that is over. A resync that waits for all of Q does not help against
// what has made this node unsure since: that may be why it never comes to know Q.
func (e *repairing) wantsCleaning(now time.Time) bool {
	if e.Clean() || e.isResyncing(now) {
		return false
	}
	return e.IsUnsure() && (e.resync.stage != waiting || e.resync.doubts != e.doubts) ||
		now.Sub(e.dirtySince) >= cleanAfter && !(e.catchup.paced && e.catchup.isActive(now))
}

// startResync begins with a stage: a peer has this vector and, as its message says, attaches
// spaces and knows what is over. It reports whether the two will compare what they have. Who has
// not heard of all that has vanished here may be clean because it knows nothing: it cannot tell
// what this node missed. Two that are dirty may each have collected what the other does not know
// of: that is only for who has found nobody better for long.
func (e *repairing) startResync(now time.Time, p *peer, first stage, theirs []DigestEntry, m *Message) bool {
	if e.isResyncing(now) {
		return false
	}
	vouched, heard := e.vouchedFor(p, m.Hashes), e.isCompetent(now, p, theirs) && m.RetiredSum == e.retiredSum(p)
	fit := vouched && heard && !e.holesAbove(theirs, e.exactFor(p).entries())
	rs := resync{
		stage: first, peer: p, exchange: m.Exchange, until: now.Add(e.cfg.Timeout), vector: theirs,
		floors: map[clock.Replica]clock.Version{},
		fits:   (fit || e.isDesperate(now) || e.isStuck(now) && len(m.Exceptions) == 0) && e.roomFor(vectorOf(theirs), m.Exceptions, nil),
		dirty:  !fit || len(m.Exceptions) > 0, unsure: m.Unsure || !fit,
	}
	if first == fetching {
		rs.until = now.Add(p.standstill())
	} else if !rs.fits {
		return false
	}
	e.resync = rs
	if !rs.fits {
		return false
	}
	for _, h := range m.Hashes {
		if s := e.space(h.Space); s != nil && !h.Relayed {
			e.resync.spaces = append(e.resync.spaces, s)
		}
	}
	e.spellHorizon()
	e.raised = map[*replica]clock.Version{}
	e.raiseExceptions(m.Exceptions)
	return true
}

// keepFetching notes progress of the first stage, if it is this exchange.
func (e *repairing) keepFetching(now time.Time, p *peer, exchange uint64) {
	if rs := &e.resync; rs.stage == fetching && rs.peer == p && rs.exchange == exchange {
		rs.until = now.Add(p.standstill())
	}
}

// fetched ends the first stage. all: nothing is missing that the peer had.
func (e *Engine) fetched(now time.Time, p *peer, all bool, out *Output) {
	if all && !e.Clean() && e.resync.fits && e.mayRepair(now, p) {
		e.compare(now, p, e.resync.exchange, out) // what is missing is not above the vector
		return
	}
	e.resync = resync{}
}

// compare begins the second stage: a repair of all spaces.
func (e *Engine) compare(now time.Time, p *peer, id uint64, out *Output) {
	rs := &e.resync
	r := &driven{id: id, theirs: rs.vector, spaces: rs.spaces}
	rs.stage, rs.until, rs.union = comparing, now.Add(e.cfg.Timeout), r
	e.startRepair(now, p, r, out)
}

// compared ends the second stage: the peer is asked for its vector of now.
func (e *Engine) compared(now time.Time, p *peer, out *Output) {
	e.begin(now, p, out)
	rs := &e.resync
	rs.stage, rs.union, rs.exchange, rs.until = asking, nil, p.mine.id, now.Add(e.cfg.Timeout)
}

// breakResync ends a resync before its peer has shown Q: that is gone, or something came in
// between that it did not look at.
func (e *repairing) breakResync() {
	rs := &e.resync
	if rs.stage == waiting {
		return
	}
	if p := rs.peer; p != nil && rs.union != nil && p.repair == rs.union {
		p.repair = nil
	}
	*rs, e.raised = resync{}, nil
}

// forgetResync ends a resync whose peer is gone, or lives anew.
func (e *repairing) forgetResync(p *peer) {
	if e.resync.peer == p {
		e.breakResync()
	}
}

// settle takes Q, if this exchange with p shows it.
func (e *repairing) settle(now time.Time, p *peer, exchange uint64, theirs *vector) {
	rs := &e.resync
	if rs.stage != asking || rs.peer != p || exchange < rs.exchange || !e.roomFor(theirs, nil, nil) {
		return
	}
	for id, floor := range rs.floors { // order: each is for itself
		if r := e.lookup(id); r != nil {
			e.lift(r, floor)
		}
	}
	lost := false
	e.spellHorizon() // all horizons may fall
	for _, r := range e.order {
		if r.vanished {
			for en := range r.log.After(0) {
				rs.dead = append(rs.dead, en.Update.Dot)
			}
		}
		switch final, over := e.final(r.id); {
		case !rs.dirty:
			e.place(r, r.version, e.raised[r])
		case over && r.version == final && r.horizon > final: // it waits for what does not count any more
			e.place(r, r.version, r.version)
			lost = true
		}
	}
	rs.unsure = rs.unsure || lost // this peer does not know what is missing, either
	e.raised = nil
	e.raiseAll(theirs, nil)
	if len(rs.dead) > 0 || lost {
		e.becomeUnsure(now) // until they are gone, or somebody can tell what is missing
	}
	e.dirtySince = now
	e.stats.Rebased++
	rs.stage, rs.vector, rs.doubts = waiting, theirs.entries(), e.doubts
}

// finishResync removes what was found dead, when all is known that the peer knew then: before,
// what took its place may be missing.
func (e *repairing) finishResync(out *Output) {
	if e.resync.stage != waiting {
		return
	}
	for rs := &e.resync; rs.known < len(rs.vector); rs.known++ {
		if !e.covers(rs.vector[rs.known:][:1]) {
			return
		}
	}
	rs := e.resync
	if !e.covers(rs.vector) { // a replica was cut short meanwhile
		e.resync.known = 0
		return
	}
	e.resync = resync{}
	for _, d := range rs.dead {
		if r := e.lookup(d.Replica); r != nil {
			if en, ok := r.log.Get(d.Version); ok {
				e.stats.Dead++
				e.stats.DeadBytes += uint64(bytesOf(en.Update))
				e.discard(r, en, out)
			}
		}
	}
	if len(rs.dead) > 0 {
		e.stats.Resets++
	}
	if !rs.unsure && rs.doubts == e.doubts {
		e.unsure = time.Time{}
	}
}

// passFloor reports whether an open hole below the sender's floor may be applied: a
// tombstone that this node never saw may have been collected there (R9). Only in the first stage
// of a resync: the second finds out what else is dead. Otherwise this node needs one.
func (e *repairing) passFloor(now time.Time, p *peer, m *Message, r *replica, floor clock.Version) bool {
	if e.cfg.Unsafe.PerReplica || floor <= e.harmless[r.id] {
		e.lift(r, floor)
		return true
	}
	e.becomeUnsure(now)
	if !e.fetchesIn(now, p, m.Exchange) || !e.resync.fits {
		return false
	}
	e.lift(r, floor)
	return true
}
