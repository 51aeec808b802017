package links

import (
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// maxMisses is how many times in a row exchanges, or other links, must beat a replica's source
// before the source is replaced.
const missedMost = 3

// A route is this node's part of a replica's broadcast tree.
type route struct {
	peer      string // the source, whose link delivers the updates first; "" if unknown
	missed    uint16 // consecutive exchanges that delivered new updates before any link
	overtaken uint16 // times that other links were first since the source last was

	at      uint32 // Links.generation when the sets below were last valid
	refused sign   // links over which this node does not send the replica
	spare   sign   // links over which this node asked not to receive it
}

// A linkSet has one bit per link. A node keeps a route for every writer, so routes must be small.
type sign uint64

func (s sign) has(other sign) bool { return s&other != 0 }

// register starts a new generation of a link, in which it is not pruned, and assigns it a bit if
// one is free. A link without a bit is never pruned. Routes drop their outdated bits when they are
// read.
func (ls *Links[R]) give(l *Link[R]) {
	if l.sign == 0 {
		l.sign = ^ls.signs & (ls.signs + 1)
		ls.signs |= l.sign
	}
	ls.changes++
	l.since = ls.changes
}

// unregister frees the bit of a removed link.
func (ls *Links[R]) take(l *Link[R]) {
	ls.signs &^= l.sign
	ls.changes++
}

// route returns the route of r, without the bits of links that were reset or removed since it was
// stored.
func (ls *Links[R]) route(r R) route {
	way, ok := ls.routes[r]
	if !ok || way.at == ls.changes {
		return way
	}
	var valid sign
	for _, l := range ls.order {
		if l.since <= way.at {
			valid |= l.sign
		}
	}
	way.refused, way.spare = way.refused&valid, way.spare&valid
	ls.note(r, way)
	return way
}

// setRoute stores a route that is valid in the current generation.
func (ls *Links[R]) note(r R, way route) {
	way.at = 0
	if way == (route{}) {
		delete(ls.routes, r)
		return
	}
	if ls.routes == nil {
		ls.routes = map[R]route{}
	}
	way.at = ls.changes
	ls.routes[r] = way
}

// setSource makes a peer the source of r. An empty name means that the source is unknown.
func (ls *Links[R]) lead(r R, way *route, peer string) {
	if way.peer == peer {
		return
	}
	if l := ls.links[way.peer]; l != nil {
		delete(l.brings, r)
	}
	if l := ls.links[peer]; l != nil {
		l.brings[r] = true
	}
	way.peer, way.overtaken = peer, 0
}

// BorrowTrees routes the updates of a new replica along the trees of others. A tree works for any
// writer: it consists of the link to the source and the links that peers have not pruned. If the
// source of one tree is unknown, r uses all links.
func (ls *Links[R]) Follow(r R, others ...R) {
	refused := ls.signs
	for _, o := range others {
		way := ls.route(o)
		if l := ls.links[way.peer]; l != nil {
			refused &= way.refused &^ l.sign
		} else {
			refused = 0
		}
	}
	if refused != 0 && len(others) > 0 {
		way := ls.route(r)
		way.refused = refused
		ls.note(r, way)
	}
}

// RecordFirst records that a live message from a peer delivered new updates of r.
//
// One such message does not replace the source. The peer may be a child in the tree that got the
// updates from an exchange. The two nodes would then wait for each other, and prune all other
// links. A peer that has pruned r on its link is not a child.
func (ls *Links[R]) First(r R, peer string) {
	way := ls.route(r)
	way.missed = 0
	switch {
	case way.peer == peer:
		way.overtaken = 0
	case ls.links[way.peer] == nil:
		ls.lead(r, &way, peer)
	case !way.spare.has(ls.links[peer].sign):
		if way.overtaken++; way.overtaken >= missedMost || way.refused.has(ls.links[peer].sign) {
			ls.lead(r, &way, peer)
		}
	}
	ls.note(r, way)
}

// RecordDirect makes the writer of r its source, because no route is shorter.
func (ls *Links[R]) Direct(r R, peer string) {
	way := ls.route(r)
	ls.lead(r, &way, peer)
	ls.note(r, way)
}

// RecordDuplicate records that a live message from a peer had only known updates of r. It reports
// whether to send that peer a PRUNE, because another link is the source.
func (ls *Links[R]) Again(r R, peer string) bool {
	l, way := ls.links[peer], ls.route(r)
	if way.peer == peer || ls.links[way.peer] == nil || l.sign == 0 || way.spare.has(l.sign) {
		return false
	}
	way.spare |= l.sign
	ls.note(r, way)
	return true
}

// RecordMiss records that an exchange delivered new updates of r, and reports whether to graft
// other links. That is so after maxMisses in a row, or if the updates are recent and r has no
// source.
func (ls *Links[R]) Missed(r R, fresh bool) bool {
	way := ls.route(r)
	way.missed++
	ls.note(r, way)
	return way.missed >= missedMost || fresh && ls.links[way.peer] == nil
}

// DeliveredBy returns the replicas whose source is a peer, in no particular order.
func (ls *Links[R]) Brings(peer string) []R {
	if l := ls.links[peer]; l != nil {
		return slices.Collect(maps.Keys(l.brings)) // order: the caller handles each independently
	}
	return nil
}

// Source returns the peer whose link delivers r first, or "" if that is unknown.
func (ls *Links[R]) Source(r R) string { return ls.routes[r].peer }

// ResetRoute forgets the source of r and the links that this node has pruned for it. It returns the
// links to graft: those that were pruned in either direction. If there are none, it returns all
// links, because the only other route may lead through a child.
func (ls *Links[R]) Lose(r R) (ask []*Link[R]) {
	way := ls.route(r)
	for _, l := range ls.order {
		if (way.refused | way.spare).has(l.sign) {
			ask = append(ask, l)
		}
	}
	ls.lead(r, &way, "")
	ls.note(r, route{refused: way.refused})
	if len(ask) == 0 {
		return ls.order
	}
	return ask
}

// Prune stops sending r over the link.
func (l *Link[R]) Refuse(r R) {
	way := l.all.route(r)
	way.refused |= l.sign
	l.all.note(r, way)
	delete(l.sent, r)
}

// Graft resumes sending r over the link, after the version from. It reports whether there are
// updates to send.
func (l *Link[R]) Resume(r R, from clock.Version) bool {
	way := l.all.route(r)
	way.refused &^= l.sign
	l.all.note(r, way)
	if from >= r.Known() {
		l.Knows(r, from)
		return false
	}
	l.all.Freshen(r)
	l.sent[r] = from
	return true
}
