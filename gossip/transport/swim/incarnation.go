package swim

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

// A claim is a report that a process at another address has this node's name.
type claim struct {
	addr        string
	incarnation []byte
	failed      bool // peers have already declared that process failed
}

const maxQueries = 3 // unanswered queries after which a process counts as gone

func newIncarnation(now time.Time) []byte {
	b := make([]byte, 16)
	binary.BigEndian.PutUint64(b, uint64(now.UnixNano()))
	_, _ = rand.Read(b[8:]) // never fails
	return b
}

// StartTime returns the time at which a process started, by its own clock.
func startOf(incarnation []byte) time.Time {
	return time.Unix(0, int64(binary.BigEndian.Uint64(incarnation)))
}

// mustYield investigates a claim, and reports whether this node must give up its name. It never
// yields to a process that does not answer, because a claim can also stem from this node's previous
// incarnation or from a replayed packet.
func (t *Transport) mustYield(c claim) bool {
	addr, err := netip.ParseAddrPort(c.addr)
	if err != nil || t.socks.isOwn(addr) {
		return false
	}
	t.unlisted.Store(true)        // peers that believe the claim do not list this process
	t.socks.sessions.retire(addr) // they may belong to an earlier process at that address
	tag := byte(queryTag)
	if processOf(c.incarnation) != nil {
		tag = standingTag
	}
	queries := maxQueries
	if c.failed {
		queries = 1
	}
	for range queries {
		if t.ctx.Err() != nil {
			return false
		}
		other, ok := t.query(addr, packetKeyOf(c.incarnation), tag)
		if !ok {
			continue
		}
		if t.standings.yieldTo(time.Now(), t.incarnation, other) {
			if bytes.Compare(t.incarnation, other.incarnation) < 0 {
				t.replacement.Store(&contact{addr, other.incarnation})
			}
			return true
		}
		t.letKnow(c.addr)
		return false
	}
	t.standings.recordSilent(processOf(c.incarnation))
	t.log.Info("swim: this node's name is listed at an address that does not answer", "addr", c.addr)
	return false
}

// letKnow makes another process of our name, which must give it up, find out about this one.
func (t *Transport) letKnow(addr string) {
	t.log.Info("swim: another process has this node's name", "addr", addr)
	_ = t.pushPull(addr)
}

// watch investigates the claims that arrive after Start. It returns true when this node must give
// up its name, and false when the transport stops.
func (t *Transport) watchClaims() {
	for {
		select {
		case c := <-t.claims:
			if t.mustYield(c) {
				t.fail(ErrNameTaken)
				return
			}
		case <-t.ctx.Done():
			return
		}
	}
}

// checkListed looks for this process in the list of a peer that exchanged lists
// with us to join, or because it was asked to.
func (t *Transport) checkListed(nodes []*memberlist.Node) {
	for _, n := range nodes {
		if n.Name != t.cfg.Name {
			continue
		}
		own := bytes.HasPrefix(n.Meta, t.meta)
		// memberlist reports a conflict only with a process that is listed as alive.
		if failed := n.State == memberlist.StateDead; !own && (failed || n.State == memberlist.StateSuspect) && t.standings.isStarting() {
			select {
			case t.claims <- claim{addr: n.Address(), incarnation: bytes.Clone(n.Meta), failed: failed}:
			default: // another claim is waiting
			}
		}
		switch {
		case n.State == memberlist.StateDead || n.State == memberlist.StateLeft:
			t.listedGone.Add(1)
		case n.State == memberlist.StateAlive && own:
			t.unlisted.Store(false)
		}
	}
}
