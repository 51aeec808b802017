package wire

import "github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"

// Header returns the kind of an encoded LIVE or RECEIPT, and the size in bytes of its header: all that
// precedes the contents of the first key. Successive headers of one kind differ in only a few bytes, so
// a link can send just those. For other kinds of message, the size is 0.
//
// Header is a transport.HeaderFunc. It accepts any input, but does not validate it.
func Header(msg []byte) (kind uint8, size int) {
	const kindElement = 3 // after the array header, the version, and the cluster name
	if len(msg) == 0 || msg[0] != codeArray16 {
		return 0, 0
	}
	for i := 0; size < len(msg); i++ {
		c := msg[size]
		if i == kindElement {
			kind = c
			if message.Kind(c) != message.Live && message.Kind(c) != message.Receipt {
				return 0, 0
			}
		}
		size += int(headSizes[c])
		if c >= codeBin8 && c <= codeBin32 {
			break
		}
		if c == codeStr8 && size <= len(msg) {
			size += int(msg[size-1])
		}
	}
	if kind == 0 || size > len(msg) {
		return 0, 0
	}
	return kind, size
}

// headSizes holds the size of an element for each first byte. It excludes the elements of an array, and
// the contents of a bin or of a str that has a separate length.
var headSizes = func() (sizes [256]uint8) {
	for c := range sizes {
		sizes[c] = 1
		switch c {
		case codeUint8, codeInt8, codeStr8, codeBin8:
			sizes[c]++
		case codeUint16, codeInt16, codeArray16, codeBin16:
			sizes[c] += 2
		case codeUint32, codeInt32, codeArray32, codeBin32:
			sizes[c] += 4
		case codeUint64, codeInt64, codeFloat64:
			sizes[c] += 8
		default:
			if c&^maxFixStr == codeFixStr {
				sizes[c] += uint8(c & maxFixStr)
			}
		}
	}
	return sizes
}()
