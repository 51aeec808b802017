package pack

import (
	"cmp"
	"math/rand"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Config configures a [Packer]. All fields except Order and SplitWrites are required.
type Config struct {
	Order       Order
	Codec       message.Codec   // measures messages
	Hasher      *updates.Hasher // detects damaged updates
	Rand        *rand.Rand      // breaks ties
	MaxMessage  int             // in bytes; a message with a single larger write may exceed it
	SplitWrites bool            // disables R15, for tests

	// Successor returns the retained update that superseded a given one, if that is known.
	Successor func(clock.Dot) (clock.Dot, bool)
	// Drop is called with the damaged updates that were left out of a message. A receiver would mistake
	// them for forks.
	Drop func([]updates.Entry)
}

// Packer fills messages with updates. It is not safe for concurrent use.
type Packer struct {
	Config

	avgSize  float64 // the moving average of an update's encoded size, or 0 if unknown
	sent     uint64
	pool     slicePool
	lent     updates.Pool
	recycled bool // Reuse has been called since the last Trim
}

// defaultUpdateSize is the assumed size of an update, in bytes, until one has been measured.
const defaultUpdateSize = 128

// Packed holds the sizes of a filled message.
type Packed struct {
	Used int // bytes of batches
	Size int // bytes of the whole message
}

// Fits reports whether a message of the given size may be sent, if its only write takes write
// bytes.
type Fits func(bytes, write int) bool

// Fill adds batches of the candidates to m, in the configured order. The batches take at most room
// bytes, and the message at most MaxMessage. However small room is, m gets one write or one empty
// batch (R2). theirs is the receiver's vector, and may be partial.
//
// If a candidate depends on another replica, the oldest updates go first, regardless of the
// configured order.
func (p *Packer) Fill(m *message.Message, all []Candidate, theirs Known, room int, fits Fits) Packed {
	pk := p.Begin(m, fits)
	if len(all) > 1 && slices.ContainsFunc(all, func(c Candidate) bool { return c.Log.LastDependent() > c.From }) {
		pk.AddOldest(all, message.MaxBatch, room)
		return pk.Finish(theirs)
	}

	limit := min(pk.base+room, p.MaxMessage)
	for _, ph := range p.plan(m, all, pk.base, limit) {
		pk.runPhase(ph)
	}
	return pk.Finish(theirs)
}

// Begin returns a builder that adds batches to m one at a time.
func (p *Packer) Begin(m *message.Message, fits Fits) *Builder {
	size := p.Codec.Size(m)
	return &Builder{packer: p, fits: fits, updateSize: cmp.Or(int(p.avgSize), defaultUpdateSize), m: m, base: size, size: size}
}

// Sent returns the number of updates that were put into messages, except by Gapless.
func (p *Packer) Sent() uint64 { return p.sent }

// UpdateSize returns the encoded size of an update in bytes, averaged over the last few hundred, or
// 0 if it is unknown.
func (p *Packer) UpdateSize() float64 { return p.avgSize }

// Expect sets the initial result of UpdateSize. It has no effect once that is known.
func (p *Packer) Expect(bytes int) {
	if p.avgSize == 0 {
		p.avgSize = float64(bytes)
	}
}

// recordSize adds the updates of a message to the average size.
func (p *Packer) recordSize(bytes, updates int) {
	if updates == 0 {
		return
	}
	size := float64(bytes) / float64(updates)
	if p.avgSize == 0 {
		p.avgSize = size
		return
	}
	p.avgSize += (size - p.avgSize) * min(1, float64(updates)/256)
}

// A Builder fills one message.
type Builder struct {
	packer     *Packer
	fits       Fits
	updateSize int              // the expected bytes per update
	m          *message.Message // without batches
	base       int              // the size of m
	batches    []message.Batch
	sizer      message.Sizer   // measures m with the batches; nil until it is needed
	size       int             // the size of m with the batches
	updates    int             // the number of updates in the batches
	damaged    []updates.Entry // updates that were left out
}

// Updates returns how many updates the message has.
func (p *Builder) Updates() int { return p.updates }

// Add adds a batch with up to maxUpdates updates of c. All batches together take at most room
// bytes, and the message at most MaxMessage. Add returns the last version of the batch, and whether
// all requested updates fit.
func (p *Builder) Add(c *Candidate, maxUpdates, room int) (through clock.Version, fits bool) {
	t := turn{Candidate: c, maxUpdates: maxUpdates, sent: c.From}
	begun := len(p.batches)
	fits = p.run(&t, min(p.base+room, p.packer.MaxMessage))
	if len(p.batches) > begun {
		return p.batches[begun].Through, fits
	}
	return c.From, fits
}

// Finish puts the batches into the message, for a receiver with the vector theirs.
func (p *Builder) Finish(theirs Known) Packed {
	p.m.Batches = p.batches
	p.packer.sent += uint64(p.updates)
	p.packer.recordSize(p.size-p.base, p.updates)
	if len(p.damaged) > 0 {
		p.packer.Drop(p.damaged)
	}
	p.packer.closeHoles(p.m, theirs)
	return Packed{Used: p.size - p.base, Size: p.size}
}

// runPhase runs the turns of a phase until one does not fit.
func (p *Builder) runPhase(ph phase) {
	for _, t := range ph.turns {
		if t.done || t.maxUpdates == 0 || (ph.skipOpen && t.open) {
			continue
		}
		if !p.run(t, ph.limit) {
			return
		}
	}
}

// run adds the remaining updates of t while the message stays within limit, and reports whether all
// of them fit.
func (p *Builder) run(t *turn, limit int) bool {
	if p.tooLong(t, limit) {
		return false
	}
	before := *p
	b := p.moveToEnd(t, limit)
	var write WriteSizer
	for en := range t.Log.Lend(t.sent, &p.packer.lent) {
		if en.Update.Version > t.end() {
			break
		}
		if len(b.Updates) >= t.maxUpdates && !p.continuesWrite(b, en.Update) {
			t.done = true
			return true
		}
		if p.packer.Hasher.IsDamaged(en) {
			p.damaged = append(p.damaged, en)
			continue
		}
		if !p.add(b, en.Update, limit, &write) {
			p.removeWrite(b, en.Update)
			if p.updates == before.updates {
				p.restore(before)
			} else {
				t.sent, t.open = b.Through, true
			}
			return false
		}
	}
	if len(b.Updates) == 0 && p.size > limit && (len(before.batches) > 0 || p.size > p.packer.MaxMessage) {
		p.restore(before)
		return false
	}
	b.Through, t.done = t.end(), true
	return true
}

// tooLong reports whether the next update of t is clearly too large, without measuring it. An
// update's overhead beyond its key and value exceeds any saving from reordering the batches.
func (p *Builder) tooLong(t *turn, limit int) bool {
	u := t.Log.Next(t.sent)
	return u != nil && u.Version <= t.end() && p.updates > 0 && p.size+len(u.Key)+len(u.Value) > limit
}

// moveToEnd returns the batch of t, and creates it if necessary. It makes that batch the last one,
// because a Sizer can extend only that.
func (p *Builder) moveToEnd(t *turn, limit int) *message.Batch {
	n := len(p.batches) - 1
	if t.open && p.batches[n].Replica != t.Replica {
		i := slices.IndexFunc(p.batches, func(b message.Batch) bool { return b.Replica == t.Replica })
		p.batches = slices.Concat(p.batches[:i], p.batches[i+1:], p.batches[i:i+1])
		p.sizer = nil
	}
	if p.sizer == nil {
		m := *p.m
		m.Batches = p.batches
		p.sizer = p.packer.Codec.Sizer(&m)
	}
	if !t.open {
		b := message.Batch{Replica: t.Replica, From: t.From, Through: t.From, Floor: t.Floor}
		if fit := max(limit-p.size, 0) / p.updateSize; fit > 0 {
			b.Updates = p.packer.pool.get(min(fit+fit/8, t.maxUpdates, t.Log.Len(), int(t.end()-t.From)))
		}
		p.size = p.sizer.Begin(&b)
		p.batches = append(p.batches, b)
	}
	return &p.batches[len(p.batches)-1]
}

// add adds u to b, the last batch, if it fits or its write is the only one in the message (R2).
func (p *Builder) add(b *message.Batch, u *model.Update, limit int, write *WriteSizer) bool {
	n := p.sizer.Add(u)
	if n > limit && !(p.isAlone(b, u) && p.fits(n, write.Size(p.packer.Codec, b.Updates, u))) {
		p.sizer.Undo()
		return false
	}
	b.Updates = append(b.Updates, u)
	b.Through = u.Version
	p.size = n
	p.updates++
	return true
}

// restore undoes the creation or move of a batch to which nothing could be added.
func (p *Builder) restore(before Builder) {
	*p = before
	p.sizer = nil
}

// IsJoined reports whether two updates of one replica belong to the same atomic write (R15). Only
// such updates share a timestamp.
func IsJoined(a, b *model.Update) bool { return a.Time == b.Time }

// A WriteSizer keeps the running total of a write's size. The zero value is ready to use.
type WriteSizer struct {
	updates int // the number of updates that bytes includes
	bytes   int
}

// Size returns an upper bound on the encoded size of a write that consists of before and u. From
// one call to the next, before may only grow.
func (w *WriteSizer) Size(codec message.Codec, before []*model.Update, u *model.Update) int {
	for _, earlier := range before[w.updates:] {
		w.bytes += codec.UpdateSize(earlier)
	}
	w.updates = len(before)
	return w.bytes + codec.UpdateSize(u)
}

// WholeBefore returns how many of a replica's updates can be sent without next, the update that
// follows them. It excludes those that belong to the same write as next.
func WholeBefore(updates []*model.Update, next *model.Update) int {
	n := len(updates)
	for n > 0 && IsJoined(updates[n-1], next) {
		n--
	}
	return n
}

// continuesWrite reports whether u belongs to the same write as the last update of b.
func (p *Builder) continuesWrite(b *message.Batch, u *model.Update) bool {
	n := len(b.Updates)
	return n > 0 && n < message.MaxBatch && !p.packer.SplitWrites && IsJoined(b.Updates[n-1], u)
}

// isAlone reports whether the message holds only the write of u, which is then sent regardless of
// the budget (R2).
func (p *Builder) isAlone(b *message.Batch, u *model.Update) bool {
	return p.updates == 0 || (p.updates == len(b.Updates) && !p.packer.SplitWrites && IsJoined(b.Updates[0], u))
}

// removeWrite removes the earlier updates of u's write from b, the last batch, because u does not
// fit. They stay if the message holds nothing else: a write that fits in no message is split.
func (p *Builder) removeWrite(b *message.Batch, u *model.Update) {
	if p.packer.SplitWrites || (len(p.batches) == 1 && p.isAlone(b, u)) {
		return
	}
	n := WholeBefore(b.Updates, u)
	if n == len(b.Updates) {
		return
	}
	p.updates -= len(b.Updates) - n
	b.Updates = slices.Delete(b.Updates, n, len(b.Updates))
	b.Through = b.From
	if n > 0 {
		b.Through = b.Updates[n-1].Version
	}
	m := *p.m
	m.Batches = p.batches
	p.size, p.sizer = p.packer.Codec.Size(&m), nil
}

// slicePool holds the update slices of messages that were passed to Reuse. The zero value is empty.
type slicePool [][]*model.Update

const (
	// minPooledCap and maxPooledCap bound the capacity of a pooled slice. They match the messages
	// of a catch-up.
	minPooledCap = 256
	maxPooledCap = 2048
	// maxPooled limits the number of slices to about the messages in flight during a catch-up.
	maxPooled = 8
)

// get returns an empty slice with a capacity of at least n.
func (s *slicePool) get(n int) []*model.Update {
	if last := len(*s) - 1; n >= minPooledCap && last >= 0 {
		b := (*s)[last]
		*s = slices.Delete(*s, last, last+1) // clears the slot, because b may never come back
		if cap(b) >= n {
			return b
		}
	}
	return make([]*model.Update, 0, n)
}

// Trim frees the recycled memory, unless a message has been recycled since the last call.
func (p *Packer) Trim() {
	if !p.recycled {
		p.pool = nil
		p.lent = updates.Pool{}
	}
	p.recycled = false
}

// Reuse recycles the memory of a message that Fill or Finish has filled. The message must not be
// used afterward. Calling Reuse is optional.
func (p *Packer) Reuse(m *message.Message) {
	p.recycled = true
	for i := range m.Batches {
		b := &m.Batches[i]
		p.lent.Return(b.Updates...)
		if cap(b.Updates) >= minPooledCap && cap(b.Updates) <= maxPooledCap && len(p.pool) < maxPooled {
			clear(b.Updates[:cap(b.Updates)]) // the batch may have been cut
			p.pool = append(p.pool, b.Updates[:0])
		}
		b.Updates = nil
	}
}
