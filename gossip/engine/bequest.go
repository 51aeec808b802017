package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A process that finds that another one has taken its place, under its name, cannot gossip any
// more: to others its life is past. What only it has written a node of another name can pass on,
// which joins for that. It passes it on as the updates of one more life of the process, the one
// after its own, of which nobody has heard: its own may have vanished (R13).

// inherited is what this node passes on for a process that was replaced.
type inherited struct {
	pending   []*model.Update // what this node does not show to others yet
	deadline  time.Time       // so long they wait for updates that they build on
	last      clock.Dot       // of those that it shows; zero: none
	delivered bool            // some peer has shown to know all of it
}

// Bequest prepares a handoff for a process that another process has replaced under the same node
// name. It returns copies of the retained updates that this incarnation wrote after the given
// version, for [Engine.Inherit], and the number of them that are not tombstones or expired.
//
// The copies belong to a new incarnation. They keep their timestamps, unless those came from a
// clock that was far ahead, so later writes and deletes by other nodes still win. Bequest does not
// change the engine.
func (e *Engine) Bequest(now time.Time, after clock.Version) (all []*model.Update, keys int) {
	own := slices.Collect(e.state.lookup(e.state.self).log.After(after))
	for _, en := range own {
		if !e.state.spaces[en.Update.Space].isDead(en.Update) {
			keys++
		}
	}
	all = renumber(own, clock.Replica{Node: e.state.self.Node, Epoch: e.state.self.Epoch + 1}, 0)
	again, right := restamper{skew: e.time.lastWriteSkew(now)}, e.time.maxPlausible(now)
	for _, u := range all {
		if u.Time > right {
			again.restamp(u)
		}
		again.last = u.Time
	}
	return all, keys
}

// Inherit makes this node the handoff node for the updates that [Engine.Bequest] returned in a
// replaced process. [Engine.HasPassedOn] reports when a peer has received them. Call Inherit once,
// on a node whose name differs from that of the replaced process.
//
// An update with missing dependencies waits for up to twice Config.Interval. Dependencies that have
// not arrived by then are dropped, because only the replaced process may have known them.
func (e *Engine) Inherit(now time.Time, all []*model.Update) Output {
	var out Output
	e.inherited = inherited{pending: all, deadline: now.Add(2 * e.cfg.Interval)}
	e.publishInherited(now, &out)
	return out
}

// publishInherited shows others what Inherit took, as far as that need not wait.
func (e *Engine) publishInherited(now time.Time, out *Output) {
	b := &e.inherited
	for ; len(b.pending) > 0; b.pending = b.pending[1:] {
		u := b.pending[0]
		if !e.state.depsKnown(u) {
			if now.Before(b.deadline) {
				return
			}
			u.Deps = clock.NewDots(slices.DeleteFunc(slices.Clone(u.Deps.All()), func(d clock.Dot) bool { return !e.state.isKnown(d) }))
		}
		r, s := e.state.getOrAddReplica(u.Replica), e.state.getOrAddSpace(u.Space)
		if r == nil || s == nil {
			return // there is no room: it is never done
		}
		e.broadcast.markFresh(r, out)
		e.state.advance(r, u.Version)
		e.state.integrate(r, s, e.hasher.Own(u), out)
		b.last = u.Dot
		e.announce(now)
	}
}

// HasPassedOn reports whether a peer has all the updates that were given to [Engine.Inherit].
func (e *Engine) HasPassedOn() bool { return e.inherited.delivered }

// Head returns the highest version of a replica that is known to exist, here or at a peer. It
// returns 0 if no version is known or the replica has been pruned.
func (e *Engine) Head(id clock.Replica) clock.Version {
	if r := e.state.lookup(id); r != nil && !r.pruned {
		return r.head
	}
	return e.state.heads[id]
}

// renumber returns copies of updates as those of another replica, from a version on. What they build
// on of each other is renamed.
func renumber(own []updates.Entry, as clock.Replica, from clock.Version) []*model.Update {
	renamed := make(map[clock.Dot]clock.Dot, len(own))
	all := make([]*model.Update, len(own))
	for i, en := range own {
		u := *en.Update
		u.SetValue(u.Value, 0) // what proved the other one says nothing of this one
		u.Dot = clock.Dot{Replica: as, Version: from + clock.Version(i) + 1}
		deps := slices.Clone(u.Deps.All())
		for i, d := range deps {
			if d, ok := renamed[d]; ok {
				deps[i] = d
			}
		}
		u.Deps = clock.NewDots(deps)
		renamed[en.Update.Dot] = u.Dot
		all[i] = &u
	}
	return all
}
