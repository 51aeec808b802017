package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// SetOrder changes the order in which updates are packed.
func (e *Engine) SetOrder(o Order) { e.packer.updates.Order = o }

// Lose makes the engine lose a retained update, as damaged memory might.
func (e *Engine) Lose(d clock.Dot) bool {
	r := e.state.lookup(d.Replica)
	if r == nil {
		return false
	}
	en, ok := r.log.Get(d.Version)
	if ok {
		e.state.discard(r, en, new(Output))
	}
	return ok
}

// Replace puts another content under a retained dot and makes the books right, as
// a second writer under the same identity would.
func (e *Engine) Replace(d clock.Dot, value string) {
	r := e.state.lookup(d.Replica)
	en, _ := r.log.Get(d.Version)
	u := *en.Update
	u.Value = []byte(value)
	var out Output
	e.state.discard(r, en, &out)
	e.state.integrate(r, e.state.spaces[u.Space], e.hasher.Own(&u), &out)
}

// BecomeUnsure makes the engine look for a resync.
func (e *Engine) BecomeUnsure(time.Time) { e.state.requireResync() }

// Flip changes the value of a retained update behind the engine's back.
func (e *Engine) Flip(d clock.Dot) {
	en, _ := e.state.lookup(d.Replica).log.Get(d.Version)
	en.Update.Value[0] ^= 0xff
}

// Retained returns the retained updates of a replica.
func (e *Engine) Retained(id clock.Replica) []*model.Update {
	var all []*model.Update
	if r := e.state.lookup(id); r != nil {
		for en := range r.log.After(0) {
			all = append(all, en.Update)
		}
	}
	return all
}

// Break breaks an invariant behind the engine's back, at a replica with several
// retained updates. The word says which; Check must see all of them.
func (e *Engine) Break(id clock.Replica, word string) {
	r := e.state.lookup(id)
	first, last := r.log.Next(0), r.log.Latest()
	change := func(version clock.Version, how func(*updates.Owned)) {
		o, _ := r.log.Remove(version, e.hasher)
		how(&o)
		r.log.Insert(o, e.hasher)
	}
	s := e.state.spaces[first.Space]
	switch word {
	case "order":
		slices.Reverse(e.state.order)
	case "stranger":
		first.Replica.Epoch++
	case "vector":
		r.version--
	case "behind":
		e.state.behind++
	case "superseded":
		change(last.Version, func(o *updates.Owned) {
			u := *o.Update
			u.Key = first.Key
			o.Update = &u
		})
	case "updates":
		s.updates++
	case "tombstones":
		s.tombstones++
	case "bytes":
		s.bytes--
	case "hash":
		s.hash.Lo ^= 1
	case "content":
		change(first.Version, func(o *updates.Owned) { o.Content ^= 1 })
	case "sum":
		change(first.Version, func(o *updates.Owned) { o.Member.Lo ^= 1 })
	default:
		panic("engine: nothing to break: " + word)
	}
}

// CollectSome collects what one Tick does, as if a time were stable, and reports whether
// some is left.
func (e *Engine) CollectSome(stable clock.Timestamp) bool { return e.state.collect(stable) }

// ScrubMost is how many updates Scrub looks at.
const ScrubMost = maxScrubUpdates

// ScrubPass is how long it takes to look at all again.
const ScrubPass = scrubPeriod

// SetScrub sets how many updates, and bytes of them, are looked at again at a time.
func (e *Engine) SetScrub(updates, bytes int) {
	e.scrubber.limits = scrubLimits{updates, updates, bytes}
}

// Scrubbed returns the update that was looked at last.
func (e *Engine) Scrubbed() clock.Dot { return e.scrubber.last }

// CorruptAt flips a bit of an update's value, and reports whether it is there.
func (e *Engine) CorruptAt(d clock.Dot) bool {
	en, ok := e.state.lookup(d.Replica).log.Get(d.Version)
	if ok {
		en.Update.Value[0] ^= 1
	}
	return ok
}

// Scrub looks at some of what is retained, as an exchange does that finds equal vectors.
func (e *Engine) Scrub() {
	e.scrubber.lastAt = time.Time{}
	e.scrubber.scrub(time.UnixMilli(1), new(Output))
}

// Scheduled returns the peer whom the schedule has for a round at now.
func (e *Engine) Scheduled(now time.Time) string { return e.scheduledPartner(now, 0).name }

// Window returns the weight that the link to a peer carries without a receipt.
func (e *Engine) Window(peer string) int { return e.broadcast.links.To(peer).Size() }

// FindDead has a resync with a peer that has this vector find retained updates to be dead.
func (e *Engine) FindDead(at []DigestEntry, dots ...clock.Dot) {
	e.recovery.resync = resync{stage: waiting, end: at, dead: dots, peer: new(peer), grade: adopts}
}

// Raise raises the horizon of a replica, as an open hole does.
func (e *Engine) Raise(now time.Time, d clock.Dot) {
	e.state.dirtySince = now
	e.state.raiseHorizon(e.state.lookup(d.Replica), d.Version)
}

// Report returns a report of a member that has this node's view, and knows everything up to now.
func (e *Engine) Report(now time.Time, of clock.Replica) Report {
	v, at := e.roster.view(now), e.Now(now)
	return Report{Member: of, HLC: at, Safe: at, View: v.Hash, Outside: v.Outside, Waits: true}
}

// ForgetHoles makes the next open hole the first one.
func (e *Engine) ForgetHoles() { e.state.horizonBase = nil }

// ActAsEarliest sets Config.Formats to 1.
func (e *Engine) ActAsEarliest() { e.cfg.Formats = 1 }

// SetCollected sets up to when something was collected.
func (e *Engine) SetCollected(t clock.Timestamp) { e.state.collected = t }

// Begin begins an exchange with a peer.
func (e *Engine) Begin(now time.Time, peer string) (out Output) {
	e.startExchange(now, e.peers.byName[peer], &out)
	return out
}
