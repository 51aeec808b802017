package schedule

import (
	"cmp"
	"math/bits"
	"slices"
)

// Neighbors chooses the nodes to which a node wants links. A membership change does not require a
// scan of all nodes.
type Neighbors struct {
	self     string
	hash     Hash
	position uint64  // this node's position on the ring
	others   int     // the number of other nodes
	ring     buckets // by distance on the ring
	hashed   buckets // by the hash of both names
}

// NewNeighbors returns the neighbors of a node that knows no others yet.
func NewNeighbors(self string, hash Hash) *Neighbors {
	return &Neighbors{self: self, hash: hash, position: hash(self, "")}
}

func (n *Neighbors) onRing(name string) rankedName {
	return rankedName{name, n.hash(name, "") - n.position}
}
func (n *Neighbors) byHash(name string) rankedName { return rankedName{name, n.hash(n.self, name)} }

// Add adds another node.
func (n *Neighbors) Add(name string) {
	n.ring.add(n.onRing(name))
	n.hashed.add(n.byHash(name))
	n.others++
}

// Remove removes a node that was added.
func (n *Neighbors) Remove(name string) {
	n.ring.remove(n.onRing(name))
	n.hashed.remove(n.byHash(name))
	n.others--
}

// Wanted returns the sorted names of the nodes to which this one wants links. There must be at
// least one other node. With incoming links, a node has about log2(N) + 3.
func (n *Neighbors) Wanted() []string {
	want := min((bits.Len(uint(n.others))+2)/2, n.others)
	names := []string{n.ring.first(1, n.onRing)[0].name}
	for _, p := range n.hashed.first(want, n.byHash) {
		if p.name != names[0] {
			names = append(names, p.name)
		}
	}
	slices.Sort(names)
	return names
}

// Closest returns the names that follow and precede this node on the ring, and the first of the
// others by hash. It returns all names if there are no more than three.
func (n *Neighbors) Closest(names []string) []string {
	if len(names) <= 3 {
		return names
	}

	ring := slices.Clone(names)
	slices.SortFunc(ring, func(a, b string) int { return compareRanks(n.onRing(a), n.onRing(b)) })
	last := len(ring) - 1
	hashed := slices.MinFunc(ring[1:last], func(a, b string) int { return compareRanks(n.byHash(a), n.byHash(b)) })
	return []string{ring[0], ring[last], hashed}
}

// A rankedName is a node name and its sort key.
type rankedName struct {
	name string
	rank uint64
}

func compareRanks(a, b rankedName) int {
	return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.name, b.name))
}

// buckets groups names by the number of leading zeros in their ranks. Ranks are uniform, so each
// bucket has about half as many names as the previous one. The lowest ranks are in the last few
// buckets, which are small.
type buckets []map[string]struct{}

func (l *buckets) add(p rankedName) {
	i := bits.LeadingZeros64(p.rank)
	for len(*l) <= i {
		*l = append(*l, map[string]struct{}{})
	}
	(*l)[i][p.name] = struct{}{}
}

func (l *buckets) remove(p rankedName) { delete((*l)[bits.LeadingZeros64(p.rank)], p.name) }

// first returns the n names with the lowest ranks, in order. There must be at least n.
func (l *buckets) first(n int, rankOf func(name string) rankedName) []rankedName {
	var all []rankedName
	for i := len(*l) - 1; len(all) < n; i-- {
		for name := range (*l)[i] { // order: sorted below
			all = append(all, rankOf(name))
		}
	}
	slices.SortFunc(all, compareRanks)
	return all[:n]
}
