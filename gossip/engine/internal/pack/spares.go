package pack

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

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
		*s = (*s)[:last]
		if cap(b) >= n {
			return b
		}
	}
	return make([]*model.Update, 0, n)
}

// Reuse recycles the memory of a message that Fill or Finish has filled. The message must not be
// used afterward. Calling Reuse is optional.
func (p *Packer) Reuse(m *message.Message) {
	for i := range m.Batches {
		b := &m.Batches[i]
		if cap(b.Updates) >= minPooledCap && cap(b.Updates) <= maxPooledCap && len(p.pool) < maxPooled {
			clear(b.Updates)
			p.pool = append(p.pool, b.Updates[:0])
		}
		b.Updates = nil
	}
}
