package stream

import (
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Keep sets the peers to which connections stay open, replacing the previous set. These connections
// are opened even if no message is queued, and reopened when they break. Connections to other peers
// are opened on demand and closed when idle.
func (l *Links) Keep(peers []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	for name, k := range l.links {
		if !slices.Contains(peers, name) {
			l.setKept(k, false)
			l.forget(k)
		}
	}
	for _, name := range peers {
		if k := l.link(name); k != nil {
			l.setKept(k, true)
			l.redial(k)
		}
	}
}

// setKept records whether a link must stay connected, and tells the peer. The caller holds l.mu.
func (l *Links) setKept(k *link, kept bool) {
	if k.kept != kept {
		k.kept = kept
		l.sendHeartbeat(k)
		l.notifyChanged()
	}
}

// Links appends the open connections to buf, sorted by peer name, and returns the result. It
// includes only connections that one of the two ends requested with [Links.Keep].
func (l *Links) Links(buf []transport.Link) []transport.Link {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := len(buf)
	for name, k := range l.links {
		if k.conn != nil && (k.kept || k.conn.wanted) {
			k.reportedBusy = len(k.queue) > 0
			buf = append(buf, transport.Link{Peer: name, Life: k.connID, Busy: k.reportedBusy})
		}
	}
	slices.SortFunc(buf[from:], func(a, b transport.Link) int { return strings.Compare(a.Peer, b.Peer) })
	return buf
}

// Unreached returns the sorted names of the peers that were requested with [Links.Keep] and whose
// latest connection attempt failed.
func (l *Links) Unreached() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var names []string
	for name, k := range l.links {
		if k.kept && k.conn == nil && k.backoff > 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Changed returns a channel that signals when to call [Links.Links] again: a connection has opened
// or closed, or a connection that was reported as busy has drained. It always returns the same
// channel, which has capacity 1.
func (l *Links) Changed() <-chan struct{} { return l.changed }

// notifyChanged signals the channel of Changed. The caller holds l.mu.
func (l *Links) notifyChanged() {
	select {
	case l.changed <- struct{}{}:
	default: // a signal is already pending
	}
}

// detach removes a link's connection, and redials if the link is kept. The caller holds l.mu.
func (l *Links) detach(k *link) {
	k.conn, k.reportedBusy = nil, false
	l.notifyChanged()
	if k.kept {
		l.redial(k)
	}
}

// redial starts dialing a peer, unless it is connected or already being dialed. The caller holds
// l.mu.
func (l *Links) redial(k *link) {
	if k.conn == nil && !k.dialing && !l.closed {
		k.dialing = true
		l.wg.Go(func() { l.dial(k) })
	}
}
