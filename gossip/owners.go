package gossip

import (
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/roster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/verify"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Owners returns the count live members that own key, in order of preference. Use it to divide work, such
// as jobs, among the members. The key can be any string, and ownership has no effect on replication.
//
// Ownership is not a lock: while a membership change spreads, and during a partition, nodes can disagree.
// Nodes that see the same live members get the same result, on any platform and in any release. This node
// always counts as live.
//
// If fewer than count members are live, Owners returns them all. It returns nil if count is not positive or
// the node is closed. See [Key ownership].
//
// [Key ownership]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/membership.md#key-ownership
func (n *Node) Owners(key string, count int) []Member {
	return n.describeAll(chooseOwners(n.members(), key, count, false, nil))
}

// OwnersAcrossZones is like [Node.Owners], but spreads the owners over as many zones as possible;
// see [Config.Zone]. A zone gets a second owner only when every zone has one, and so on. Members
// without a zone count as one zone. The first owner is the same as that of Owners.
func (n *Node) OwnersAcrossZones(key string, count int) []Member {
	return n.describeAll(chooseOwners(n.members(), key, count, true, nil))
}

// ReadyOwners is like [Node.Owners], but considers only the members that are ready and not draining,
// and for which match returns true; see [Node.SetReady] and [Node.Drain]. A nil match accepts them all.
// Use it to choose the member that serves a request:
//
//	owners := node.ReadyOwners(key, 2, func(m gossip.Member) bool { return m.Tags["role"] == "cache" })
//
// The members are in the same order as in Owners. The result is empty if no member qualifies; it does
// not fall back to this node. ReadyOwners calls match with no locks held, and only for as many members
// as it needs. See [Services].
//
// [Services]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/services.md
func (n *Node) ReadyOwners(key string, count int, match func(Member) bool) []Member {
	return n.readyOwners(key, count, false, match)
}

// ReadyOwnersAcrossZones is like [Node.ReadyOwners], but spreads the owners over as many zones as
// possible, as [Node.OwnersAcrossZones] does.
func (n *Node) ReadyOwnersAcrossZones(key string, count int, match func(Member) bool) []Member {
	return n.readyOwners(key, count, true, match)
}

func (n *Node) readyOwners(key string, count int, acrossZones bool, match func(Member) bool) (owners []Member) {
	chooseOwners(n.members(), key, count, acrossZones, func(listed transport.Member) bool {
		m := n.describe(listed)
		ok := m.Ready && !m.Draining && (match == nil || match(m))
		if ok {
			owners = append(owners, m) // as it was when it qualified
		}
		return ok
	})
	return owners
}

// chooseOwners returns up to count owners of key. The members must be sorted by name, which breaks
// ties. If accept is not nil, it is called for each member that would be next, and can reject it.
//
// The result must never change, because nodes of different releases have to agree.
func chooseOwners(members []transport.Member, key string, count int, acrossZones bool, accept func(transport.Member) bool) (owners []transport.Member) {
	type candidate struct {
		member *transport.Member
		score  uint64
		inZone int // owners already chosen from the member's zone
	}
	score := roster.Scorer(key)
	candidates := make([]candidate, 0, len(members))
	for i, m := range members {
		// A handoff node is a temporary member, and does not run the program.
		if m.Live() && !strings.HasSuffix(m.Name, verify.ReplacedSuffix) {
			candidates = append(candidates, candidate{member: &members[i], score: score(m.Name)})
		}
	}
	for len(owners) < count && len(candidates) > 0 {
		best := 0
		for i, c := range candidates {
			b := candidates[best]
			winsTie := c.inZone == b.inZone && c.score > b.score
			if c.inZone < b.inZone || winsTie {
				best = i
			}
		}
		owner := candidates[best].member
		candidates = slices.Delete(candidates, best, best+1)
		if accept != nil && !accept(*owner) {
			continue
		}
		owners = append(owners, *owner)
		for i, c := range candidates {
			if acrossZones && c.member.Zone == owner.Zone {
				candidates[i].inZone++
			}
		}
	}
	return owners
}
