package blob

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"
)

// A collector deletes the copies that are not needed. It is the only component that deletes a complete copy.
//
// It lists the copies before it reads the pins, and keeps any copy that has been used since the listing.
// Confirming a copy counts as a use, though sending it does not. So a copy confirmed for a newer pin is kept.
// For the same reason, two stores cannot both delete their copies as surplus, each relying on the other's.
type collector struct {
	dir     *directory
	journal *journal
	pins    *pinSet
	peers   *peers
	keep    time.Duration

	unpinnedSince map[Ref]time.Time        // used only by expire
	plan          atomic.Pointer[eviction] // the pass that evict continues, or nil
}

// classify lists the copies by whether they are pinned. It omits the copies of a Put in progress, and those
// whose pins may have been lost.
func (c *collector) classify() (unpinned []listing, pinned []pinnedCopy) {
	copies := slices.DeleteFunc(c.dir.list(), func(l listing) bool { return c.journal.isInDoubt(l.ref) })
	slices.SortFunc(copies, func(a, b listing) int { return cmp.Compare(a.lastUse, b.lastUse) })
	pins, staged := c.pins.byRef()
	if !c.pins.isAttached() {
		return nil, nil
	}
	for _, l := range copies {
		switch pin, ok := pins[l.ref]; {
		case staged[l.ref] > pin.Copies:
		case ok:
			pinned = append(pinned, pinnedCopy{l, pin})
		default:
			unpinned = append(unpinned, l)
		}
	}
	return unpinned, pinned
}

// expire deletes the copies that have been neither pinned nor used for c.keep.
func (c *collector) expire() {
	c.plan.Store(nil) // it is getting stale
	unpinned, _ := c.classify()
	now := time.Now()
	since := map[Ref]time.Time{}
	for _, l := range unpinned {
		first := cmp.Or(c.unpinnedSince[l.ref], now)
		isDue := now.Sub(first) >= c.keep && now.Sub(l.usedAt) >= c.keep
		removed := false
		if isDue {
			removed = c.dir.removeUnused(l)
		}
		if !removed {
			since[l.ref] = first
		}
	}
	c.unpinnedSince = since
}

// An eviction is one pass over the copies. Many calls of evict share it, so that each costs little.
type eviction struct {
	census *census
	copies []pinnedCopy // in the order of deletion; an unpinned one has a zero pin

	next atomic.Int64 // the index of the next copy to consider
}

// advance calls remove for one copy after another, and reports whether it has returned true.
func (e *eviction) advance(ctx context.Context, remove func(context.Context, *census, pinnedCopy) bool) bool {
	for i := e.next.Add(1) - 1; i < int64(len(e.copies)) && ctx.Err() == nil; i = e.next.Add(1) - 1 {
		if remove(ctx, e.census, e.copies[i]) {
			return true
		}
	}
	return false
}

// newEviction puts unpinned copies first, and then those of blobs that other stores own. Each kind starts
// with the copy that was used least recently.
func (c *collector) newEviction() *eviction {
	e := &eviction{census: c.peers.newCensus()}
	unpinned, pinned := c.classify()
	for _, l := range unpinned {
		e.copies = append(e.copies, pinnedCopy{listing: l})
	}
	var owned []pinnedCopy
	stores := e.census.members.filter(isStore)
	for _, p := range pinned {
		owners := stores.rank(p.ref).choose(p.pin.Copies, func(member) bool { return true })
		if len(owners.filter(isOther)) < len(owners) {
			owned = append(owned, p)
		} else {
			e.copies = append(e.copies, p)
		}
	}
	e.copies = append(e.copies, owned...)
	return e
}

// evict deletes one copy to make room, and reports whether it did.
func (c *collector) evict(ctx context.Context) bool {
	if e := c.plan.Load(); e != nil && e.advance(ctx, c.removeUnneeded) {
		return true
	}
	e := c.newEviction()
	c.plan.Store(e)
	return e.advance(ctx, c.removeUnneeded)
}

// newMover returns a function like evict for one upload. Once every copy is needed, it moves copies to other
// stores, so a full store can upload while the cluster has room. A receiver only evicts, so moves do not cascade.
func (c *collector) newMover() func(context.Context) bool {
	var moves *eviction
	return func(ctx context.Context) bool {
		if moves == nil {
			if c.evict(ctx) {
				return true
			}
			moves = c.newEviction()
		}
		return moves.advance(ctx, c.move)
	}
}

// removeUnneeded deletes a copy if it is unpinned or surplus, and reports whether it did.
func (c *collector) removeUnneeded(ctx context.Context, census *census, p pinnedCopy) bool {
	if latest, ok := c.pins.find(p.ref); ok && latest.Copies > p.pin.Copies { // pinned since the listing
		return false
	}
	if p.pin.name == "" {
		return c.dir.awaitRemoval(ctx, p.listing)
	}
	holders := census.holders(ctx, census.members.filter(isOtherStore).rank(p.ref), p.ref, p.pin.Copies)
	return c.removeSurplus(ctx, census, p, holders)
}

// removeSurplus deletes a copy if enough holders, in enough zones, verify theirs. It reports whether it did.
func (c *collector) removeSurplus(ctx context.Context, census *census, p pinnedCopy, holders members) bool {
	withSelf := holders.then(census.members.filter(func(m member) bool { return m.self && p.complete }))
	if len(holders) < p.pin.Copies || holders.zones() < min(p.pin.Copies, withSelf.zones()) ||
		!c.dir.isUnused(p.listing) || !c.pins.holds(p.pin.name, p.ref) {
		return false
	}
	verified, _ := holders.place(ctx, len(holders), func(m member) error {
		if census.hasBeenStuck(m) {
			return errMissing
		}
		return withoutRetry(c.peers.confirm(ctx, m, p.pin.request(opVouch)))
	})
	return len(verified) == len(holders) && c.dir.awaitRemoval(ctx, p.listing)
}

// move makes a copy surplus by adding one elsewhere, and then deletes it. It reports whether it did.
func (c *collector) move(ctx context.Context, census *census, p pinnedCopy) bool {
	others := census.members.filter(isOtherStore).rank(p.ref)
	if p.pin.name == "" || len(others) < p.pin.Copies || !c.pins.holds(p.pin.name, p.ref) {
		return false
	}
	holders := census.holders(ctx, others, p.ref, p.pin.Copies)
	placed, _ := holders.then(others).place(ctx, p.pin.Copies, func(m member) error {
		if holders.has(m) {
			return nil
		}
		return census.store(ctx, m, p.pin.request(opStore))
	})
	return c.removeSurplus(ctx, census, p, placed)
}
