//go:build long

package value

import (
	"encoding/binary"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// IntegerForms returns every msgpack encoding of the integer encoded in b, shortest first. It
// returns nil if b is not an integer.
func IntegerForms(b []byte) [][]byte {
	bits, ok := integerBits(b)
	if !ok {
		return nil
	}
	all := make([][]byte, 0, 9)
	if n := int64(bits); !isNegative(b[0], bits) && bits < 128 || isNegative(b[0], bits) && n >= -32 {
		all = append(all, []byte{byte(bits)})
	}
	for size := range 4 { // 1, 2, 4, and 8 bytes
		for _, code := range [...]byte{msgpcode.Uint8, msgpcode.Int8} {
			form := binary.BigEndian.AppendUint64(nil, bits)[8-1<<size:]
			form = append([]byte{code + byte(size)}, form...)
			if same, _ := integerBits(form); same == bits && isNegative(form[0], same) == isNegative(b[0], bits) {
				all = append(all, form)
			}
		}
	}
	return all
}
