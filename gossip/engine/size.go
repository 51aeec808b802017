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
	// maxBaseMessage is how long a message may be that any node takes, in bytes.
	maxBaseMessage = 4<<20 - messageOverhead
	// maxListMessage is how long a message may be that has no updates.
	maxListMessage = 1<<20 + messageOverhead
)

// maxUpdateFor returns what a message to a peer says of MaxUpdate.
func (pk *packer) maxUpdateFor(p *peer) uint32 {
	if p != nil && p.format == FormatBase && p.maxUpdate > 0 {
		return p.maxUpdate
	}
	return uint32(pk.cfg.MaxUpdate)
}

// maxMessageFor returns how many bytes a message to a peer may have.
func (pk *packer) maxMessageFor(p *peer) int {
	if p.format > FormatBase {
		return math.MaxInt
	}
	return max(maxBaseMessage, int(pk.maxUpdateFor(p))+messageOverhead)
}

// fits reports whether a message to a peer may have n bytes if so many of them are those of its
// only write.
func (pk *packer) fits(p *peer, n, write int) bool {
	beyond := max(0, write-pk.cfg.MaxUpdate)
	return n <= min(pk.cfg.MaxStream+beyond, pk.maxMessageFor(p))
}

// sendableTo leaves out of what a peer lacks the replicas whose next update is too large for it, and
// everything if this node only takes from it.
func (pk *packer) sendableTo(p *peer, missing []candidate) []candidate {
	if p.isUpstream() {
		return nil
	}
	upper := pk.maxMessageFor(p) - messageOverhead
	isTooLarge := func(c candidate) bool {
		u := c.replica.log.Next(c.from)
		return u != nil && len(u.Key)+len(u.Value) > upper
	}
	if !slices.ContainsFunc(missing, isTooLarge) {
		return missing
	}
	return slices.DeleteFunc(slices.Clone(missing), isTooLarge)
}

// maxListSize returns how many bytes a message may have that has no updates.
func (pk *packer) maxListSize() int { return min(pk.cfg.MaxStream, maxListMessage) }
