package wire

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Decoder decodes a sequence of messages, reusing memory between them. It is not safe for
// concurrent use.
type Decoder struct {
	codec   *Codec
	message *message.Message // the last one
	slab    slab
	used    int             // of slab, by the last message: all others are zero
	cloned  []*model.Update // of the last message, for its slices
	values  []byte          // of the last message, with complete proofs
}

// Decoder returns a new decoder for messages of the codec's cluster.
func (c *Codec) Decoder() *Decoder { return &Decoder{codec: c, message: new(message.Message)} }

// Decode is like [Codec.Decode], but the message, its updates, and its slices of updates are valid
// only until the next call to Decode or Forget. The same applies to signed values. Other keys and
// values alias b. There are two exceptions:
//
//   - A message that is part of a multipart digest is not reused, because the engine keeps it.
//   - The updates of a catch-up PUSH have their own keys and values, and the caller may keep them
//     (see the engine's Intake). The slices that hold them are still reused.
func (d *Decoder) Decode(b []byte) (*message.Message, error) {
	d.Forget()
	r := reader{b: b, slab: d.slab, cloneCatchUp: true, cloned: d.cloned, values: d.values}
	m, err := d.codec.decode(&r, d.message)
	d.used = len(d.slab.updates) - len(r.slab.updates)
	if d.cloned = r.cloned; cap(d.cloned) > maxSlab {
		d.cloned = nil
	}
	if d.values = r.values[:0]; cap(d.values) > maxValues {
		d.values = nil
	}
	switch {
	case err == nil && m.Digest.Parts > 1:
		d.message, d.slab, d.used = new(message.Message), slab{}, 0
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
	// maxSlab is how many updates a decoder keeps memory for.
	maxSlab = 4096
	// maxValues is how many bytes it keeps for values with proofs.
	maxValues = 1 << 20
)

// slab is memory for updates, and for slices of them. The zero value has none to start
// with.
type slab struct {
	updates  []model.Update
	refs     []*model.Update // as many
	overflow int             // updates for which it was too small
}

// take returns n zero updates, and an empty slice with room for as many.
func (s *slab) take(n int) ([]model.Update, []*model.Update) {
	if n > len(s.updates) {
		s.overflow += n
		return make([]model.Update, n), make([]*model.Update, 0, n)
	}
	updates, refs := s.updates[:n:n], s.refs[:0:n]
	s.updates, s.refs = s.updates[n:], s.refs[n:]
	return updates, refs
}
