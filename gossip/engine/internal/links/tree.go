package links

import (
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// missedMost is how often in a row exchanges may be ahead of links, or other links of the one over which a
// replica comes.
const missedMost = 3

// route is how the updates of a replica come and go.
type route struct {
	peer      string // over the link to which they come first; "": not known
	missed    uint16 // exchanges in a row that have brought news first
	overtaken uint16 // times that other links have, since that one last did

	at      uint32 // Links.changes when the signs were right
	refused sign   // links whose far ends get them over others
	spare   sign   // links over which this node has refused them
}

// sign stands for a link, or for several: one bit for each. A node knows the route of every writer, so
// that must be short.
type sign uint64

func (s sign) has(other sign) bool { return s&other != 0 }

// give gives a link a new life, and a sign if it has none: nothing is refused on it. From the 65th link on
// they have none. What routes still say of earlier lives is left out when they are read.
func (ls *Links[R]) give(l *Link[R]) {
	if l.sign == 0 {
		l.sign = ^ls.signs & (ls.signs + 1)
		ls.signs |= l.sign
	}
	ls.changes++
	l.since = ls.changes
}

// take takes the sign of a link that is gone.
func (ls *Links[R]) take(l *Link[R]) {
	ls.signs &^= l.sign
	ls.changes++
}

// route returns the route of a replica, without what was refused in earlier lives of links.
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

// note takes a route that is right now.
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

// lead notes over the link to which peer a replica comes first; "": that is not known.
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

// Follow lets the updates of a new replica take the trees of others. A tree serves whoever writes: it is
// the link over which a replica comes, and those whose far ends want it. Where a node does not know over
// which one that is, all its links serve.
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

// First notes that a live message of a peer has brought news of a replica. One such message does not make the
// peer the source in place of another. It may be below this node in the tree, and have the news from an
// exchange: then each of the two would wait for the other, and refuse everybody else. A peer that refuses the
// replica from here is not below.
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

// Direct notes that a replica's writer has a link to this node: there is no shorter way.
func (ls *Links[R]) Direct(r R, peer string) {
	way := ls.route(r)
	ls.lead(r, &way, peer)
	ls.note(r, way)
}

// Again notes that a live message of a peer has brought what was known of a replica. It reports
// whether the peer is to be told to leave the replica out, because it comes over another link.
func (ls *Links[R]) Again(r R, peer string) bool {
	l, way := ls.links[peer], ls.route(r)
	if way.peer == peer || ls.links[way.peer] == nil || l.sign == 0 || way.spare.has(l.sign) {
		return false
	}
	way.spare |= l.sign
	ls.note(r, way)
	return true
}

// Missed notes that an exchange has brought news of a replica, and reports whether links are to bring it
// again: they were behind several times in a row, or what was written a moment ago comes over none.
func (ls *Links[R]) Missed(r R, fresh bool) bool {
	way := ls.route(r)
	way.missed++
	ls.note(r, way)
	return way.missed >= missedMost || fresh && ls.links[way.peer] == nil
}

// Brings returns the replicas that come first over the link to a peer, in any order.
func (ls *Links[R]) Brings(peer string) []R {
	if l := ls.links[peer]; l != nil {
		return slices.Collect(maps.Keys(l.brings)) // order: the caller asks for each alone
	}
	return nil
}

// Source returns over which link a replica comes first, "" if that is not known.
func (ls *Links[R]) Source(r R) string { return ls.routes[r].peer }

// Lose forgets over which link a replica comes, and on which it was refused. It returns the links over which it
// may come instead: those that were not used. If there are none it returns all, for the only other way may begin
// at a far end that got it from here.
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

// Refuse notes that the far end wants no more of a replica.
func (l *Link[R]) Refuse(r R) {
	way := l.all.route(r)
	way.refused |= l.sign
	l.all.note(r, way)
	delete(l.sent, r)
}

// Resume notes that the far end wants a replica again, from a version on, and reports whether
// there is more of it.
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
