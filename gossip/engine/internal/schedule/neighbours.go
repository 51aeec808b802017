package schedule

import (
	"cmp"
	"math/bits"
	"slices"
)

// Neighbors chooses the nodes to which a node wants links. A membership change does not require a
// scan of all nodes.
type Neighbours struct {
	self   string
	hash   Hash
	begin  uint64  // this node's position on the ring
	others int     // the number of other nodes
	ring   nearest // by distance on the ring
	chosen nearest // by the hash of both names
}

// NewNeighbors returns the neighbors of a node that knows no others yet.
func NewNeighbours(self string, hash Hash) *Neighbours {
	return &Neighbours{self: self, hash: hash, begin: hash(self, "")}
}

func (n *Neighbours) onRing(name string) place   { return place{name, n.hash(name, "") - n.begin} }
func (n *Neighbours) byChoice(name string) place { return place{name, n.hash(n.self, name)} }

// Add adds another node.
func (n *Neighbours) Add(name string) {
	n.ring.add(n.onRing(name))
	n.chosen.add(n.byChoice(name))
	n.others++
}

// Remove removes a node that was added.
func (n *Neighbours) Remove(name string) {
	n.ring.remove(n.onRing(name))
	n.chosen.remove(n.byChoice(name))
	n.others--
}

// Wanted returns the sorted names of the nodes to which this one wants links. There must be at
// least one other node. With incoming links, a node has about log2(N) + 3.
func (n *Neighbours) Wanted() []string {
	want := min((bits.Len(uint(n.others))+2)/2, n.others)
	names := []string{n.ring.first(1, n.onRing)[0].name}
	for _, p := range n.chosen.first(want, n.byChoice) {
		if p.name != names[0] {
			names = append(names, p.name)
		}
	}
	slices.Sort(names)
	return names
}

// A rankedName is a node name and its sort key.
type place struct {
	name string
	at   uint64
}

func compare(a, b place) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.name, b.name)) }

// buckets groups names by the number of leading zeros in their ranks. Ranks are uniform, so each
// bucket has about half as many names as the previous one. The lowest ranks are in the last few
// buckets, which are small.
type nearest []map[string]struct{}

func (l *nearest) add(p place) {
	i := bits.LeadingZeros64(p.at)
	for len(*l) <= i {
		*l = append(*l, map[string]struct{}{})
	}
	(*l)[i][p.name] = struct{}{}
}

func (l *nearest) remove(p place) { delete((*l)[bits.LeadingZeros64(p.at)], p.name) }

// first returns the n names with the lowest ranks, in order. There must be at least n.
func (l *nearest) first(n int, placeOf func(name string) place) []place {
	var all []place
	for i := len(*l) - 1; len(all) < n; i-- {
		for name := range (*l)[i] { // order: sorted below
			all = append(all, placeOf(name))
		}
	}
	slices.SortFunc(all, compare)
	return all[:n]
}
