package original

import (
	"bytes"
	"encoding/json"
	"iter"
)

// A list is the unread part of a valid JSON array or object. Reading it allocates nothing, so the
// number of elements in a peer's line has no effect on memory.
type list []byte

// elements returns the elements of a valid, compact JSON array. It is empty for any other value.
func elements(array []byte) list {
	if len(array) == 0 || array[0] != '[' {
		return nil
	}
	return array[1:]
}

// next returns the next element, or nil at the end. In an object, keys and values alternate.
func (l *list) next() json.RawMessage {
	b, depth := *l, 0
	*l = nil
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case c == '"':
			for i++; b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
		case c == '[' || c == '{':
			depth++
		case depth > 0 && (c == ']' || c == '}'):
			depth--
		case depth == 0 && (c == ',' || c == ':'):
			*l = b[i+1:]
			return json.RawMessage(b[:i])
		case i > 0 && (c == ']' || c == '}'):
			return json.RawMessage(b[:i])
		}
	}
	return nil
}

// members returns an iterator over the keys, still quoted, and the values of a valid JSON object.
// It is empty for any other value.
func members(object []byte) iter.Seq2[json.RawMessage, json.RawMessage] {
	return func(yield func(key, value json.RawMessage) bool) {
		object := bytes.TrimSpace(object)
		if len(object) == 0 || object[0] != '{' {
			return
		}
		for l := list(object[1:]); ; {
			key, value := l.next(), l.next()
			if value == nil || !yield(bytes.TrimSpace(key), bytes.TrimSpace(value)) {
				return
			}
		}
	}
}

// countMembers returns how many members [members] yields.
func countMembers(object []byte) (n int) {
	for range members(object) {
		n++
	}
	return n
}
