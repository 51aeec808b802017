package mlwire

import (
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// dedupWindow is how long duplicates are dropped. After that, memberlist may have discarded the
	// message or forgotten the node.
	dedupWindow = 5 * time.Second
	// dedupSlots is the number of messages that are remembered. A message replaces any other one in
	// its slot.
	dedupSlots = 2048
)

// A Dedup drops repeated announcements of membership changes. Every node that hears of a change
// gossips it on, so each node receives it about twenty times but needs it only once. Looking up a
// hash is much cheaper than having memberlist decode each copy.
//
// Only Filter and Invalidate are safe for concurrent use.
type Dedup struct {
	mu     sync.Mutex // held by Filter, except while it judges news
	seed   maphash.Seed
	since  time.Time // when seen was last cleared
	clears uint64    // how often seen was cleared
	seen   [dedupSlots]uint64
	stale  atomic.Bool // set by Invalidate
}

// NewDedup returns a Dedup that has seen no messages.
func NewDedup() *Dedup { return &Dedup{seed: maphash.MakeSeed()} }

// Invalidate makes the Dedup forget all messages, because a repetition may now have an effect.
func (d *Dedup) Invalidate() { d.stale.Store(true) }

// Filter returns the parts of a packet's message that are new, after [CheckPacket] has accepted them,
// without the news for which keep returns false. It returns nil if nothing is left, or after an error.
// Rejected news is not remembered, so each repetition is judged again. Filter holds no lock while it calls
// keep, so copies that arrive at the same time can all pass.
func (d *Dedup) Filter(now time.Time, msg []byte, maxDatagram int, keep func(News) bool) ([]byte, error) {
	d.mu.Lock()
	msg = d.Strip(now, msg)
	clears := d.clears
	d.mu.Unlock()
	if msg == nil {
		return nil, nil
	}
	if err := CheckPacket(msg, maxDatagram); err != nil {
		return nil, err
	}
	msg = SelectNews(msg, keep)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.clears == clears { // otherwise a repetition may have an effect already
		d.Add(msg)
	}
	return msg, nil
}

// Strip returns a packet's message without the parts that were seen recently, or nil if nothing is
// left.
func (d *Dedup) Strip(now time.Time, msg []byte) []byte {
	wasStale := d.stale.Swap(false)
	if wasStale || now.Sub(d.since) >= dedupWindow {
		d.seen, d.since = [dedupSlots]uint64{}, now
		d.clears++
	}
	return deleteParts(msg, msg, d.has)
}

// Add remembers the parts of a message that has passed CheckPacket.
func (d *Dedup) Add(msg []byte) {
	parts, _ := splitCompound(msg)
	for _, part := range parts {
		if isChange(part) {
			slot, hash := d.slot(part)
			*slot = hash
		}
	}
}

func (d *Dedup) has(part []byte) bool {
	if !isChange(part) {
		return false
	}
	slot, hash := d.slot(part)
	return *slot == hash
}

func (d *Dedup) slot(part []byte) (*uint64, uint64) {
	hash := maphash.Bytes(d.seed, part)
	return &d.seen[hash%dedupSlots], hash
}

// isChange reports whether a message announces a membership change.
func isChange(part []byte) bool {
	return len(part) > 0 && (part[0] == typeAlive || part[0] == typeSuspect || part[0] == typeDead)
}
