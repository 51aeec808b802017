package schedule

import (
	"cmp"
	"math/bits"
	"slices"
)

// Neighbours is to which of the others a node wants links. It follows who comes and goes without going
// through all of them.
type Neighbours struct {
	self   string
	hash   Hash
	begin  uint64  // the node's place on the ring
	others int     // how many there are
	ring   nearest // who comes next on the ring
	chosen nearest // whom hashes of both names choose
}

// NewNeighbours returns the neighbours of a node that knows nobody yet.
func NewNeighbours(self string, hash Hash) *Neighbours {
	return &Neighbours{self: self, hash: hash, begin: hash(self, "")}
}

func (n *Neighbours) onRing(name string) place   { return place{name, n.hash(name, "") - n.begin} }
func (n *Neighbours) byChoice(name string) place { return place{name, n.hash(n.self, name)} }

// Add notes that another node has come.
func (n *Neighbours) Add(name string) {
	n.ring.add(n.onRing(name))
	n.chosen.add(n.byChoice(name))
	n.others++
}

// Remove notes that one has gone.
func (n *Neighbours) Remove(name string) {
	n.ring.remove(n.onRing(name))
	n.chosen.remove(n.byChoice(name))
	n.others--
}

// Wanted returns to whom the node wants links, by name. There must be another node. With those that want one
// to it, it has about log2 N + 3.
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

// place is where a name stands.
type place struct {
	name string
	at   uint64
}

func compare(a, b place) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.name, b.name)) }

// nearest is all names, in sets by the leading zeros of their places. Places are spread evenly, so each set has
// about half as many as the one before: the first places are in the last few sets, and these are small.
type nearest []map[string]struct{}

func (l *nearest) add(p place) {
	i := bits.LeadingZeros64(p.at)
	for len(*l) <= i {
		*l = append(*l, map[string]struct{}{})
	}
	(*l)[i][p.name] = struct{}{}
}

func (l *nearest) remove(p place) { delete((*l)[bits.LeadingZeros64(p.at)], p.name) }

// first returns the first n places, ascending. There must be so many.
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
