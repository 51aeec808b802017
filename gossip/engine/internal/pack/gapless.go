package pack

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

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
		first := g.room.AtLeastOneWrite && (len(b.Updates) == 0 || !g.packer.SplitWrites && IsJoined(b.Updates[0], u))
		if n > room && !(first && n <= g.room.MaxBytes) || len(b.Updates) == message.MaxBatch {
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
		i, ok := slices.BinarySearchFunc(needs, by.Replica, func(d message.DigestEntry, id clock.Replica) int { return d.Replica.Compare(id) })
		if !ok {
			needs = slices.Insert(needs, i, message.DigestEntry{Entry: clock.Entry{Replica: by.Replica}})
		}
		needs[i].Version = max(needs[i].Version, by.Version)
	}
	return needs, true
}
