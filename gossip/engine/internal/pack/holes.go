package pack

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// MaxHoles limits how many holes of one batch are examined. In a batch with more, they count as
// open.
const MaxHoles = 1024

// Known returns the receiver's version of a replica.
type Known func(clock.Replica) clock.Version

// closeHoles flags the batches whose holes are all closed (R3). A closed hole was superseded by an
// update that is in the same message, or that the receiver already covers.
func (p *Packer) closeHoles(m *message.Message, theirs Known) {
	var ends map[clock.Replica]clock.Version // the last version of each replica's batches
	for i := range m.Batches {
		b := &m.Batches[i]
		holes := b.Through - b.From - clock.Version(len(b.Updates))
		if holes == 0 || holes > MaxHoles {
			continue
		}
		if ends == nil {
			ends = make(map[clock.Replica]clock.Version, len(m.Batches))
			for j := range m.Batches {
				c := &m.Batches[j]
				ends[c.Replica] = max(ends[c.Replica], c.Through)
			}
		}
		b.Closed = p.allClosed(b, func(id clock.Replica) clock.Version { return max(ends[id], theirs(id)) })
	}
}

// allClosed reports whether each hole of b has a successor that the receiver will
// cover with this message.
func (p *Packer) allClosed(b *message.Batch, through Known) bool {
	next := 0
	for v := b.From + 1; v <= b.Through; v++ {
		if next < len(b.Updates) && b.Updates[next].Version == v {
			next++
			continue
		}
		by, ok := p.Successor(clock.Dot{Replica: b.Replica, Version: v})
		if !ok || by.Version > through(by.Replica) {
			return false
		}
	}
	return true
}

// HasHole reports whether a version in (known, through] has no update in b.
func HasHole(b *message.Batch, known, through clock.Version) bool {
	n := 0
	for i := len(b.Updates) - 1; i >= 0 && b.Updates[i].Version > known; i-- {
		if b.Updates[i].Version <= through {
			n++
		}
	}
	return through > known && clock.Version(n) != through-known
}

// CutHoles ends every batch before its first hole if any batch has an open hole, and reports
// whether it did. Closed holes go too, because their superseders may have been cut off.
func CutHoles(m *message.Message) bool {
	if !slices.ContainsFunc(m.Batches, func(b message.Batch) bool { return !b.Closed && HasHole(&b, b.From, b.Through) }) {
		return false
	}
	for i := range m.Batches {
		m.Batches[i] = BeforeHole(m.Batches[i], m.Batches[i].From)
	}
	m.Batches = slices.DeleteFunc(m.Batches, func(b message.Batch) bool { return b.From == b.Through })
	return true
}

// BeforeHole cuts a batch before the first hole after the version known. If that hole is inside an
// atomic write, it cuts before the write.
func BeforeHole(b message.Batch, known clock.Version) message.Batch {
	n, through := 0, known
	for ; n < len(b.Updates) && b.Updates[n].Version <= through+1; n++ {
		through = max(through, b.Updates[n].Version)
	}
	if n < len(b.Updates) {
		n, through = WholeBefore(b.Updates[:n], b.Updates[n]), known
		if n > 0 {
			through = max(known, b.Updates[n-1].Version)
		}
	}
	b.Updates, b.Through, b.Closed = b.Updates[:n], through, false
	return b
}
