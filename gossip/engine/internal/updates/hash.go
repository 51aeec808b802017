package updates

import (
	"encoding/binary"

	"github.com/zeebo/xxh3"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Hasher hashes updates with the cluster name as seed, so that equal content in
// different clusters does not hash alike. It reuses its buffers, and remembers what it
// hashed last of what updates have in common.
type Hasher struct {
	seed  uint64
	buf   []byte
	fixed [24]byte

	space   string        // of the last content …
	inSpace uint64        // … and the seed of its space; 0: none
	replica clock.Replica // of the last member …
	writes  uint64        // … and the seed of what it writes; 0: none
}

func NewHasher(cluster string) *Hasher {
	return &Hasher{seed: xxh3.HashString(cluster)}
}

// Content is the hash of everything in u but its dot: two updates of one dot
// with different content are a fork (R1). The hash of each part is the seed of the next.
func (h *Hasher) Content(u *model.Update) uint64 {
	if h.inSpace == 0 || h.space != u.Space {
		h.space, h.inSpace = u.Space, xxh3.HashStringSeed(u.Space, h.seed)
	}
	b := h.fixed[:]
	binary.LittleEndian.PutUint64(b, uint64(u.Time))
	binary.LittleEndian.PutUint64(b[8:], uint64(u.Expires))
	binary.LittleEndian.PutUint64(b[16:], uint64(u.Kind))
	sum := xxh3.HashSeed(b, h.inSpace)
	sum = xxh3.HashSeed(u.Key, sum)
	sum = xxh3.HashSeed(u.Value, sum)
	if u.Context.Len() == 0 && u.Deps.Len() == 0 {
		return sum
	}
	b = binary.AppendUvarint(h.buf[:0], uint64(u.Context.Len()))
	for r, n := range u.Context.All() {
		b = appendDot(b, clock.Dot{Replica: r, Version: n})
	}
	for _, d := range u.Deps.All() {
		b = appendDot(b, d)
	}
	h.buf = b
	return xxh3.HashSeed(b, sum)
}

// Member is the hash of one retained update: of replica, version and content.
func (h *Hasher) Member(d clock.Dot, content uint64) message.Hash {
	if h.writes == 0 || h.replica != d.Replica {
		h.buf = appendDot(h.buf[:0], clock.Dot{Replica: d.Replica})
		h.replica, h.writes = d.Replica, xxh3.HashSeed(h.buf, h.seed)
	}
	b := h.fixed[:16]
	binary.LittleEndian.PutUint64(b, uint64(d.Version))
	binary.LittleEndian.PutUint64(b[8:], content)
	sum := xxh3.Hash128Seed(b, h.writes)
	return message.Hash{Hi: sum.Hi, Lo: sum.Lo}
}

// Report identifies a report: of one member no two have the same time.
func (h *Hasher) Report(r *message.Report) uint64 {
	return h.Member(clock.Dot{Replica: r.Member}, uint64(r.HLC)).Lo
}

// Retirement identifies what is over of a node.
func (h *Hasher) Retirement(t *message.Retirement) uint64 {
	b := appendDot(h.buf[:0], clock.Dot{Replica: clock.Replica{Node: t.Node, Epoch: t.Gone}, Version: t.Final})
	b = binary.LittleEndian.AppendUint64(b, t.Before)
	b = binary.LittleEndian.AppendUint64(b, t.Proof)
	for _, epochs := range [...][]uint64{t.Vanished, t.Kept} {
		b = binary.AppendUvarint(b, uint64(len(epochs)))
		for _, epoch := range epochs {
			b = binary.LittleEndian.AppendUint64(b, epoch)
		}
	}
	h.buf = b
	return xxh3.HashSeed(b, h.seed)
}

// Gone identifies the last life of a node that is gone; nothing if none is.
func (h *Hasher) Gone(t *message.Retirement) message.Hash {
	if t.Gone == 0 {
		return message.Hash{}
	}
	return h.Member(clock.Dot{Replica: clock.Replica{Node: t.Node, Epoch: t.Gone}, Version: t.Final}, 0)
}

// Names hashes two names.
func (h *Hasher) Names(a, b string) uint64 {
	h.buf = appendSized(appendSized(h.buf[:0], a), b)
	return xxh3.HashSeed(h.buf, h.seed)
}

// Proof names what members agree on.
func (h *Hasher) Proof(view, outside message.Hash) uint64 {
	a, b := view.Bytes(), outside.Bytes()
	h.buf = append(append(h.buf[:0], a[:]...), b[:]...)
	return xxh3.HashSeed(h.buf, h.seed)
}

func appendDot(b []byte, d clock.Dot) []byte {
	b = appendSized(b, d.Replica.Node)
	b = binary.LittleEndian.AppendUint64(b, d.Replica.Epoch)
	return binary.LittleEndian.AppendUint64(b, uint64(d.Version))
}

func appendSized[T string | []byte](b []byte, s T) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

// Owned is an update of which the engine may keep the memory, and its hashes.
type Owned struct {
	Entry
	Member message.Hash // what it adds to sums
}

// Take returns the i-th update of a batch as it is to be retained: a copy, unless it was
// prepared.
func (h *Hasher) Take(b *message.Batch, i int) Owned {
	u := b.Updates[i]
	if i < len(b.Hashed) && b.Hashed[i].Update == u {
		h := &b.Hashed[i]
		return Owned{Entry{u, h.Content}, h.Member}
	}
	return h.Own(u.Clone())
}

// Own returns an update with its hashes.
func (h *Hasher) Own(u *model.Update) Owned { return h.OfEntry(Entry{u, h.Content(u)}) }

// OfEntry returns what is retained with its hashes.
func (h *Hasher) OfEntry(en Entry) Owned { return Owned{en, h.Member(en.Update.Dot, en.Content)} }

// IsDamaged reports whether an update is not any more what it was when it came.
func (h *Hasher) IsDamaged(en Entry) bool { return h.Content(en.Update) != en.Content }

// Key is the hash of what an update writes to.
func (h *Hasher) Key(space string, key []byte) uint64 {
	h.buf = appendSized(appendSized(h.buf[:0], space), key)
	return xxh3.HashSeed(h.buf, h.seed)
}
