package model

import "encoding/binary"

// reader decodes the varints and length-prefixed strings in the keys and values of the built-in
// models. After a truncated or malformed field, buf is nil and all reads return zero values.
type reader struct{ bytes []byte }

func (r *reader) uint() uint64 {
	n, size := binary.Uvarint(r.bytes)
	if size <= 0 {
		r.bytes = nil
		return 0
	}
	r.bytes = r.bytes[size:]
	return n
}

// readString reads a string written by appendString.
func (r *reader) string() string { return string(r.take()) }

func (r *reader) take() []byte {
	n := r.uint()
	if n > uint64(len(r.bytes)) {
		r.bytes = nil
		return nil
	}
	s := r.bytes[:n]
	r.bytes = r.bytes[n:]
	return s
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}
