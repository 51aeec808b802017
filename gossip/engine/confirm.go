package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// Copies is the number of nodes, including the writer, that must have a write for it to be
// confirmed. It is a positive number, [Majority], or [All].
type Copies int

// Values of [Copies] that depend on the current number of members.
const (
	// Majority requires more than half of the members.
	Majority Copies = -1 - iota
	// All requires every member.
	All
)

// of returns the number of nodes for a given number of members.
func (c Copies) of(members int) int {
	switch c {
	case Majority:
		return members/2 + 1
	case All:
		return members
	}
	return int(c)
}

// Inquiry is an ack request: the set of local writes that a caller wants other members to confirm.
type Inquiry struct {
	copies   Copies
	written  []DigestEntry
	reissued uint64 // the value of Engine.reissued when written was taken
}

// Written returns the highest version that this node wrote in each of its three most recent
// incarnations that have writes and are not pruned, oldest first. The caller may modify the slice.
func (e *identity) Written() []DigestEntry {
	i, _ := e.order.search(e.self)
	var all []DigestEntry
	for ; i >= 0 && len(all) < livesMost; i-- {
		if i == len(e.order) {
			continue
		}
		r := e.order[i]
		if r.id.Node != e.self.Node {
			break
		}
		if r.version > 0 && !r.vanished {
			all = append(all, DigestEntry{Entry: clock.Entry{Replica: r.id, Version: r.version}})
		}
	}
	slices.Reverse(all)
	return all
}

// livesMost is the largest number of lives that Written returns.
const livesMost = 3

// Inquire starts asking members to acknowledge everything that this node has written so far. It
// keeps asking until [Engine.EndInquiries] is called. Call [Engine.IsConfirmed] after each Step,
// Tick, and SetPeer to learn whether enough members have answered.
func (e *confirming) Inquire(now time.Time, copies Copies) (*Inquiry, Output) {
	var out Output
	q := &Inquiry{copies: copies}
	e.renew(q)
	if e.IsConfirmed(now, q) {
		return q, out
	}
	wasIdle := e.acks.Start(now, e.needed(now, copies)) // the count includes this node, so one peer is a spare
	e.askMembers(now, wasIdle, &out)
	return q, out
}

// EndInquiries stops sending ack requests. Call it when no caller is waiting for confirmation.
func (e *confirming) EndInquiries() { e.acks.Stop() }

// renew makes an inquiry cover everything that was written here so far.
func (e *confirming) renew(q *Inquiry) {
	q.written, q.reissued = e.Written(), e.reissued
	e.acks.Want(q.written)
}

// IsConfirmed reports whether enough members have stored the writes of q. If this node has since
// started a new incarnation and reissued those writes, the members must have the reissued updates.
func (e *confirming) IsConfirmed(now time.Time, q *Inquiry) bool {
	if len(e.aside.own) > 0 {
		return false // some of the writes may have to be issued again
	}
	if q.copies < 0 && e.firstSync.starting && e.firstSync.answers == 0 {
		return false // this node does not know the members yet
	}
	if q.reissued != e.reissued {
		e.renew(q)
		e.acks.RetryAt(now)
	}
	others := e.needed(now, q.copies) - 1
	if len(q.written) == 0 {
		return e.takeView(now).Confirming >= others
	}
	return e.acks.Reached(q.written, others, func(name string) bool { return e.counts(now, e.peers[name]) })
}

// needed returns how many nodes must have a write, this one included.
func (e *confirming) needed(now time.Time, copies Copies) int {
	return copies.of(e.takeView(now).Confirming + len(e.absentMembers(now)) + 1)
}

// Lacking returns the names of the members that have not confirmed q, and the number of nodes,
// including this one, that have its writes.
func (e *confirming) Lacking(now time.Time, q *Inquiry) (names []string, have int) {
	for _, p := range e.peerOrder {
		switch {
		case !e.counts(now, p):
		case e.acks.Acked(p.name, q.written):
			have++
		default:
			names = append(names, p.name)
		}
	}
	names = append(names, e.absentMembers(now)...)
	slices.Sort(names)
	return names, have + 1
}

// counts reports whether a peer is one of the members among which Copies are counted: it is alive, or
// failed not long ago, and was not declared lost.
func (e *membership) counts(now time.Time, p *peer) bool {
	return !p.isGuest() && e.isMember(now, p) && !e.isOver(clock.Replica{Node: p.name, Epoch: p.epoch})
}

// askMembers sends an inquiry to live members that have not confirmed all writes. With again it also asks
// those that have not answered the last one. Members with links come first, and among them the names that
// follow this node's, so that not all nodes ask the same members.
func (e *confirming) askMembers(now time.Time, again bool, out *Output) {
	left := e.acks.Fanout()
	linked := make(peerList, 0, 32)
	for _, l := range e.links.All() {
		if p := e.peers[l.Peer]; p != nil && p.state == PeerAlive {
			linked = append(linked, p)
		}
	}
	for pass, all := range []peerList{linked, e.living} {
		next, _ := all.search(e.self.Node)
		for i := range all {
			p := all[(next+i)%len(all)]
			if !e.counts(now, p) || pass > 0 && e.links.To(p.name) != nil {
				continue
			}
			if left--; left < 0 {
				return
			}
			e.inquireOf(now, p, again, out)
		}
	}
}

// inquireOf sends an ack request to a member, unless the tracker sees no need. The member answers when
// it has stored the writes.
func (e *confirming) inquireOf(now time.Time, p *peer, repeat bool, out *Output) {
	if e.acks.Ask(p.name, repeat) {
		m := e.message(now, p, Live, 0)
		m.Same, m.Digest.Entries = true, e.acks.Wanted()
		out.send(p.name, e.links.To(p.name) != nil, m)
	}
}

// askAgain repeats the unanswered ack requests when a retry is due, and asks more members.
func (e *confirming) askAgain(now time.Time, out *Output) {
	if !e.acks.Retry(now) {
		return
	}
	if e.acks.LegacyLacks() {
		e.Hurry(now)
	}
	e.askMembers(now, true, out)
}

// onConfirmation handles a member's answer to an ack request, and sends it the next request if this
// node has written more since.
func (e *confirming) onConfirmation(now time.Time, p *peer, m *Message, out *Output) {
	e.acks.Record(p.name, e.Written(), m.Digest.Entries)
	if e.acks.Answered(p.name, answersAtOnce(m)) && e.acks.Active() && p.state == PeerAlive {
		e.inquireOf(now, p, false, out)
	}
}

// answersAtOnce reports whether the sender of a message runs a release that does not know inquiries. It
// takes them for ordinary LIVE messages, and answers at once, whether it has the writes or not.
func answersAtOnce(m *Message) bool { return m.Format < FormatNotes }

// noteDigest notes what an ACK says about the writes that a node of an earlier release has.
func (e *confirming) noteDigest(p *peer, m *Message) {
	if !e.acks.Active() || !answersAtOnce(m) {
		return
	}
	digest := m.Digest.Entries
	if m.SaysEqual() && p.mine != nil && p.mine.id == m.Exchange {
		digest = e.Written()
		for i, d := range digest {
			digest[i].Version = p.mine.mine.Version(d.Replica)
		}
	}
	e.acks.Record(p.name, e.Written(), digest)
}
