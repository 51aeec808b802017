package gossip

import (
	"container/list"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// changesOf returns a function that tells which members have changed since its last call, as
// [swim.Transport.Changes] does. Of any other transport it compares the whole lists: also of one that embeds
// that type, for it may have a Members of its own.
func changesOf(t transport.Transport) func() ([]transport.Member, <-chan struct{}) {
	if s, ok := t.(*swim.Transport); ok {
		return s.Changes
	}
	var last listing
	return func() ([]transport.Member, <-chan struct{}) {
		all, next := t.Members()
		return last.changes(all), next
	}
}

// listing is the other members as a transport listed them last, by name.
type listing map[string]transport.Member

// changes takes a newer list, and returns who has changed. One that is no longer listed has left.
func (l *listing) changes(all []transport.Member) (changed []transport.Member) {
	next := make(listing, len(all))
	for _, m := range all {
		if m.Self {
			continue
		}
		if next[m.Name] = m; (*l)[m.Name] != m {
			changed = append(changed, m)
		}
		delete(*l, m.Name)
	}
	for name := range *l {
		changed = append(changed, transport.Member{Name: name, State: transport.Left})
	}
	*l = next
	return changed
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
