package swim

import (
	"bytes"
	"context"
	"crypto/rand"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/certs"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
)

// conflicts resolves name conflicts. When memberlist reports another process with this node's name,
// it asks that process for its standing, from which both ends conclude which of them must stop.
type conflicts struct {
	ctx     context.Context // canceled when the transport stops
	name    string
	self    meta.Contact
	timeout time.Duration // for each query
	log     *slog.Logger

	list         *listRef
	replies      chan<- reply
	sessions     *certs.Sessions // may be nil
	isOwn        func(netip.AddrPort) bool
	markUnlisted func()
	pushPull     func(addr string) error

	standings   standingTracker
	claims      chan claim                   // capacity 1
	pending     atomic.Pointer[query]        // the query that waits for a reply, if any
	replacement atomic.Pointer[meta.Contact] // the later process that took this node's name, if any
}

// A claim is a report that a process at another address has this node's name.
type claim struct {
	addr   string
	meta   []byte
	failed bool // peers have already declared that process failed
}

const (
	maxQueries = 3 // unanswered queries after which a process counts as gone
	// minQueryTimeout keeps fast failure detection from handing a name to a duplicate during a short
	// pause. Unlike a member that was declared failed, a process that was replaced does not return.
	minQueryTimeout = 500 * time.Millisecond
)

// report queues a claim without blocking. If one is already waiting, it drops the new one, which
// memberlist will report again.
func (c *conflicts) report(n *memberlist.Node, failed bool) {
	select {
	case c.claims <- claim{addr: n.Address(), meta: bytes.Clone(n.Meta), failed: failed}:
	default:
	}
}

// observeOther handles an entry in a peer's member list that has this node's name but describes
// another process. memberlist reports a conflict only if that process is listed as alive, so
// observeOther reports the other cases during Start.
func (c *conflicts) observeOther(n *memberlist.Node) {
	failed := n.State == memberlist.StateDead
	if (failed || n.State == memberlist.StateSuspect) && c.standings.isStarting() {
		c.report(n, failed)
	}
}

// hasClaim reports whether a claim is waiting.
func (c *conflicts) hasClaim() bool { return len(c.claims) > 0 }

// checkWaiting investigates the waiting claim, if any, and reports whether this node must give up
// its name. It must not run concurrently with watch.
func (c *conflicts) checkWaiting() bool { return c.hasClaim() && c.mustYield(<-c.claims) }

// watch investigates the claims that arrive after Start. It returns true when this node must give
// up its name, and false when the transport stops.
func (c *conflicts) watch() bool {
	for {
		select {
		case cl := <-c.claims:
			if c.mustYield(cl) {
				return true
			}
		case <-c.ctx.Done():
			return false
		}
	}
}

// mustYield investigates a claim, and reports whether this node must give up its name. It never
// yields to a process that does not answer, because a claim can also stem from this node's previous
// incarnation or from a replayed packet.
func (c *conflicts) mustYield(cl claim) bool {
	addr, err := netip.ParseAddrPort(cl.addr)
	if err != nil || c.isOwn(addr) {
		return false
	}
	c.markUnlisted()        // peers that believe the claim do not list this process
	c.sessions.Retire(addr) // they may belong to an earlier process at that address
	tag := byte(queryTag)
	if meta.Incarnation(cl.meta) != nil {
		tag = standingTag
	}
	queries := maxQueries
	if cl.failed {
		queries = 1
	}
	for range queries {
		if c.ctx.Err() != nil {
			return false
		}
		other, ok := c.query(addr, meta.PacketKey(cl.meta), tag)
		if !ok {
			continue
		}
		if c.standings.yieldTo(time.Now(), c.self.Incarnation, other) {
			if bytes.Compare(c.self.Incarnation, other.incarnation) < 0 {
				c.replacement.Store(&meta.Contact{Addr: addr, Incarnation: other.incarnation})
			}
			return true
		}
		c.log.Info("swim: another process has this node's name", "addr", cl.addr)
		_ = c.pushPull(cl.addr) // lets the other process discover the conflict, so that it yields
		return false
	}
	c.standings.recordSilent(meta.Incarnation(cl.meta))
	c.log.Info("swim: this node's name is listed at an address that does not answer", "addr", cl.addr)
	return false
}

const nonceBytes = 16

// A query asks the process at an address for its incarnation, if it has this node's name.
// memberlist's probes cannot be used for that: their sequence numbers start at 1 in every process,
// so a recorded reply could be replayed to make a node give up its name. Each query has a random
// nonce, which the reply repeats.
//
//	query  nonce, the sender's incarnation, length of its name, its name, its address
//	reply  nonce, the replier's incarnation, and the flags of its standing if they were requested
type query struct {
	nonce []byte
	reply chan standing // capacity 1
}

// reply is the reply to a query, waiting to be sent.
type reply struct {
	to      string
	payload []byte
}

// query returns the standing of the process at addr, and whether one with this node's name replied
// in time. The key is its packet key, or nil. Calls must not be concurrent.
func (c *conflicts) query(addr netip.AddrPort, key []byte, tag byte) (other standing, ok bool) {
	q := &query{nonce: make([]byte, nonceBytes), reply: make(chan standing, 1)}
	_, _ = rand.Read(q.nonce) // never fails
	c.pending.Store(q)
	defer c.pending.Store(nil)
	msg := append(bytes.Clone(q.nonce), c.self.Incarnation...)
	msg = append(msg, byte(len(c.name)))
	msg = append(append(msg, c.name...), c.self.Addr.String()...)
	to := memberlist.Address{Addr: addr.String(), Name: c.name}
	if key != nil {
		to.Name = mlwire.KeyName(key)
	}
	if err := c.list.Load().SendToAddress(to, append(msg, tag)); err != nil {
		return standing{}, false
	}
	timeout := time.NewTimer(c.timeout)
	defer timeout.Stop()
	select {
	case other := <-q.reply:
		return other, true
	case <-timeout.C:
	case <-c.ctx.Done():
	}
	return standing{}, false
}

// handleQuery replies to a query from another process with this node's name. It reports whether b
// is well-formed.
func (c *conflicts) handleQuery(b []byte, tag byte) bool {
	const head = nonceBytes + meta.IncarnationSize + 1
	if len(b) < head || len(b) < head+int(b[head-1]) {
		return false
	}
	nonce, theirs, name, from := b[:nonceBytes], b[nonceBytes:head-1], b[head:head+int(b[head-1])], b[head+int(b[head-1]):]
	addr, err := netip.ParseAddrPort(string(from))
	if err != nil {
		return false
	}
	if string(name) != c.name || bytes.Equal(theirs, c.self.Incarnation) {
		return true
	}
	mine := c.standings.standing(time.Now(), c.self.Incarnation, theirs).encode()
	if tag == queryTag {
		mine = c.self.Incarnation
	}
	payload := append(append(bytes.Clone(nonce), mine...), replyTag)
	select {
	case c.replies <- reply{addr.String(), payload}:
	default: // the sender will ask again
	}
	return true
}

// handleReply accepts the reply to the pending query, and ignores late and replayed ones. It
// reports whether b is well-formed.
func (c *conflicts) handleReply(b []byte) bool {
	if len(b) < nonceBytes {
		return false
	}
	other, ok := decodeStanding(b[nonceBytes:])
	if !ok {
		return false
	}
	q := c.pending.Load()
	if q == nil || !bytes.Equal(q.nonce, b[:nonceBytes]) {
		return true
	}
	select {
	case q.reply <- other:
	default: // a duplicate
	}
	return true
}
