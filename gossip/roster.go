package gossip

import (
	"container/list"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// track returns a tracker of a transport's members.
func track(t transport.Transport) transport.Tracker {
	switch t := t.(type) {
	case *swim.Transport:
		return swim.NewTracker(t)
	case transport.Trackable:
		return t.TrackMembers()
	}
	return &listing{transport: t}
}

// listing tracks members by comparing whole lists.
type listing struct {
	transport transport.Transport
	last      map[string]transport.Member
}

// Changes implements transport.Tracker.
func (l *listing) Changes() (transport.Changes, <-chan struct{}) {
	all, next := l.transport.Members()
	return l.compare(all), next
}

// Stop implements transport.Tracker.
func (*listing) Stop() {}

// compare takes a newer list.
func (l *listing) compare(all []transport.Member) (c transport.Changes) {
	next := make(map[string]transport.Member, len(all))
	for _, m := range all {
		if next[m.Name] = m; l.last[m.Name] != m {
			c.Members = append(c.Members, m)
		}
		delete(l.last, m.Name)
	}
	c.Forgotten, l.last = slices.Collect(maps.Keys(l.last)), next
	return c
}

// changedPeers returns the other members that have changed. One that is forgotten has left.
func changedPeers(c transport.Changes) []transport.Member {
	all := slices.DeleteFunc(c.Members, func(m transport.Member) bool { return m.Self })
	for _, name := range c.Forgotten {
		all = append(all, transport.Member{Name: name, State: transport.Left})
	}
	return all
}

// roster turns what a transport says of members into what the engine wants to
// know: who failed is removed after some time, who left or is forgotten at
// once.
type roster struct {
	removeAfter time.Duration
	peers       map[string]*rosterPeer
	alive       int       // of those
	failed      list.List // of those, *rosterPeer: who is a failed peer, the first one in front
}

type rosterPeer struct {
	name   string
	place  *list.Element // in roster.failed
	format uint8         // as the engine knows it
	state  engine.PeerState
	failed time.Time // when it was first seen as failed; zero: it is not
}

// peerStates names the engine's peer states in logs.
var peerStates = map[engine.PeerState]string{
	engine.PeerAlive: "alive", engine.PeerFailed: "failed", engine.PeerRemoved: "removed",
}

// peerMove is a peer's new state.
type peerMove struct {
	name  string
	state engine.PeerState
}

// update takes the members that have changed, and returns which peers moved, by name.
func (r *roster) update(now time.Time, changed []transport.Member) (moved []peerMove) {
	observe := func(p *rosterPeer, s transport.State) {
		if state := p.observe(now, s, r.removeAfter); state != p.state {
			r.move(p, state)
			moved = append(moved, peerMove{p.name, state})
		}
	}
	for _, m := range changed {
		if r.peers[m.Name] == nil {
			r.peers[m.Name] = &rosterPeer{name: m.Name, state: engine.PeerRemoved}
		}
		if observe(r.peers[m.Name], m.State); m.State == transport.Left {
			delete(r.peers, m.Name)
		}
	}
	for e := r.failed.Front(); e != nil && now.Sub(e.Value.(*rosterPeer).failed) >= r.removeAfter; e = r.failed.Front() {
		observe(e.Value.(*rosterPeer), transport.Failed)
	}
	slices.SortFunc(moved, func(a, b peerMove) int { return strings.Compare(a.name, b.name) })
	return moved
}

// move gives a peer another state.
func (r *roster) move(p *rosterPeer, to engine.PeerState) {
	switch p.state {
	case engine.PeerAlive:
		r.alive--
	case engine.PeerFailed:
		r.failed.Remove(p.place)
	}
	switch p.state, p.place = to, nil; to {
	case engine.PeerAlive:
		r.alive++
	case engine.PeerFailed:
		p.place = r.failed.PushBack(p)
	}
}

// formats returns the living members whose formats the engine does not know yet, and notes them.
func (r *roster) formats(members []transport.Member) (all []transport.Member) {
	for _, m := range members {
		p := r.peers[m.Name]
		switch {
		case p == nil:
		case p.state != engine.PeerAlive:
			p.format = 0 // the engine forgets it
		case p.format != m.Format:
			p.format = m.Format
			all = append(all, m)
		}
	}
	return all
}

// next returns when update has something to do though the list stays the same.
func (r *roster) next() (next time.Time, ok bool) {
	if first := r.failed.Front(); first != nil {
		return first.Value.(*rosterPeer).failed.Add(r.removeAfter), true
	}
	return next, false
}

func (p *rosterPeer) observe(now time.Time, s transport.State, removeAfter time.Duration) engine.PeerState {
	if s != transport.Failed {
		p.failed = time.Time{}
	} else if p.failed.IsZero() {
		p.failed = now
	}
	switch {
	case s == transport.Alive || s == transport.Suspect:
		return engine.PeerAlive
	case s == transport.Failed && now.Sub(p.failed) < removeAfter:
		return engine.PeerFailed
	default:
		return engine.PeerRemoved
	}
}
