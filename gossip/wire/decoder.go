package wire

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Decoder decodes a sequence of messages, reusing memory between them. It is not safe for
// concurrent use.
type Decoder struct {
	codec   *Codec
	lends   bool
	message *message.Message // the last message
	slab    slab
	used    int             // slab entries used by the last message; the rest are zero
	cloned  []*model.Update // backs the last message's slices of cloned updates
	values  []byte          // backs the last message's expanded keys and values

	// The name tables are empty between messages, but their capacity holds the last names.
	replicas []clock.Replica
	spaces   []string
}

// Decoder returns a new decoder for messages of the codec's cluster.
func (c *Codec) Decoder() *Decoder { return &Decoder{codec: c, message: new(message.Message)} }

// LendingDecoder is like [Codec.Decoder], but the result also reuses the updates of a catch-up. It marks all
// updates with [model.Update.Lend], so that the engine copies each just once, in the form that it needs.
func (c *Codec) LendingDecoder() *Decoder {
	d := c.Decoder()
	d.lends = true
	return d
}

// Decode is like [Codec.Decode], but the message, its updates, and its slices of updates are valid
// only until the next call to Decode or Forget. The same applies to signed values, and to keys that
// were sent without a prefix. Other keys and values alias b. There are two exceptions:
//
//   - A message that is part of a multipart digest is not reused, because the engine keeps it.
//   - The updates of a catch-up PUSH have their own keys and values, and the caller may keep them
//     (see the engine's Intake). The slices that hold them are still reused.
func (d *Decoder) Decode(b []byte) (*message.Message, error) {
	d.Forget()
	r := reader{
		b: b, slab: d.slab, lends: d.lends, cloneCatchUp: !d.lends,
		cloned: d.cloned, values: d.values, replicas: d.replicas, spaces: d.spaces,
	}
	m, err := d.codec.decode(&r, d.message)
	d.used = len(d.slab.updates) - len(r.slab.updates)
	d.cloned = r.cloned
	if cap(d.cloned) > maxSlab {
		d.cloned = nil
	}
	d.values = r.values[:0]
	if cap(d.values) > maxValues {
		d.values = nil
	}
	d.replicas = r.replicas[:0]
	d.spaces = r.spaces[:0]
	if cap(d.replicas)+cap(d.spaces) > maxNames {
		d.replicas, d.spaces = nil, nil
	}
	switch {
	case err == nil && m.Digest.Parts > 1:
		d.message = new(message.Message)
		d.slab = slab{}
		d.used = 0
		d.values = nil
	case r.slab.overflow > 0:
		n := min(len(d.slab.updates)+r.slab.overflow, maxSlab)
		d.slab, d.used = slab{updates: make([]model.Update, n), refs: make([]*model.Update, n)}, 0
	}
	return m, err
}

// Forget invalidates the last message and drops the decoder's references to its contents, so that
// they can be garbage collected before the next message arrives.
func (d *Decoder) Forget() {
	clear(d.slab.updates[:d.used])
	clear(d.slab.refs[:d.used])
	clear(d.cloned)
	d.used, d.cloned = 0, d.cloned[:0]
	*d.message = message.Message{}
}

const (
	// maxSlab limits the number of updates for which a decoder keeps memory.
	maxSlab = 4096
	// maxValues limits the size in bytes of the buffer that a decoder keeps for expanded keys and
	// values.
	maxValues = 1 << 20
	// maxNames limits the number of replicas and spaces for which a decoder keeps memory.
	maxNames = 256
)

// slab is preallocated memory for updates and for slices of pointers to them. The zero value is an
// empty slab.
type slab struct {
	updates  []model.Update
	refs     []*model.Update // same length as updates
	overflow int             // number of updates that did not fit
}

// take returns n zero updates and an empty slice with capacity n.
func (s *slab) take(n int) ([]model.Update, []*model.Update) {
	if n > len(s.updates) {
		s.overflow += n
		return make([]model.Update, n), make([]*model.Update, 0, n)
	}
	updates, refs := s.updates[:n:n], s.refs[:0:n]
	s.updates, s.refs = s.updates[n:], s.refs[n:]
	return updates, refs
}
