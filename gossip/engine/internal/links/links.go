package links

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// A Replica gives links access to the state of a replica. Replicas are compared by pointer.
//
// It is not a type parameter, because every package that uses an engine would then compile this one again.
type Replica struct{ State }

// State is the information about a replica that links need.
type State interface {
	// Known returns the version up to which this node has the replica's updates.
	Known() clock.Version
	// IsFor reports whether a peer should get the replica's updates. No peer needs its own.
	IsFor(peer string) bool
}

// Links holds all links of a node. The zero value has none. It is not safe for concurrent use.
type Links struct {
	// Sparse indicates that the cluster is not a full mesh. Nodes then relay updates, and pruned
	// links are skipped.
	Sparse bool

	links      map[string]*Link
	sorted     []*Link // sorted by peer
	fresh      []*Replica
	base       map[*Replica]clock.Version // the version at which each fresh replica became fresh
	resumeAt   time.Time                  // see ResumeAt
	routes     map[*Replica]route
	usedBits   linkSet // the bits of all links
	generation uint32  // grows when a link is added, reset, or removed
	room       writeRoom
	delivered  int64    // see Backlog
	missing    []Cursor // backs the result of Next
}

// To returns the link to a peer, or nil.
func (ls *Links) To(peer string) *Link { return ls.links[peer] }

// All returns all links, sorted by peer. The caller must not modify the slice.
func (ls *Links) All() []*Link { return ls.sorted }

// Set records that the link to a peer is up or down. In both cases, an existing link has broken.
// Set reports whether that link had unacknowledged or unsent updates.
func (ls *Links) Set(peer string, up bool) (lost bool) {
	i, ok := slices.BinarySearchFunc(ls.sorted, peer, func(l *Link, n string) int { return strings.Compare(l.Peer, n) })
	lost = ok && (ls.sorted[i].weight > 0 || ls.sorted[i].HasMissing())
	switch {
	case !up && ok:
		for r := range ls.sorted[i].delivers { // order: the routes are independent
			rt := ls.route(r)
			ls.setSource(r, &rt, "")
			ls.setRoute(r, rt)
		}
		ls.unregister(ls.sorted[i])
		delete(ls.links, peer)
		ls.sorted = slices.Delete(ls.sorted, i, i+1)
	case up && !ok:
		if ls.links == nil {
			ls.links, ls.base = map[string]*Link{}, map[*Replica]clock.Version{}
		}
		l := &Link{Peer: peer, delivers: map[*Replica]bool{}}
		ls.links[peer] = l
		ls.sorted = slices.Insert(ls.sorted, i, l)
	}
	ls.Reset(peer)
	return lost
}

// Reset forgets what was sent over the link to a peer, if there is one. The link then carries only
// later updates, and leaves the earlier ones to exchanges.
func (ls *Links) Reset(peer string) {
	l := ls.links[peer]
	if l == nil {
		return
	}
	*l = Link{
		Peer: peer, Background: l.Background, Muted: l.Muted, standby: l.standby, Fixed: l.Fixed,
		owner: ls, Pipelined: l.Pipelined, size: initialWindow,
		sent: map[*Replica]clock.Version{}, delivers: l.delivers, bit: l.bit,
	}
	ls.register(l)
	for _, r := range ls.fresh {
		l.sent[r] = r.Known()
	}
}

// MarkFresh records that the next updates of r are to be sent over links. It reports whether there
// are any links.
func (ls *Links) MarkFresh(r *Replica) bool {
	if len(ls.sorted) == 0 {
		return false
	}
	if _, ok := ls.base[r]; !ok {
		ls.base[r] = r.Known()
		ls.fresh = append(ls.fresh, r)
	}
	return true
}

// Fresh returns the replicas of which some link may have updates to send. The caller must not
// modify the slice.
func (ls *Links) Fresh() []*Replica { return ls.fresh }

// Skip records that links need not carry the updates of r that are known so far. With
// exceptBackground, background links still carry them.
func (ls *Links) Skip(r *Replica, exceptBackground bool) {
	if _, ok := ls.base[r]; !ok {
		return
	}
	for _, l := range ls.sorted {
		if !exceptBackground || !l.Background {
			l.Advance(r, r.Known())
		}
	}
}

// Forget drops all state for a replica.
func (ls *Links) Forget(r *Replica) {
	if _, ok := ls.base[r]; ok {
		delete(ls.base, r)
		ls.fresh = slices.DeleteFunc(ls.fresh, func(o *Replica) bool { return o == r })
	}
	rt := ls.route(r)
	ls.setSource(r, &rt, "")
	delete(ls.routes, r)
	for _, l := range ls.sorted {
		delete(l.sent, r)
		delete(l.suspended, r)
	}
}

// Next returns the cursors from which the link to a peer should send now. It returns none if the
// link is down, full, or paused. The result is valid until the next call.
func (ls *Links) Next(now time.Time, peer string) []Cursor {
	l := ls.links[peer]
	if l == nil || l.IsFull() {
		return nil
	}
	l.progressAt = now
	missing := l.appendMissing(ls.missing[:0])
	ls.missing = missing
	if len(missing) > 0 && now.Before(l.pausedUntil) {
		if ls.resumeAt.IsZero() || l.pausedUntil.Before(ls.resumeAt) {
			ls.resumeAt = l.pausedUntil
		}
		return nil
	}
	return missing
}

// ResumeAt returns when the first paused link with updates to send may resume, or zero if there is
// no such link.
func (ls *Links) ResumeAt() time.Time { return ls.resumeAt }

// Wake clears the result of ResumeAt. The caller must then call Next for the paused links.
func (ls *Links) Wake() { ls.resumeAt = time.Time{} }

