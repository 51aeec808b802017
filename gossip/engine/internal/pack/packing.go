package pack

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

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
		if t.done || t.maxUpdates == 0 || ph.skipOpen && t.open {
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
	for en := range t.Log.After(t.sent) {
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
		if !p.add(b, en.Update, limit) {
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
	return u != nil && p.updates > 0 && p.size+len(u.Key)+len(u.Value) > limit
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
func (p *Builder) add(b *message.Batch, u *model.Update, limit int) bool {
	n := p.sizer.Add(u)
	if n > limit && !(p.isAlone(b, u) && p.fits(n, WriteSize(p.packer.Codec, b.Updates, u))) {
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
