package engine

import (
	"cmp"
	"slices"
)

// holding says which of this node's writes a member has.
type holding struct {
	has   []DigestEntry // up to where it has confirmed them; only holders changes it
	asked []DigestEntry // the inquiry that it has not answered yet; nil: there is none
}

// holders are the peers that have confirmed writes of this node. The zero value has none.
type holders struct {
	order []*peer  // ascending by the last write that they have, then by name
	hasty peerList // who answers at once, even if it lacks the writes, as earlier releases do
}

// search returns the place of a peer that has some writes.
func (h *holders) search(has []DigestEntry, name string) (int, bool) {
	last := has[len(has)-1]
	return slices.BinarySearchFunc(h.order, name, func(p *peer, name string) int {
		its := p.holding.kept.has
		d := its[len(its)-1]
		return cmp.Or(cmp.Compare(d.Replica.Epoch, last.Replica.Epoch), cmp.Compare(d.Version, last.Version), cmp.Compare(p.name, name))
	})
}

// note notes which writes a peer has.
func (h *holders) note(p *peer, has []DigestEntry) {
	if had := p.holding.get().has; len(had) > 0 {
		i, _ := h.search(had, p.name)
		h.order = slices.Delete(h.order, i, i+1)
	}
	if p.holding.edit().has = has; len(has) > 0 {
		i, _ := h.search(has, p.name)
		h.order = slices.Insert(h.order, i, p)
	}
}

// forget forgets what a peer has, and was asked.
func (h *holders) forget(p *peer) {
	h.note(p, nil)
	h.hasty.remove(p)
	p.holding.drop()
}

// from returns the peers that have the last of some writes, or a later one. No others can have all of them.
func (h *holders) from(written []DigestEntry) []*peer {
	i, _ := h.search(written, "")
	return h.order[i:]
}
