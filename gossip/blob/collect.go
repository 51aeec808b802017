package blob

import (
	"context"
	"time"
)

// A collector deletes the copies that are not needed. It is the only component that deletes a complete copy.
//
// It lists the copies before it reads the pins, and keeps any copy that has been used since the listing.
// Confirming a copy to another store counts as a use, so a copy that was confirmed for a newer pin is kept.
// For the same reason, two stores cannot both delete their copies as surplus, each relying on the other's.
type collector struct {
	dir   *directory
	pins  *pinSet
	peers *peers
	keep  time.Duration

	unpinnedSince map[Ref]time.Time // used only by expire
}

// expire deletes the copies that have been neither pinned nor used for c.keep.
func (c *collector) expire() {
	copies, now := c.dir.list(), time.Now()
	pins, since := c.pins.byRef(), map[Ref]time.Time{}
	if !c.pins.isMarkedBy(c.dir) {
		return
	}
	for _, l := range copies {
		if _, ok := pins[l.ref]; ok {
			continue
		}
		first, ok := c.unpinnedSince[l.ref]
		if !ok {
			first = now
		}
		if now.Sub(first) < c.keep || now.Sub(l.usedAt) < c.keep || !c.dir.removeUnused(l) {
			since[l.ref] = first
		}
	}
	c.unpinnedSince = since
}

// evict deletes one copy to make room, and reports whether it did. It prefers an unpinned copy to a surplus
// one, and then the one that was used least recently.
func (c *collector) evict(ctx context.Context) bool {
	copies := c.dir.list()
	pins := c.pins.byRef()
	if !c.pins.isMarkedBy(c.dir) {
		return false
	}
	for _, l := range copies {
		if _, ok := pins[l.ref]; !ok && c.dir.removeUnused(l) {
			return true
		}
	}
	census := c.peers.newCensus()
	for _, l := range copies {
		if pin, ok := pins[l.ref]; ok && !l.inUse && c.isSurplus(ctx, census, pin) && c.dir.removeUnused(l) {
			return true
		}
	}
	return false
}

// isSurplus reports whether enough other stores have just verified their copies of a blob.
func (c *collector) isSurplus(ctx context.Context, census *census, pin namedPin) bool {
	stores, _ := c.peers.ranked(pin.Ref)
	holders, _ := census.find(ctx, stores, pin.Ref, pin.Copies)
	if len(holders) < pin.Copies {
		return false
	}
	got, _ := c.peers.askSome(ctx, holders, pin.Copies, pin.request(opVouch), func() bool { return true })
	return got == pin.Copies
}
