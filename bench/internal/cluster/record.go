package cluster

import (
	"encoding/binary"
	"math/rand/v2"
)

// The sizes in bytes of each record's key and value, unless [Variant.ValueSize] is set.
const (
	KeySize   = 20
	ValueSize = 100
)

// The limits of [Variant.ValueSize].
const (
	MinValueSize = 8         // holds any sequence number
	MaxValueSize = 1_000_000 // fits in an update with the default configuration
)

// Key returns a writer's i-th key, such as "n00-0000000000000000".
func Key(writer, i int) string {
	b := [KeySize]byte([]byte("n00-0000000000000000"))
	putDigits(b[1:3], writer)
	putDigits(b[4:6], writer/100)
	putDigits(b[6:], i)
	return string(b[:])
}

// putDigits writes the low decimal digits of n to the end of b. Using fmt would take as long as the
// write being measured.
func putDigits(b []byte, n int) {
	for i := len(b) - 1; i >= 0 && n > 0; i-- {
		b[i] = byte('0' + n%10)
		n /= 10
	}
}

// randomBytes supplies the contents of values, so that they cannot be compressed.
var randomBytes = func() []byte {
	b := make([]byte, 64<<10)
	rng := rand.NewChaCha8([32]byte{1})
	_, _ = rng.Read(b) // never fails
	return b
}()

// Value returns the value of a writer's write with the sequence number seq, which starts at 1. The
// value begins with that number, so a reader can tell which write is visible.
func Value(seq int) []byte {
	v := make([]byte, ValueSize)
	fillValue(v, seq)
	return v
}

// fillValue is like [Value] but fills v, which may have another size.
func fillValue(v []byte, seq int) {
	n := binary.PutUvarint(v, uint64(seq))
	n += copy(v[n:], randomBytes[seq*ValueSize%(len(randomBytes)-ValueSize):])
	for n < len(v) {
		n += copy(v[n:], randomBytes)
	}
}

// Seq returns the sequence number in a value, or 0 if it has none.
func Seq(value []byte) int {
	seq, n := binary.Uvarint(value)
	if n <= 0 {
		return 0
	}
	return int(seq)
}
