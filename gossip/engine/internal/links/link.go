package links

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// Link is the state of the link to one peer. The caller maintains its exported fields, except for
// Peer.
type Link[R Replica] struct {
	Peer   string
	Talked time.Time // when a live message was last sent or received
	Aside  bool      // local writes never wait for this link
	Mute   bool      // the link carries no updates

	all    *Links[R]
	sent   map[R]clock.Version
	brings map[R]bool // the replicas whose source is this link
	sign   sign
	since  uint32 // Links.generation at the last reset
	window
}

// A Cursor is the version after which a link's peer lacks updates of a replica.
type Cursor[R Replica] struct {
	Replica R
	From    clock.Version
}

// Missing returns a cursor for each fresh replica of which the link has updates to send.
func (l *Link[R]) Lacks() []Cursor[R] {
	var all []Cursor[R]
	for _, r := range l.all.fresh {
		if from := l.cursor(r); from < r.Known() && l.carries(r) {
			all = append(all, Cursor[R]{r, from})
		}
	}
	return all
}

// carries reports whether updates of r are sent over the link.
func (l *Link[R]) carries(r R) bool {
	return !l.Mute && r.IsFor(l.Peer) && !(l.all.Sparse && l.all.route(r).refused.has(l.sign))
}

// cursor returns the version up to which the peer has r, or was sent it. For a fresh replica
// without an entry in sent, that is its base. For a replica that is not fresh, it is this node's
// version.
func (l *Link[R]) cursor(r R) clock.Version {
	if v, ok := l.sent[r]; ok {
		return v
	}
	if base, ok := l.all.base[r]; ok {
		return base
	}
	return r.Known()
}

// Advance records that the peer has, or was sent, the updates of r up to a version.
func (l *Link[R]) Knows(r R, version clock.Version) {
	if _, ok := l.all.base[r]; ok && version > l.cursor(r) {
		l.sent[r] = version
	}
}

// RecordSent records an outgoing live message, and whether it requests a receipt.
func (l *Link[R]) Send(f Flight, asks bool) {
	l.note(f, asks)
	l.Talked = f.At
}
