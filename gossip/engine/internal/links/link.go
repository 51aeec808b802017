package links

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// Link is the state of the link to one peer. The caller maintains its exported fields, except for
// Peer.
type Link[R Replica] struct {
	Peer       string
	LastActive time.Time // when a live message was last sent or received
	Background bool      // local writes never wait for this link
	Muted      bool      // the link carries no updates

	owner    *Links[R]
	sent     map[R]clock.Version
	delivers map[R]bool // the replicas whose source is this link
	bit      linkSet
	resetAt  uint32 // Links.generation at the last reset
	window
}

// A Cursor is the version after which a link's peer lacks updates of a replica.
type Cursor[R Replica] struct {
	Replica R
	From    clock.Version
}

// Missing returns a cursor for each fresh replica of which the link has updates to send.
func (l *Link[R]) Missing() []Cursor[R] {
	var all []Cursor[R]
	for _, r := range l.owner.fresh {
		if from := l.cursor(r); from < r.Known() && l.carries(r) {
			all = append(all, Cursor[R]{r, from})
		}
	}
	return all
}

// carries reports whether updates of r are sent over the link.
func (l *Link[R]) carries(r R) bool {
	return !l.Muted && r.IsFor(l.Peer) && !(l.owner.Sparse && l.owner.route(r).prunedOut.has(l.bit))
}

// cursor returns the version up to which the peer has r, or was sent it. For a fresh replica
// without an entry in sent, that is its base. For a replica that is not fresh, it is this node's
// version.
func (l *Link[R]) cursor(r R) clock.Version {
	if v, ok := l.sent[r]; ok {
		return v
	}
	if base, ok := l.owner.base[r]; ok {
		return base
	}
	return r.Known()
}

// Advance records that the peer has, or was sent, the updates of r up to a version.
func (l *Link[R]) Advance(r R, version clock.Version) {
	if _, ok := l.owner.base[r]; ok && version > l.cursor(r) {
		l.sent[r] = version
	}
}

// RecordSent records an outgoing live message, and whether it requests a receipt.
func (l *Link[R]) RecordSent(f Flight, wantsReceipt bool) {
	l.add(f, wantsReceipt)
	l.LastActive = f.At
}
