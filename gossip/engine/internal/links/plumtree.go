package links

import (
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// maxMisses is how many times in a row exchanges, or other links, must beat a replica's source
// before the source is replaced.
const maxMisses = 3

// A route is this node's part of a replica's broadcast tree.
type route struct {
	source    string // the source, whose link delivers the updates first; "" if unknown
	missed    uint16 // consecutive exchanges that delivered new updates before any link
	overtaken uint16 // times that other links were first since the source last was
	offTree   bool   // the newest updates came from an exchange
	unproven  bool   // the route was reset, and no new source has been first twice yet
	narrowed  bool   // some links have skipped the first updates; see Links.Narrow

	generation uint32  // Links.generation when the sets below were last valid
	prunedOut  linkSet // links over which this node does not send the replica
	prunedIn   linkSet // links over which this node asked not to receive it
}

// A linkSet has one bit per link. A node keeps a route for every writer, so routes must be small.
type linkSet uint64

func (s linkSet) has(other linkSet) bool { return s&other != 0 }

// register starts a new generation of a link, in which it is not pruned, and assigns it a bit if
// one is free. A link without a bit is never pruned. Routes drop their outdated bits when they are
// read.
func (ls *Links) register(l *Link) {
	if l.bit == 0 {
		l.bit = ^ls.usedBits & (ls.usedBits + 1)
		ls.usedBits |= l.bit
	}
	ls.generation++
	l.resetAt = ls.generation
}

// unregister frees the bit of a removed link.
func (ls *Links) unregister(l *Link) {
	ls.usedBits &^= l.bit
	ls.generation++
}

// route returns the route of r, without the bits of links that were reset or removed since it was
// stored.
func (ls *Links) route(r *Replica) route {
	rt, ok := ls.routes[r]
	if !ok || rt.generation == ls.generation {
		return rt
	}
	var valid linkSet
	for _, l := range ls.sorted {
		if l.resetAt <= rt.generation {
			valid |= l.bit
		}
	}
	rt.prunedOut, rt.prunedIn = rt.prunedOut&valid, rt.prunedIn&valid
	ls.setRoute(r, rt)
	return rt
}

// setRoute stores a route that is valid in the current generation.
func (ls *Links) setRoute(r *Replica, rt route) {
	rt.generation = 0
	if rt == (route{}) {
		delete(ls.routes, r)
		return
	}
	if ls.routes == nil {
		ls.routes = map[*Replica]route{}
	}
	rt.generation = ls.generation
	ls.routes[r] = rt
}

// setSource makes a peer the source of r. An empty name means that the source is unknown.
func (ls *Links) setSource(r *Replica, rt *route, peer string) {
	if rt.source == peer {
		return
	}
	if l := ls.links[rt.source]; l != nil {
		delete(l.delivers, r)
	}
	if l := ls.links[peer]; l != nil {
		l.delivers[r] = true
	}
	rt.source, rt.overtaken = peer, 0
}

// BorrowTrees routes the updates of a new replica along the trees of others. A tree works for any
// writer: it consists of the link to the source and the links that peers have not pruned. If the
// source of one tree is unknown, r uses all links.
func (ls *Links) BorrowTrees(r *Replica, others ...*Replica) {
	pruned := ls.usedBits
	for _, o := range others {
		rt := ls.route(o)
		if l := ls.links[rt.source]; l != nil {
			pruned &= rt.prunedOut &^ l.bit
		} else {
			pruned = 0
		}
	}
	if pruned != 0 && len(others) > 0 {
		rt := ls.route(r)
		rt.prunedOut = pruned
		ls.setRoute(r, rt)
	}
}

// IsSubstitutable reports whether other links can deliver what this one leaves out.
func (l *Link) IsSubstitutable() bool { return !l.Fixed && !l.Background }

// Narrow makes the substitutable links skip the first updates of r, except those to the given
// peers.
func (ls *Links) Narrow(r *Replica, peers []string) {
	for _, l := range ls.sorted {
		if l.IsSubstitutable() && !slices.Contains(peers, l.Peer) {
			l.Advance(r, r.Known())
		}
	}

	rt := ls.route(r)
	rt.narrowed = true
	ls.setRoute(r, rt)
}

// Widen undoes [Links.Narrow], and reports whether r was narrowed. The links send the first updates
// together with the next ones, which could otherwise overtake them.
func (ls *Links) Widen(r *Replica) bool {
	if !ls.routes[r].narrowed {
		return false
	}

	rt := ls.route(r)
	rt.narrowed = false
	ls.setRoute(r, rt)
	ls.Resend(r, 0)
	return true
}

// RecordFirst records that a live message from a peer delivered new updates of r.
//
// One such message does not replace the source. The peer may be a child in the tree that got the
// updates from an exchange. The two nodes would then wait for each other, and prune all other
// links. A peer that has pruned r on its link is not a child.
func (ls *Links) RecordFirst(r *Replica, peer string) {
	rt := ls.route(r)
	rt.missed = 0
	rt.offTree = false
	switch {
	case rt.source == peer:
		rt.overtaken = 0
		rt.unproven = false
	case ls.links[rt.source] == nil:
		ls.setSource(r, &rt, peer)
	case !rt.prunedIn.has(ls.links[peer].bit):
		rt.overtaken++
		if rt.overtaken >= maxMisses || rt.prunedOut.has(ls.links[peer].bit) {
			ls.setSource(r, &rt, peer)
		}
	}
	ls.setRoute(r, rt)
}

// RecordFlood is like [Links.RecordFirst], for updates whose duplicates will not be pruned. While
// all links carry r, r needs no source, and the loss of a link then causes no GRAFT.
func (ls *Links) RecordFlood(r *Replica, peer string) {
	rt := ls.route(r)
	hasTree := rt.source != "" || rt.prunedOut|rt.prunedIn != 0
	if hasTree {
		ls.RecordFirst(r, peer)
		return
	}
	ls.setRoute(r, route{unproven: rt.unproven, narrowed: rt.narrowed})
}

// RecordDirect makes the writer of r its source, because no route is shorter.
func (ls *Links) RecordDirect(r *Replica, peer string) {
	rt := ls.route(r)
	ls.setSource(r, &rt, peer)
	ls.setRoute(r, rt)
}

// RecordDuplicate records that a live message from a peer had only known updates of r. It reports
// whether to send that peer a PRUNE, because another link is the source.
//
// After a reset, one update does not prove the new source. It may have come from an exchange somewhere
// below this node in the old tree, and the duplicate over the only link that leads to the writer.
func (ls *Links) RecordDuplicate(r *Replica, peer string) bool {
	l, rt := ls.links[peer], ls.route(r)
	if rt.source == peer || ls.links[rt.source] == nil || l.bit == 0 || l.Fixed || rt.unproven || rt.prunedIn.has(l.bit) {
		return false
	}
	rt.prunedIn |= l.bit
	ls.setRoute(r, rt)
	return true
}

// RecordMiss records that an exchange delivered new updates of r, and reports whether to graft
// other links. That is so after maxMisses in a row, or if the updates are recent and r has no
// source.
func (ls *Links) RecordMiss(r *Replica, recent bool) bool {
	rt := ls.route(r)
	rt.missed++
	rt.offTree = true
	ls.setRoute(r, rt)
	return rt.missed >= maxMisses || (recent && ls.links[rt.source] == nil)
}

// isInTree reports whether the link carries r as part of its tree.
func (l *Link) isInTree(r *Replica) bool {
	rt := l.owner.route(r)
	return !rt.prunedOut.has(l.bit) && (l.Background || !rt.isWithheld())
}

func (rt route) isWithheld() bool { return rt.offTree && rt.source == "" }

// IsWithheld reports whether some links leave out the newest updates of r, because those came from
// an exchange and r has no source.
func (ls *Links) IsWithheld(r *Replica) bool {
	return ls.routes[r].isWithheld() && slices.ContainsFunc(ls.sorted, (*Link).IsSubstitutable)
}

// Resend makes the links that withheld updates of r send those after the version from.
func (ls *Links) Resend(r *Replica, from clock.Version) {
	ls.MarkFresh(r)
	for _, l := range ls.sorted {
		if l.IsSubstitutable() {
			l.sent[r] = min(l.cursor(r), from)
		}
	}
}

// DeliveredBy returns the replicas whose source is a peer, in no particular order.
func (ls *Links) DeliveredBy(peer string) []*Replica {
	if l := ls.links[peer]; l != nil {
		return slices.Collect(maps.Keys(l.delivers)) // order: the caller handles each independently
	}
	return nil
}

// Source returns the peer whose link delivers r first, or "" if that is unknown.
func (ls *Links) Source(r *Replica) string { return ls.routes[r].source }

// ResetRoute forgets the source of r and the links that this node has pruned for it. It returns the
// links to graft: those that were pruned in either direction. If there are none, it returns all
// links, because the only other route may lead through a child. It never returns a fixed link.
func (ls *Links) ResetRoute(r *Replica) (graft []*Link) {
	rt := ls.route(r)
	for _, l := range ls.sorted {
		if !l.Fixed && (rt.prunedOut | rt.prunedIn).has(l.bit) {
			graft = append(graft, l)
		}
	}
	ls.setSource(r, &rt, "")
	ls.setRoute(r, route{prunedOut: rt.prunedOut, offTree: rt.offTree, unproven: true})
	if len(graft) == 0 {
		return slices.DeleteFunc(slices.Clone(ls.sorted), func(l *Link) bool { return l.Fixed })
	}
	return graft
}

// IsPrunedHere reports whether this node has asked not to receive r over the link.
func (l *Link) IsPrunedHere(r *Replica) bool { return l.owner.route(r).prunedIn.has(l.bit) }

// Prune stops sending r over the link.
func (l *Link) Prune(r *Replica) {
	rt := l.owner.route(r)
	rt.prunedOut |= l.bit
	l.owner.setRoute(r, rt)
	delete(l.sent, r)
}

// Graft resumes sending r over the link, after the version from. It reports whether there are
// updates to send.
func (l *Link) Graft(r *Replica, from clock.Version) bool {
	rt := l.owner.route(r)
	rt.prunedOut &^= l.bit
	l.owner.setRoute(r, rt)
	if from >= r.Known() {
		l.Advance(r, from)
		return false
	}
	l.owner.MarkFresh(r)
	l.sent[r] = from
	return true
}
