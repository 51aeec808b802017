package swim

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	nonceBytes       = 16
	incarnationBytes = 16
)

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
func (t *Transport) query(addr netip.AddrPort, key []byte, tag byte) (other standing, ok bool) {
	q := &query{nonce: make([]byte, nonceBytes), reply: make(chan standing, 1)}
	_, _ = rand.Read(q.nonce) // never fails
	t.pending.Store(q)
	defer t.pending.Store(nil)
	msg := append(bytes.Clone(q.nonce), t.incarnation...)
	msg = append(msg, byte(len(t.cfg.Name)))
	msg = append(append(msg, t.cfg.Name...), t.Addr()...)
	to := memberlist.Address{Addr: addr.String(), Name: t.cfg.Name}
	if key != nil {
		to.Name = keyPrefix + hex.EncodeToString(key)
	}
	if err := t.list.Load().SendToAddress(to, append(msg, tag)); err != nil {
		return standing{}, false
	}
	timeout := time.NewTimer(t.cfg.ProbeTimeout)
	defer timeout.Stop()
	select {
	case other := <-q.reply:
		return other, true
	case <-timeout.C:
	case <-t.ctx.Done():
	}
	return standing{}, false
}

// handleQuery replies to a query from another process with this node's name. It reports whether b
// is well-formed.
func (t *Transport) handleQuery(b []byte, tag byte) bool {
	const head = nonceBytes + incarnationBytes + 1
	if len(b) < head || len(b) < head+int(b[head-1]) {
		return false
	}
	nonce, theirs, name, from := b[:nonceBytes], b[nonceBytes:head-1], b[head:head+int(b[head-1])], b[head+int(b[head-1]):]
	addr, err := netip.ParseAddrPort(string(from))
	if err != nil {
		return false
	}
	if string(name) != t.cfg.Name || bytes.Equal(theirs, t.incarnation) {
		return true
	}
	mine := t.standings.standing(time.Now(), t.incarnation, theirs).encode()
	if tag == queryTag {
		mine = t.incarnation
	}
	payload := append(append(bytes.Clone(nonce), mine...), replyTag)
	select {
	case t.replies <- reply{addr.String(), payload}:
	default: // the sender will ask again
	}
	return true
}

// handleReply accepts the reply to the pending query, and ignores late and replayed ones. It
// reports whether b is well-formed.
func (t *Transport) handleReply(b []byte) bool {
	if len(b) < nonceBytes {
		return false
	}
	other, ok := decodeStanding(b[nonceBytes:])
	if !ok {
		return false
	}
	q := t.pending.Load()
	if q == nil || !bytes.Equal(q.nonce, b[:nonceBytes]) {
		return true
	}
	select {
	case q.reply <- other:
	default: // a duplicate
	}
	return true
}
