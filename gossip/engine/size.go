package engine

import (
	"math"
	"slices"
)

// MaxUpdate limits only what this node writes. Others may write larger updates: a message with
// one of them is longer than MaxStream, by as much as the update is longer than MaxUpdate.
//
// Nodes that read only FormatBase demand that all nodes have one MaxUpdate. Each is told its
// own, and is sent nothing that is longer than it takes: an update that is too large for it
// reaches it never, and what its writer wrote later only once the update is superseded.

const (
	// baseStream is how long a message may be that any node takes, in bytes.
	baseStream = 4<<20 - envelope
	// listMost is how long a message may be that has no updates.
	listMost = 1<<20 + envelope
)

// maxUpdateFor returns what a message to a peer says of MaxUpdate.
func (pk *packer) maxUpdateFor(p *peer) uint32 {
	if p != nil && p.format == FormatBase && p.maxUpdate > 0 {
		return p.maxUpdate
	}
	return uint32(pk.cfg.MaxUpdate)
}

// takes returns how many bytes a message to a peer may have.
func (pk *packer) takes(p *peer) int {
	if p.format > FormatBase {
		return math.MaxInt
	}
	return max(baseStream, int(pk.maxUpdateFor(p))+envelope)
}

// fits reports whether a message to a peer may have n bytes if so many of them are those of its
// only write.
func (pk *packer) fits(p *peer, n, write int) bool {
	beyond := max(0, write-pk.cfg.MaxUpdate)
	return n <= min(pk.cfg.MaxStream+beyond, pk.takes(p))
}

// takenBy leaves out of what a peer lacks the replicas whose next update is too large for it, and
// everything if this node only takes from it.
func (pk *packer) takenBy(p *peer, lacked []candidate) []candidate {
	if p.isLeader() {
		return nil
	}
	most := pk.takes(p) - envelope
	isTooLarge := func(c candidate) bool {
		u := c.replica.log.Next(c.from)
		return u != nil && len(u.Key)+len(u.Value) > most
	}
	if !slices.ContainsFunc(lacked, isTooLarge) {
		return lacked
	}
	return slices.DeleteFunc(slices.Clone(lacked), isTooLarge)
}

// listSize returns how many bytes a message may have that has no updates.
func (pk *packer) listSize() int { return min(pk.cfg.MaxStream, listMost) }
