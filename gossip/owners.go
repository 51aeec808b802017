package gossip

import (
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/roster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/verify"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Owners returns the count live members that own key, in order of preference. Use it to divide
// work, such as cache entries or jobs, among the members. The key can be any string, and ownership
// has no effect on replication.
//
// Owners uses rendezvous hashing of the key and the members' names, so all nodes that see the same
// live members get the same result, on any platform and in any release. Each member owns about the
// same number of keys. A member that joins takes an equal share from the others, and one that
// leaves or fails gives up only its own keys.
//
// Ownership is not a lock: while a membership change spreads, and during a partition, nodes can
// disagree. A member is live if it is alive or suspect, and this node is always live.
//
// If fewer than count members are live, Owners returns them all. It returns nil if count is not
// positive or the node is closed. See gossip/docs/membership.md.
func (n *Node) Owners(key string, count int) []Member {
	return n.withMetadata(chooseOwners(n.members(), key, count, false))
}

// OwnersAcrossZones is like [Node.Owners], but spreads the owners over as many zones as possible;
// see [Config.Zone]. A zone gets a second owner only when every zone has one, and so on. Members
// without a zone count as one zone. The first owner is the same as that of Owners.
func (n *Node) OwnersAcrossZones(key string, count int) []Member {
	return n.withMetadata(chooseOwners(n.members(), key, count, true))
}

// chooseOwners returns up to count owners of key. The members must be sorted by name, which breaks
// ties.
//
// The result must never change, because nodes of different releases have to agree.
func chooseOwners(members []transport.Member, key string, count int, acrossZones bool) (owners []transport.Member) {
	type candidate struct {
		member *transport.Member
		score  uint64
		inZone int // owners already chosen from the member's zone
	}
	seed := xxh3.HashString(key)
	candidates := make([]candidate, 0, len(members))
	for i, m := range members {
		// A handoff node is a member for a few seconds, and does not run the program.
		if roster.IsLive(m) && !strings.HasSuffix(m.Name, verify.ReplacedSuffix) {
			candidates = append(candidates, candidate{member: &members[i], score: xxh3.HashStringSeed(m.Name, seed)})
		}
	}
	for len(owners) < count && len(candidates) > 0 {
		best := 0
		for i, c := range candidates {
			if b := candidates[best]; c.inZone < b.inZone || c.inZone == b.inZone && c.score > b.score {
				best = i
			}
		}
		owner := candidates[best].member
		owners, candidates = append(owners, *owner), slices.Delete(candidates, best, best+1)
		for i, c := range candidates {
			if acrossZones && c.member.Zone == owner.Zone {
				candidates[i].inZone++
			}
		}
	}
	return owners
}
