//go:build long || race

package outages

import (
	"slices"
	"time"
)

// This file keeps the client from making the one write whose result is not promised: an ordinary
// renewal that expires before an earlier write that its node does not know of.

// keepPromised returns op, a write with a TTL on a node that shows the given label. It lengthens
// the TTL if an earlier write could otherwise take the place of op once op has expired.
func (o *oracle) keepPromised(key string, op operation, shown string) operation {
	h := o.byKey[key]
	if h == nil {
		return op
	}

	if i := slices.IndexFunc(h.ops, func(old operation) bool { return old.label == shown }); i >= 0 {
		replaced := h.ops[i]
		op.shortens = replaced.shortens || replaced.outlives(op, time.Second)
	}
	if op.shortens || shown == h.last().label || o.hasReached(h.last(), op) {
		return op
	}

	for _, earlier := range h.ops {
		if !earlier.outlives(op, 0) {
			continue
		}
		op.ttl = earlier.ttl
		if op.ttl == 0 {
			break
		}
	}
	return op
}

// outlives reports whether op wrote a value that lasts longer than that of other, which has a TTL,
// by more than margin.
func (op operation) outlives(other operation, margin time.Duration) bool {
	return op.isLive(other.at.Add(other.ttl + margin))
}

// hasReached reports whether the node of next must have received op.
func (o *oracle) hasReached(op, next operation) bool {
	isInSameOutage := o.isInOutage && !op.at.Before(o.outageStart)
	isOnSameSide := isInSameOutage && op.cutOff == next.cutOff
	return op.node == next.node || (isOnSameSide && next.at.Sub(op.at) >= deliveryTime)
}
