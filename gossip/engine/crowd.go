package engine

import (
	"fmt"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/schedule"
)

// crowd is all peers, and those of them that matter in a round, which does not go through all. Only
// its methods add and remove peers, and change their states.
type crowd struct {
	peers     map[string]*peer
	peerOrder peerList
	living    peerList // who is alive
	failed    peerList
	stirred   peerList // with whom something may be under way, and who is only answered
	met       peerList // who has a guest's goal
	guests    peerList // who is a guest
	silent    peerList // peers in the initial sync that have sent no vector, or only a partial one
	ahead     peerList // peers whose goals this node may not have reached
	count     headcount
	near      *schedule.Neighbours
	ownName   string // the name of this node
	ownPlace  int    // … and how many of the living come before that
}

func newCrowd(self string, hash schedule.Hash) crowd {
	return crowd{ownName: self, peers: map[string]*peer{}, near: schedule.NewNeighbours(self, hash)}
}

// headcount counts the living peers that were heard, and those of them with each flag.
type headcount struct{ heard, slow, joining, earlier, legacy int }

// add takes a peer out (sign -1) before it changes, and counts it again (+1) afterwards.
func (h *headcount) add(p *peer, sign int) {
	if p.state != PeerAlive || p.heard.IsZero() {
		return
	}
	h.heard += sign
	if p.slow {
		h.slow += sign
	}
	if p.joining {
		h.joining += sign
	}
	if p.earlier {
		h.earlier += sign
	}
	if p.legacy {
		h.legacy += sign
	}
}

// peerList is peers, ascending by name.
type peerList []*peer

func (l peerList) search(name string) (int, bool) {
	return slices.BinarySearchFunc(l, name, func(p *peer, n string) int { return strings.Compare(p.name, n) })
}

func (l *peerList) add(p *peer) {
	if i, ok := l.search(p.name); !ok {
		*l = slices.Insert(*l, i, p)
	}
}

func (l *peerList) remove(p *peer) {
	if i, ok := l.search(p.name); ok {
		*l = slices.Delete(*l, i, i+1)
	}
}

// set adds or removes a peer.
func (l *peerList) set(p *peer, listed bool) {
	if listed {
		l.add(p)
	} else {
		l.remove(p)
	}
}

// names iterates over the names.
func (l peerList) names(yield func(string) bool) {
	for _, p := range l {
		if !yield(p.name) {
			return
		}
	}
}

// of returns the list of those in a state, nil if there is none.
func (c *crowd) of(s PeerState) *peerList {
	switch s {
	case PeerAlive:
		return &c.living
	case PeerFailed:
		return &c.failed
	}
	return nil
}

// include adds a peer that is only answered.
func (c *crowd) include(p *peer) {
	c.peers[p.name] = p
	c.peerOrder.add(p)
	c.stir(p)
}

// exclude forgets a peer.
func (c *crowd) exclude(p *peer) {
	c.setGuest(p, guest{})
	c.setState(p, PeerRemoved)
	delete(c.peers, p.name)
	for _, l := range []*peerList{&c.peerOrder, &c.stirred, &c.silent, &c.ahead} {
		l.remove(p)
	}
	c.forgetKnown(p)
	p.stirred = false
}

// setState gives a peer another state.
func (c *crowd) setState(p *peer, s PeerState) {
	if p.state == s {
		return
	}
	c.count.add(p, -1)
	defer c.count.add(p, +1)
	if p.state == PeerAlive {
		c.near.Remove(p.name)
		c.ownPlace -= c.isBefore(p)
	}
	if l := c.of(p.state); l != nil {
		l.remove(p)
	}
	if p.state = s; s == PeerAlive {
		c.near.Add(p.name)
		c.ownPlace += c.isBefore(p)
	}
	if l := c.of(s); l != nil {
		l.add(p)
	}
}

// isBefore returns 1 if a peer comes before this node by name, else 0.
func (c *crowd) isBefore(p *peer) int {
	if p.name < c.ownName {
		return 1
	}
	return 0
}

// setGuest notes what a peer is beside a member.
func (c *crowd) setGuest(p *peer, g guest) {
	if p.guest.drop(); g.here || g.goal != nil {
		*p.guest.edit() = g
	}
	c.guests.set(p, g.here)
	c.met.set(p, g.goal != nil)
}

// stir notes that something is under way with a peer.
func (c *crowd) stir(p *peer) {
	if !p.stirred {
		p.stirred = true
		c.stirred.add(p)
	}
}

// check returns the first list that does not have whom it should.
func (c *crowd) check() error {
	living, failed, count := 0, 0, headcount{}
	for _, p := range c.peerOrder {
		count.add(p, +1)
		l := c.of(p.state)
		if l != nil {
			if _, ok := l.search(p.name); !ok {
				return fmt.Errorf("engine: %s is not listed among those in its state", p.name)
			}
		}
		switch _, stirred := c.stirred.search(p.name); {
		case stirred != p.stirred, !stirred && !p.isQuiet():
			return fmt.Errorf("engine: something is under way with %s, and it is not listed so", p.name)
		case p.state == PeerAlive:
			living++
		case p.state == PeerFailed:
			failed++
		}
		if _, here := c.guests.search(p.name); here != p.isGuest() {
			return fmt.Errorf("engine: whether %s is a guest is not listed", p.name)
		}
		if _, met := c.met.search(p.name); met != (p.guest.get().goal != nil) {
			return fmt.Errorf("engine: whether this node has met %s is not listed", p.name)
		}
	}
	if count != c.count {
		return fmt.Errorf("engine: the living peers are %+v, counted %+v", count, c.count)
	}
	if place, _ := c.living.search(c.ownName); place != c.ownPlace {
		return fmt.Errorf("engine: %d living peers come before this node, counted %d", place, c.ownPlace)
	}
	if living != len(c.living) || failed != len(c.failed) {
		return fmt.Errorf("engine: %d peers are alive and %d failed, listed %d and %d", living, failed, len(c.living), len(c.failed))
	}
	return nil
}
