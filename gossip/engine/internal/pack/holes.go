package pack

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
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
	isDense := clock.Version(len(b.Updates)) == b.Through-b.From
	if isDense && b.From <= known && through <= b.Through {
		return false // without reading the updates, which may not be in the processor's cache
	}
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
		n = WholeBefore(b.Updates[:n], b.Updates[n])
		through = known
		if n > 0 {
			through = max(known, b.Updates[n-1].Version)
		}
	}
	b.Updates = b.Updates[:n]
	b.Through = through
	b.Closed = false
	return b
}

// Room holds the limits for a batch from [Packer.Gapless].
type Room struct {
	Bytes           int  // the limit for a batch without holes, which can be cut
	MaxBytes        int  // the limit for a batch that cannot be cut, because its later updates close its holes
	AtLeastOneWrite bool // the first write may exceed Bytes, up to MaxBytes
	AllowClosed     bool // the batch may have closed holes
}

// Gapless returns a batch that starts at c.From and has no open holes, and an upper bound on its
// size in bytes. The batch is empty if there is no such batch.
//
// A hole that a later update of the same replica superseded is closed if the batch reaches the
// replica's last version. A hole that another replica superseded is closed only for a receiver that
// has that update. Gapless adds those updates to needs, which is sorted by replica, and returns the
// result.
func (p *Packer) Gapless(c *Candidate, room Room, needs []message.DigestEntry) (b message.Batch, size int, _ []message.DigestEntry) {
	g := batchBuilder{packer: p, Candidate: c, room: room}
	b = message.Batch{Replica: c.Replica, From: c.From, Through: c.From, Floor: c.Floor}
	next := g.fill(&b, room.Bytes, true)
	hole := g.endsAtHole(&b)
	prefix, size := g.trimWrite(b, next)
	if hole && room.AllowClosed && c.Version-c.From <= message.MaxSpan {
		if more, ok := g.addNeeds(needs); ok && g.fill(&b, room.MaxBytes, false) == nil {
			b.Through, b.Closed = c.Version, true
			return b, g.size, more
		}
	}
	return prefix, size, needs
}

// batchBuilder builds one batch for Gapless.
type batchBuilder struct {
	packer *Packer
	*Candidate
	room Room
	size int // an upper bound, in bytes
}

// fill appends the next updates of the log to b while they fit in room. With gapless set, it stops
// at the first hole. It returns the first update that it left out, or nil.
func (g *batchBuilder) fill(b *message.Batch, room int, gapless bool) *model.Update {
	for en := range g.Log.After(b.Through) {
		u := en.Update
		if gapless && u.Version != b.Through+1 {
			return u
		}
		n := g.size + g.packer.Codec.UpdateSize(u)
		first := g.room.AtLeastOneWrite && (len(b.Updates) == 0 || (!g.packer.SplitWrites && IsJoined(b.Updates[0], u)))
		fits := n <= room || (first && n <= g.room.MaxBytes)
		if !fits || len(b.Updates) == message.MaxBatch {
			return u
		}
		g.size = n
		b.Updates = append(b.Updates, u)
		b.Through = u.Version
	}
	return nil
}

// trimWrite removes the updates that belong to the same write as next, which was left out. It
// returns the shorter batch and its size.
func (g *batchBuilder) trimWrite(b message.Batch, next *model.Update) (message.Batch, int) {
	if next == nil || g.packer.SplitWrites {
		return b, g.size
	}
	size, n := g.size, WholeBefore(b.Updates, next)
	for _, u := range b.Updates[n:] {
		size -= g.packer.Codec.UpdateSize(u)
		b.Through = min(b.Through, u.Version-1)
	}
	b.Updates = b.Updates[:n:n]
	return b, size
}

// endsAtHole reports whether the version after a batch is a hole.
func (g *batchBuilder) endsAtHole(b *message.Batch) bool {
	return !g.Log.Has(b.Through+1) && b.Through < g.Version
}

// addNeeds adds the updates of other replicas that close the candidate's holes. It returns false if
// one of them is unknown.
func (g *batchBuilder) addNeeds(needs []message.DigestEntry) ([]message.DigestEntry, bool) {
	if g.From >= g.SupersededElsewhere {
		return needs, true
	}
	if g.SupersededElsewhere-g.From > MaxHoles {
		return nil, false
	}
	needs = slices.Clone(needs)
	for v := g.From + 1; v <= min(g.SupersededElsewhere, g.Version); v++ {
		if g.Log.Has(v) {
			continue
		}
		by, ok := g.packer.Successor(clock.Dot{Replica: g.Replica, Version: v})
		switch {
		case !ok:
			return nil, false
		case by.Replica == g.Replica:
			continue
		}
		i, ok := slices.BinarySearchFunc(needs, by.Replica, func(d message.DigestEntry, id clock.Replica) int {
			return d.Replica.Compare(id)
		})
		if !ok {
			needs = slices.Insert(needs, i, message.DigestEntry{Replica: by.Replica})
		}
		needs[i].Version = max(needs[i].Version, by.Version)
	}
	return needs, true
}