// DropSettled removes the fresh replicas of which no link has updates to send. It rotates the
// others, so that they take turns going first.
func (ls *Links) DropSettled() {
	ls.fresh = slices.DeleteFunc(ls.fresh, func(r *Replica) bool {
		for _, l := range ls.sorted {
			if l.cursor(r) < r.Known() && l.carries(r) {
				return false
			}
		}
		for _, l := range ls.sorted {
			delete(l.sent, r)
		}
		delete(ls.base, r)
		return true
	})
	if n := len(ls.fresh); n > 1 {
		ls.fresh = append(ls.fresh[1:n:n], ls.fresh[0])
	}
}

// Check returns an error for the first broken invariant, or nil. exists reports whether the caller
// still tracks a replica.
func (ls *Links) Check(exists func(*Replica) bool) error {
	if len(ls.fresh) != len(ls.base) {
		return fmt.Errorf("links: %d replicas are fresh, %d have a base", len(ls.fresh), len(ls.base))
	}
	for _, r := range ls.fresh {
		if _, ok := ls.base[r]; !ok || !exists(r) {
			return fmt.Errorf("links: %v is listed as fresh, but has no base or was forgotten", r.State)
		}
	}
	sourced := 0
	for r, rt := range ls.routes { // order: each is checked independently
		if !exists(r) {
			return fmt.Errorf("links: the route of %v outlived the replica", r.State)
		}
		if l := ls.links[rt.source]; l != nil && l.delivers[r] {
			sourced++
		} else if rt.source != "" {
			return fmt.Errorf("links: the source of %v is %s, but that link does not list it", r.State, rt.source)
		}
	}
	for _, l := range ls.sorted {
		sourced -= len(l.delivers)
		if err := l.check(); err != nil {
			return fmt.Errorf("links: to %s: %w", l.Peer, err)
		}
		for r := range l.sent { // order: each is checked independently
			if _, ok := ls.base[r]; !ok {
				return fmt.Errorf("links: to %s: there is a cursor of %v, which is not fresh", l.Peer, r.State)
			}
		}
	}
	if sourced != 0 {
		return fmt.Errorf("links: %d replicas are listed by links that are not their source", -sourced)
	}
	return nil
}

// Link is the state of the link to one peer. The caller maintains its exported fields, except for
// Peer.
type Link struct {
	Peer       string
	LastActive time.Time // when a live message was last sent or received
	Background bool      // local writes never wait for this link
	Muted      bool      // the link carries no updates
	Fixed      bool      // the link is never pruned or grafted; the caller decides what it skips

	owner     *Links
	sent      map[*Replica]clock.Version
	delivers  map[*Replica]bool // the replicas whose source is this link
	suspended map[*Replica]bool // see Suspend; may be nil
	standby   bool              // see SetStandby
	bit       linkSet
	resetAt   uint32 // Links.generation at the last reset
	delivery  delivery
	window
}

// SetStandby suspends or resumes the link. A link on standby carries no updates, and does not catch
// up on them afterward.
func (l *Link) SetStandby(standby bool) {
	if l.standby && !standby {
		for _, r := range l.owner.fresh {
			l.sent[r] = r.Known()
		}
	}
	l.standby = standby
}

// Suspend stops sending r over the link, until [Link.Resume] or a reset. Unlike [Link.Prune], it
// applies to every kind of link.
func (l *Link) Suspend(r *Replica) {
	if l.suspended == nil {
		l.suspended = map[*Replica]bool{}
	}
	l.suspended[r] = true
}

// Resume undoes [Link.Suspend], and reports whether r was suspended.
func (l *Link) Resume(r *Replica) bool {
	was := l.suspended[r]
	delete(l.suspended, r)
	return was
}

// A Cursor is the version after which a link's peer lacks updates of a replica.
type Cursor struct {
	Replica *Replica
	From    clock.Version
}

// appendMissing appends a cursor for each fresh replica of which the link has updates to send.
func (l *Link) appendMissing(all []Cursor) []Cursor {
	for _, r := range l.owner.fresh {
		if from := l.cursor(r); from < r.Known() && l.carries(r) {
			all = append(all, Cursor{r, from})
		}
	}
	return all
}

// HasMissing reports whether the link has updates to send.
func (l *Link) HasMissing() bool {
	return slices.ContainsFunc(l.owner.fresh, func(r *Replica) bool { return l.cursor(r) < r.Known() && l.carries(r) })
}

// carries reports whether updates of r are sent over the link.
func (l *Link) carries(r *Replica) bool {
	isIdle := l.Muted || l.standby || l.suspended[r]
	return !isIdle && r.IsFor(l.Peer) && (!l.owner.Sparse || l.Fixed || l.isInTree(r))
}

// cursor returns the version up to which the peer has r, or was sent it. For a fresh replica
// without an entry in sent, that is its base. For a replica that is not fresh, or a link on
// standby, it is this node's version.
func (l *Link) cursor(r *Replica) clock.Version {
	if l.standby {
		return r.Known()
	}
	if v, ok := l.sent[r]; ok {
		return v
	}
	if base, ok := l.owner.base[r]; ok {
		return base
	}
	return r.Known()
}

// Advance records that the peer has, or was sent, the updates of r up to a version.
func (l *Link) Advance(r *Replica, version clock.Version) {
	if _, ok := l.owner.base[r]; ok && version > l.cursor(r) {
		l.sent[r] = version
	}
}

// RecordSent records an outgoing live message, and whether it requests a receipt.
func (l *Link) RecordSent(f Flight, wantsReceipt bool) {
	l.add(f, wantsReceipt)
	l.LastActive = f.At
}
