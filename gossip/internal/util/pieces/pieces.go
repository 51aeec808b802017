// Package pieces buffers records for a slow destination. A single slice would need several times the
// size of the records while it grows, and their reader would have to load it whole.
package pieces

import "bytes"

// Size is the maximum size of a piece in bytes, unless a single call to [Buffer.Append] is larger.
const Size = 256 << 10

// A Buffer holds records in pieces. The zero value is empty.
type Buffer struct {
	full [][]byte
	open []byte // the last piece, which is still growing
	size int
}

// Len returns the number of bytes in b.
func (b *Buffer) Len() int { return b.size }

// Append adds a copy of records. It never divides them between pieces.
func (b *Buffer) Append(records []byte) {
	b.size += len(records)
	if len(b.open) > 0 && len(b.open)+len(records) > Size {
		b.full = append(b.full, bytes.Clone(b.open)) // the copy has no unused capacity
		b.open = b.open[:0]
	}
	if len(records) > Size {
		b.full = append(b.full, bytes.Clone(records))
		return
	}
	b.open = append(b.open, records...)
}

// Take empties b and returns its pieces, which are valid until the next call to Append. The caller
// should set each element to nil when it is done with it, because b reuses the slice.
func (b *Buffer) Take() [][]byte {
	all := b.full
	if len(b.open) > 0 {
		all = append(all, b.open)
	}
	*b = Buffer{full: all[:0], open: b.open[:0]}
	return all
}
