package pack

import (
	"cmp"
	"math/rand"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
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
	// Drop is called with the damaged updates that were left out of a message.
	Drop func([]updates.Entry)
}

// Packer fills messages with updates. It is not safe for concurrent use.
type Packer struct {
	Config

	avgSize float64 // the moving average of an update's encoded size, or 0 if unknown
	sent    uint64
	pool    slicePool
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
func (p *Packer) Fill(m *message.Message, all []Candidate, theirs Known, room int, fits Fits) Packed {
	pk := p.Begin(m, fits)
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
