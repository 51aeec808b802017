package engine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/schedule"
)

// crowd is all peers, and those of them that matter in a round, which does not go through all. Only
// its methods add and remove peers, and change their states.
type crowd struct {
	peers     map[string]*peer
	peerOrder peerList
	living    peerList // who is alive
	failed    peerList
	stirred   peerList            // with whom something may be under way, and who is only answered
	met       peerList            // who has a guest's goal
	guests    peerList            // who is a guest
	followers map[string]bool     // nodes that only receive updates from this one; they need not be peers
	conflicts map[string]peerList // by space, the peers that were seen with a model of another type
	count     headcount
	near      *schedule.Neighbours
	ownName   string // the name of this node
	ownPlace  int    // … and how many of the living come before that
}

func newCrowd(self string, hash schedule.Hash) crowd {
	return crowd{ownName: self, peers: map[string]*peer{}, followers: map[string]bool{}, conflicts: map[string]peerList{}, near: schedule.NewNeighbours(self, hash)}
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
func (pt *crowd) of(s PeerState) *peerList {
	switch s {
	case PeerAlive:
		return &pt.living
	case PeerFailed:
		return &pt.failed
	}
	return nil
}

// include adds a peer that is only answered.
func (pt *crowd) include(p *peer) {
	pt.peers[p.name] = p
	pt.peerOrder.add(p)
	pt.stir(p)
}

// exclude forgets a peer.
func (pt *crowd) exclude(p *peer) {
	pt.setRole(p, ordinary)
	p.guest.drop()
	pt.met.remove(p)
	pt.setState(p, PeerRemoved)
	delete(pt.peers, p.name)
	pt.peerOrder.remove(p)
	pt.stirred.remove(p)
	for space, l := range pt.conflicts { // order: the lists are independent
		l.remove(p)
		pt.conflicts[space] = l
	}
	pt.forgetKnown(p)
	p.stirred = false
}

// addConflict records that a peer's model for a space has a different type.
func (pt *crowd) addConflict(space string, p *peer) {
	l := pt.conflicts[space]
	l.add(p)
	pt.conflicts[space] = l
}

// setState gives a peer another state.
func (pt *crowd) setState(p *peer, s PeerState) {
	if p.state == s {
		return
	}
	pt.count.add(p, -1)
	defer pt.count.add(p, +1)
	if p.state == PeerAlive {
		pt.near.Remove(p.name)
		pt.ownPlace -= pt.isBefore(p)
	}
	if l := pt.of(p.state); l != nil {
		l.remove(p)
	}
	if p.state = s; s == PeerAlive {
		pt.near.Add(p.name)
		pt.ownPlace += pt.isBefore(p)
	}
	if l := pt.of(s); l != nil {
		l.add(p)
	}
}

// isBefore returns 1 if a peer comes before this node by name, else 0.
func (pt *crowd) isBefore(p *peer) int {
	if p.name < pt.ownName {
		return 1
	}
	return 0
}

// setRole changes the role of a peer.
func (pt *crowd) setRole(p *peer, r role) {
	p.role = r
	pt.guests.set(p, p.isGuest())
}

// setGoal makes this node wait for the state that the peer reports next.
func (pt *crowd) setGoal(p *peer) {
	g := p.guest.edit()
	g.goal, g.covered = &goal{}, time.Time{}
	pt.met.add(p)
}

// stir notes that something is under way with a peer.
func (pt *crowd) stir(p *peer) {
	if !p.stirred {
		p.stirred = true
		pt.stirred.add(p)
	}
}

// check returns the first list that does not have whom it should.
func (pt *crowd) check() error {
	living, failed, count := 0, 0, headcount{}
	for _, p := range pt.peerOrder {
		count.add(p, +1)
		l := pt.of(p.state)
		if l != nil {
			if _, ok := l.search(p.name); !ok {
				return fmt.Errorf("engine: %s is not listed among those in its state", p.name)
			}
		}
		switch _, stirred := pt.stirred.search(p.name); {
		case stirred != p.stirred, !stirred && !p.isQuiet():
			return fmt.Errorf("engine: something is under way with %s, and it is not listed so", p.name)
		case p.state == PeerAlive:
			living++
		case p.state == PeerFailed:
			failed++
		}
		if _, here := pt.guests.search(p.name); here != p.isGuest() {
			return fmt.Errorf("engine: whether %s is a guest is not listed", p.name)
		}
		if _, met := pt.met.search(p.name); met != (p.guest.get().goal != nil) {
			return fmt.Errorf("engine: whether this node has met %s is not listed", p.name)
		}
	}
	if count != pt.count {
		return fmt.Errorf("engine: the living peers are %+v, counted %+v", count, pt.count)
	}
	if place, _ := pt.living.search(pt.ownName); place != pt.ownPlace {
		return fmt.Errorf("engine: %d living peers come before this node, counted %d", place, pt.ownPlace)
	}
	if living != len(pt.living) || failed != len(pt.failed) {
		return fmt.Errorf("engine: %d peers are alive and %d failed, listed %d and %d", living, failed, len(pt.living), len(pt.failed))
	}
	return nil
}
