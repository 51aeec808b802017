package model

import (
	"encoding/binary"
	"unsafe"
)

// reader decodes the varints and length-prefixed strings in the keys and values of the built-in
// models. After a truncated or malformed field, buf is nil and all reads return zero values.
type reader struct{ buf []byte }

func (r *reader) readUvarint() uint64 {
	n, size := binary.Uvarint(r.buf)
	if size <= 0 {
		r.buf = nil
		return 0
	}
	r.buf = r.buf[size:]
	return n
}

// readString reads a string written by appendString.
func (r *reader) readString() string { return string(r.readBytes()) }

func (r *reader) readBytes() []byte {
	n := r.readUvarint()
	if n > uint64(len(r.buf)) {
		r.buf = nil
		return nil
	}
	s := r.buf[:n]
	r.buf = r.buf[n:]
	return s
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// splitKey splits key into a length-prefixed name and the rest. Both results alias key. The length
// must be in its shortest form, so that no two keys have the same parts.
func splitKey(key []byte) (name string, elem []byte, ok bool) {
	r := reader{key}
	name = unsafeString(r.readBytes())
	if size := len(key) - len(name) - len(r.buf); size > 1 && key[size-1] == 0 {
		return "", nil, false
	}
	return name, r.buf, r.buf != nil
}

// nameInKey returns the length-prefixed name at the start of u's key. The result aliases u.
func nameInKey(u *Update) string {
	name, _, _ := splitKey(u.Key)
	return name
}

// unsafeString returns b as a string without copying it. The bytes must never change.
func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// unsafeBytes returns the bytes of s without copying them. They must not be modified.
func unsafeBytes(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
