package memnet

import (
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// pair is an unordered pair of nodes, stored with the smaller name first.
type pair [2]string

func pairOf(a, b string) pair {
	if b < a {
		a, b = b, a
	}
	return pair{a, b}
}

// linkMessage is a message in flight on a link.
type linkMessage struct {
	packet transport.Packet
	linkID uint64
	at     time.Time
}

// Link sets the peers to which this endpoint keeps links, replacing the previous set. A link exists
// whenever either end requests it and the two can reach each other.
func (e *Endpoint) Link(peers []string) {
	n := e.net
	n.mu.Lock()
	defer n.mu.Unlock()
	e.wanted = map[string]bool{}
	for _, name := range peers {
		e.wanted[name] = true
	}
	n.updateLinks(e.name)
}

// Links appends this endpoint's links to buf, sorted by peer name, and returns the result. A link
// is never busy.
func (e *Endpoint) Links(buf []transport.Link) []transport.Link {
	n := e.net
	n.mu.Lock()
	defer n.mu.Unlock()
	from := len(buf)
	for name := range n.nodes {
		if id := n.linkIDs[pairOf(e.name, name)]; id > 0 {
			buf = append(buf, transport.Link{Peer: name, Life: id})
		}
	}
	slices.SortFunc(buf[from:], func(a, b transport.Link) int { return strings.Compare(a.Peer, b.Peer) })
	return buf
}

// Changed returns a channel that signals when a link has opened, closed, or been replaced. It
// always returns the same channel, which has capacity 1.
func (e *Endpoint) Changed() <-chan struct{} { return e.linksChanged }

// updateLinks opens and closes a node's links to match the requests and the partition. The caller
// holds n.mu.
func (n *Network) updateLinks(name string) {
	e := n.nodes[name]
	for _, other := range n.nodes {
		if other.name == name {
			continue
		}
		p := pairOf(name, other.name)
		want := e != nil && n.connected(name, other.name) && (e.wanted[other.name] || other.wanted[name])
		if want == (n.linkIDs[p] > 0) {
			continue
		}
		delete(n.linkIDs, p)
		if want {
			n.lastLinkID++
			n.linkIDs[p] = n.lastLinkID
		}
		n.notifyLinks(p)
	}
}

// breakLink replaces the link between two nodes, if there is one. The caller holds n.mu.
func (n *Network) breakLink(a, b string) {
	p := pairOf(a, b)
	if n.linkIDs[p] == 0 {
		return
	}
	n.lastLinkID++
	n.linkIDs[p] = n.lastLinkID
	n.notifyLinks(p)
}

// notifyLinks tells both ends of a pair that their link has changed. The caller holds n.mu.
func (n *Network) notifyLinks(p pair) {
	for _, name := range p {
		if e := n.nodes[name]; e != nil {
			select {
			case e.linksChanged <- struct{}{}:
			default: // a signal is already pending
			}
		}
	}
}

// sendOnLink sends a message over a link. It cannot overtake earlier ones, and is lost if the link
// breaks first. The caller holds n.mu.
func (n *Network) sendOnLink(d time.Duration, l lane, msg []byte) {
	now := time.Now()
	m := linkMessage{transport.Packet{Channel: l.ch, Bytes: append([]byte(nil), msg...)}, n.linkIDs[pairOf(l.from, l.to)], now.Add(d)}
	queue := n.inFlight[l]
	if d == 0 && len(queue) == 0 {
		n.deliver(l, m.packet)
		return
	}
	if len(queue) > 0 && queue[len(queue)-1].at.After(m.at) {
		m.at = queue[len(queue)-1].at
	}
	n.inFlight[l] = append(queue, m)
	n.after(m.at.Sub(now), func() {
		m := n.inFlight[l][0]
		n.inFlight[l][0] = linkMessage{}
		n.inFlight[l] = n.inFlight[l][1:]
		if len(n.inFlight[l]) == 0 {
			delete(n.inFlight, l)
		}
		if m.linkID != n.linkIDs[pairOf(l.from, l.to)] {
			n.count.Cut++
			return
		}
		n.deliver(l, m.packet)
	})
}
