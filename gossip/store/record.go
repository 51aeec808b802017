package store

import (
	"encoding/binary"
	"fmt"
)

// Type identifies the contents of a record. Odd types are optional: a reader that does not know one
// skips the record. Even types are required.
type Type uint64

// Unknown returns the error that a reader should report if it does not know type t: nil if t is odd
// and can be skipped, and an error that wraps [ErrNewer] otherwise.
func (t Type) Unknown() error {
	if t%2 == 1 {
		return nil
	}
	return fmt.Errorf("%w: unknown record type %d; upgrade to read it", ErrNewer, t)
}

// AppendRecord appends a record with the given type and data to b, and returns the extended slice.
func AppendRecord(b []byte, t Type, data []byte) []byte {
	b = binary.AppendUvarint(b, uint64(t))
	b = binary.AppendUvarint(b, uint64(len(data)))
	return append(b, data...)
}

// ReadRecord returns the type and data of the first record in b, and the bytes that follow it. Both
// slices alias b. The error wraps [ErrDamaged] if b does not start with a complete record.
func ReadRecord(b []byte) (t Type, data, rest []byte, err error) {
	kind, n := binary.Uvarint(b)
	if n > 0 {
		size, m := binary.Uvarint(b[n:])
		if rest = b[n+max(m, 0):]; m > 0 && size <= uint64(len(rest)) {
			return Type(kind), rest[:size:size], rest[size:], nil
		}
	}
	return 0, nil, nil, fmt.Errorf("%w: the remaining %d bytes are not a complete record", ErrDamaged, len(b))
}
