package gossip

import (
	"math/bits"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/roster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/verify"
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
	return n.owners(key, count, false)
}

// OwnersAcrossZones is like [Node.Owners], but spreads the owners over as many zones as possible;
// see [Config.Zone]. A zone gets a second owner only when every zone has one, and so on. Members
// without a zone count as one zone. The first owner is the same as that of Owners.
func (n *Node) OwnersAcrossZones(key string, count int) []Member {
	return n.owners(key, count, true)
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

func (n *Node) owners(key string, count int, acrossZones bool) (owners []Member) {
	n.eligibleMembers().choose(key, count, acrossZones, func(listed *transport.Member) bool {
		owners = append(owners, n.describe(*listed))
		return true
	})
	return owners
}

func (n *Node) readyOwners(key string, count int, acrossZones bool, match func(Member) bool) (owners []Member) {
	n.eligibleMembers().choose(key, count, acrossZones, func(listed *transport.Member) bool {
		m := n.describe(*listed)
		ok := m.Ready && !m.Draining && (match == nil || match(m))
		if ok {
			owners = append(owners, m) // as it was when it qualified
		}
		return ok
	})
	return owners
}

// eligibleMembers returns the members that can own keys now. A closed node has none.
func (n *Node) eligibleMembers() *eligibleList {
	select {
	case <-n.Done():
		return new(eligibleList)
	default:
		return n.eligible.get(n.transport)
	}
}

// An eligibleCache holds an eligibleList until the transport's members change.
type eligibleCache struct {
	current atomic.Pointer[eligibleList]
}

func (c *eligibleCache) get(t transport.Transport) *eligibleList {
	if l := c.current.Load(); l != nil {
		select {
		case <-l.changed:
		default:
			return l
		}
	}

	// This can overwrite a newer list. The channel is then closed, so no later call uses this one.
	l := newEligibleList(t.Members())
	c.current.Store(l)
	return l
}

// An eligibleList holds the members that can own keys. It is immutable, so calls share it.
type eligibleList struct {
	members []transport.Member // sorted by name, which breaks ties
	zones   [][]int32          // for each zone, the indexes of its members
	changed <-chan struct{}    // closed once the list is outdated
}

func newEligibleList(all []transport.Member, changed <-chan struct{}) *eligibleList {
	l := &eligibleList{members: make([]transport.Member, 0, len(all)), changed: changed}
	zoneByName := map[string]int{}
	for _, m := range all {
		// A handoff node is a temporary member, and does not run the program.
		if !m.Live() || strings.HasSuffix(m.Name, verify.ReplacedSuffix) {
			continue
		}

		zone, ok := zoneByName[m.Zone]
		if !ok {
			zone = len(l.zones)
			zoneByName[m.Zone] = zone
			l.zones = append(l.zones, nil)
		}
		l.zones[zone] = append(l.zones[zone], int32(len(l.members)))
		l.members = append(l.members, m)
	}
	return l
}

// candidateBuffers holds the working memory of choose.
var candidateBuffers = sync.Pool{New: func() any { return new([]candidate) }}

// choose calls accept for each member that would be the next owner of key, until it has accepted
// count of them. accept must not modify the member.
//
// The order must never change, because nodes of different releases have to agree.
func (l *eligibleList) choose(key string, count int, acrossZones bool, accept func(*transport.Member) bool) {
	buffer := candidateBuffers.Get().(*[]candidate)
	defer candidateBuffers.Put(buffer)
	*buffer = l.appendCandidates((*buffer)[:0], key)

	if acrossZones {
		l.chooseAcrossZones(*buffer, count, accept)
		return
	}

	ranked := newRanking(*buffer)
	for count > 0 && len(ranked) > 0 {
		if accept(&l.members[ranked.pop().member]) {
			count--
		}
	}
}

// appendCandidates appends all members with their scores for key, zone by zone.
func (l *eligibleList) appendCandidates(all []candidate, key string) []candidate {
	all = slices.Grow(all, len(l.members))
	score := roster.Scorer(key)
	for zone, members := range l.zones {
		for _, i := range members {
			all = append(all, candidate{score: score(l.members[i].Name), member: i, zone: int32(zone)})
		}
	}
	return all
}

// chooseAcrossZones chooses from the result of appendCandidates in rounds. Each round gives one
// owner to every zone that still has an acceptable member.
func (l *eligibleList) chooseAcrossZones(all []candidate, count int, accept func(*transport.Member) bool) {
	zones := make([]ranking, len(l.zones))
	nextRound := make([]candidate, len(l.zones)) // the best remaining member of each zone
	for i, members := range l.zones {
		zones[i] = newRanking(all[:len(members)])
		nextRound[i] = zones[i].pop()
		all = all[len(members):]
	}

	var round ranking
	for count > 0 && len(round)+len(nextRound) > 0 {
		if len(round) == 0 {
			round = newRanking(append(round, nextRound...))
			nextRound = nextRound[:0]
		}

		best := round[0]
		accepted := accept(&l.members[best.member])
		if accepted {
			count--
		}

		switch zone := &zones[best.zone]; {
		case len(*zone) == 0:
			round.pop()
		case accepted:
			round.pop()
			nextRound = append(nextRound, zone.pop())
		default: // the zone stays in this round
			round.replace(0, zone.pop())
		}
	}
}

// A candidate is a member with its score for one key.
type candidate struct {
	score        uint64
	member, zone int32 // indexes into the eligibleList
}

// beats returns 1 if c has the higher score, or the same score and the earlier name, and otherwise
// 0. It does not branch, because a processor cannot predict the order of hashes.
func (c candidate) beats(other candidate) int {
	_, isEarlier := bits.Sub64(uint64(c.member), uint64(other.member), 0)
	_, wins := bits.Sub64(other.score, c.score, isEarlier)
	return int(wins)
}

// A ranking is a binary heap with the best candidate first. Unlike container/heap, it needs no
// allocations or indirect calls.
type ranking []candidate

// newRanking orders the candidates in place, in linear time.
func newRanking(candidates []candidate) ranking {
	r := ranking(candidates)
	for i := len(r)/2 - 1; i >= 0; i-- {
		r.replace(i, r[i])
	}
	return r
}

// pop removes and returns the best candidate.
func (r *ranking) pop() candidate {
	all := *r
	best, last := all[0], len(all)-1
	all.replace(0, all[last])
	*r = all[:last]
	return best
}

// replace overwrites position i with c, and moves c down until it has no better child.
func (r ranking) replace(i int, c candidate) {
	for child := 2*i + 1; child < len(r); child = 2*i + 1 {
		if child+1 < len(r) {
			child += r[child+1].beats(r[child])
		}
		if r[child].beats(c) == 0 {
			break
		}
		r[i] = r[child]
		i = child
	}
	r[i] = c
}
