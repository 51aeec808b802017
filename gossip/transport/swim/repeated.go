package swim

import (
	"encoding/binary"
	"hash/maphash"
	"slices"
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
// Only Invalidate is safe for concurrent use.
type repeated struct {
	seed  maphash.Seed
	since time.Time // when seen was last cleared
	seen  [dedupSlots]uint64
	stale atomic.Bool // set by Invalidate
}

func newRepeated() *repeated { return &repeated{seed: maphash.MakeSeed()} }

// Strip returns a packet's message without the parts that were seen recently, or nil if nothing is
// left.
func (r *repeated) strip(now time.Time, msg []byte) []byte {
	if r.stale.Swap(false) || now.Sub(r.since) >= dedupWindow {
		r.seen, r.since = [dedupSlots]uint64{}, now
	}
	parts, ok := splitCompound(msg)
	if !ok {
		return msg // CheckPacket rejects it
	}
	n := len(parts)
	switch parts = slices.DeleteFunc(parts, r.has); len(parts) {
	case n:
		return msg
	case 0:
		return nil
	case 1:
		return parts[0]
	}
	return compound(parts)
}

// Add remembers the parts of a message that has passed CheckPacket.
func (r *repeated) note(msg []byte) {
	parts, _ := splitCompound(msg)
	for _, part := range parts {
		if isChange(part) {
			slot, hash := r.slot(part)
			*slot = hash
		}
	}
}

func (r *repeated) has(part []byte) bool {
	if !isChange(part) {
		return false
	}
	slot, hash := r.slot(part)
	return *slot == hash
}

func (r *repeated) slot(part []byte) (*uint64, uint64) {
	hash := maphash.Bytes(r.seed, part)
	return &r.seen[hash%dedupSlots], hash
}

// isChange reports whether a message announces a membership change.
func isChange(part []byte) bool {
	return len(part) > 0 && (part[0] == typeAlive || part[0] == typeSuspect || part[0] == typeDead)
}

// splitCompound returns the parts of a compound message, or else the message itself. The parts
// share its memory. It returns false if the message is truncated.
func splitCompound(msg []byte) (parts [][]byte, ok bool) {
	if len(msg) == 0 || msg[0] != typeCompound {
		return [][]byte{msg}, true
	}
	if len(msg) < 2 || len(msg) < 2+2*int(msg[1]) {
		return nil, false
	}
	sizes, rest := msg[2:2+2*int(msg[1])], msg[2+2*int(msg[1]):]
	for ; len(sizes) > 0; sizes = sizes[2:] {
		n := int(binary.BigEndian.Uint16(sizes))
		if n > len(rest) {
			return nil, false
		}
		parts, rest = append(parts, rest[:n]), rest[n:]
	}
	return parts, true
}

// compound combines up to 255 messages into one.
func compound(parts [][]byte) []byte {
	msg := []byte{typeCompound, byte(len(parts))}
	for _, part := range parts {
		msg = binary.BigEndian.AppendUint16(msg, uint16(len(part)))
	}
	return append(msg, slices.Concat(parts...)...)
}
