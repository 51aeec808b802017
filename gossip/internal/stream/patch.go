package stream

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A patched frame replaces a message's header with a patch: its differences from the previous header
// in the same slot. Each direction of a connection has its own slots, which start empty. A connection
// loses no frames, so both ends always agree on their contents.
//
// A patch is a sequence of steps that ends with a zero byte. The upper five bits of a step's first byte
// count the bytes that are unchanged, and the lower three count the new bytes, which follow.

const (
	patchFlag = 1 << 29 // in a frame's length
	slotShift = 27      // the position of a patched frame's slot in its length
	slots     = 4
	patchBits = patchFlag | (slots-1)<<slotShift

	newBits      = 3
	maxNew       = 1<<newBits - 1
	maxUnchanged = 1<<(8-newBits) - 1
	// maxHeader limits the size of a header. The rest of a longer one is sent as it is.
	maxHeader = 512
	// maxPatchOverhead is the most by which a patch can exceed its header.
	maxPatchOverhead = maxHeader/maxNew + 2
	// maxPatched is the size of the largest message that is patched. A larger one would gain little,
	// and the receiver has to move its contents.
	maxPatched = 4 << 10
)

// SetHeaderFunc makes links send only the bytes in which a small message's header differs from the
// previous header of its kind. It applies to open connections too.
func (l *Links) SetHeaderFunc(f transport.HeaderFunc) { l.headerFunc.Store(&f) }

// findHeader returns the slot and the size of a message's header. The size is 0 if the message is not
// to be patched.
func (c *conn) findHeader(msg []byte) (slot uint32, size int) {
	if c.headerFunc == nil || len(msg) > maxPatched {
		return 0, 0
	}
	f := c.headerFunc.Load()
	if f == nil || *f == nil {
		return 0, 0
	}
	kind, size := (*f)(msg)
	return uint32(kind % slots), max(0, min(size, len(msg), maxHeader))
}

// A lastHeader is the latest header in one slot.
type lastHeader []byte

// appendPatch appends the patch that turns h into header to b, and applies it to h.
func (h *lastHeader) appendPatch(b, header []byte) []byte {
	old := (*h)[:min(len(*h), len(header))]
	for i := 0; i < len(header); {
		begin := i
		if end := min(len(old), i+maxUnchanged); i < end {
			i += commonPrefix(header[i:end], old[i:end])
		}
		changed := i
		for end := min(len(header), i+maxNew); i < end && (i >= len(old) || header[i] != old[i]); {
			i++
		}
		b = append(append(b, byte((changed-begin)<<newBits|(i-changed))), header[changed:i]...)
	}
	*h = append(old[:0], header...)
	return append(b, 0)
}

// restore applies the patch at the start of a frame's body to h, and returns the message, which has at
// most limit bytes. It reuses the memory of body. After an error, h is invalid.
func (h *lastHeader) restore(body []byte, limit int) ([]byte, error) {
	header := (*h)[:0] // overwrites only the bytes that no later step refers to
	for i := 0; i < len(body); {
		unchanged, changed := int(body[i]>>newBits), int(body[i]&maxNew)
		i++
		switch {
		case unchanged > max(0, len(*h)-len(header)), changed > len(body)-i, len(header)+unchanged+changed > maxHeader:
			return nil, errMalformed
		case unchanged+changed > 0:
			header = append(header[:len(header)+unchanged], body[i:i+changed]...)
			i += changed
		case len(header)+len(body)-i > limit:
			return nil, errMalformed
		default:
			*h = header
			return slices.Replace(body, 0, i, header...), nil
		}
	}
	return nil, errMalformed
}

// commonPrefix returns the number of leading bytes that are equal in two slices of the same length.
func commonPrefix(a, b []byte) (n int) {
	for ; n+8 <= len(a); n += 8 {
		if diff := binary.LittleEndian.Uint64(a[n:]) ^ binary.LittleEndian.Uint64(b[n:]); diff != 0 {
			return n + bits.TrailingZeros64(diff)/8
		}
	}
	for n < len(a) && a[n] == b[n] {
		n++
	}
	return n
}
