package model

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

const (
	// maxDepth is how deep arrays and maps may nest in a value.
	maxDepth = 100
	// extensionDepth is how much of it an extension takes.
	extensionDepth = maxDepth / 4
	// timeExtension is the type of the extension that stands for a time, -1.
	timeExtension = 0xff
)

// unmarshal decodes what is well-formed, and nothing else. The msgpack package allocates
// what a header announces and recurses as deep as the bytes say: five bytes from the
// network could take all memory.
//
// The package also cuts off what is too large for a number. So a value is looked at with the
// shape of what v points to. hasTimes says whether there are any.
func unmarshal(b []byte, v any, to *shape) (hasTimes bool, err error) {
	s := scan{b: b}
	if !to.numbers || to.several {
		to = nil
	}
	values, err := s.all(to)
	if err != nil {
		return false, err
	}
	if values == 1 && len(s.opaque) == 0 {
		return s.times, msgpack.Unmarshal(b, v)
	}
	r := &guarded{Reader: bytes.NewReader(b), opaque: s.opaque}
	d := msgpack.GetDecoder()
	defer msgpack.PutDecoder(d)
	d.Reset(r)
	err = d.Decode(v)
	if err == nil && r.Len() > 0 { // types that decode themselves may take several values
		return false, errMalformed
	}
	return s.times, err
}

// guarded reads a value, but no code of a value where an extension's data begin that are
// no values. Where it expects a map, the msgpack package takes an extension's data for one.
type guarded struct {
	*bytes.Reader
	opaque []int
}

func (g *guarded) ReadByte() (byte, error) {
	if _, isOpaque := slices.BinarySearch(g.opaque, int(g.Size())-g.Len()); isOpaque {
		return 0, errMalformed
	}
	return g.Reader.ReadByte()
}

// scan finds where values end that do not nest too deep and have all the elements they
// announce.
type scan struct {
	b      []byte
	opaque []int // where the data of extensions begin that are not values one after the other; ascending
	unfit  error // a number is too large for its type
	times  bool  // there is an extension that is a time
}

// all checks that s.b is one or more whole values, and returns how many.
func (s *scan) all(to *shape) (values int, err error) {
	for at := 0; at < len(s.b) || values == 0; values++ {
		end, ok := s.value(at, len(s.b), 0, to)
		if !ok {
			return 0, cmp.Or(s.unfit, errMalformed)
		}
		at = end
	}
	return values, nil
}

// value returns where the value at at ends, which is not after end. It is to be decoded into
// something of a shape, nil if that does not matter.
func (s *scan) value(at, end, depth int, to *shape) (int, bool) {
	if at >= end || depth > maxDepth {
		return 0, false
	}
	switch c := s.b[at]; { // most are so short, and fit into everything that takes their kind
	case c <= msgpcode.PosFixedNumHigh:
		return at + 1, true
	case msgpcode.IsFixedString(c):
		return skip(at+1, end, int(c&msgpcode.FixedStrMask))
	}
	h, ok := headOf(s.b[at:end])
	if !ok {
		return 0, false
	}
	code := at
	at += h.size
	switch {
	case h.isExtension:
		return s.extension(at, end, h.data, depth)
	case h.values > 0:
		return s.values(at, end, h, depth, to)
	}
	at, ok = skip(at, end, h.data)
	if ok && to != nil {
		if s.unfit = to.fits(s.b[code:at]); s.unfit != nil {
			return 0, false
		}
	}
	return at, ok
}

// values returns where the values of an array or a map end that begin at at.
func (s *scan) values(at, end int, h head, depth int, to *shape) (int, bool) {
	if h.values > end-at { // each takes a byte at least
		return 0, false
	}
	var next *shape // of the value at at
	for i := range h.values {
		if to != nil {
			next = to.part(h, i, next)
		}
		begin := at
		var ok bool
		if at, ok = s.value(at, end, depth+1, next); !ok {
			return 0, false
		}
		if to != nil && h.isMap && i%2 == 0 && to.kind == reflect.Struct {
			next = to.field(i/2, nameOf(s.b[begin:at]))
		}
	}
	return at, true
}

// extension returns where an extension ends of which type and data are at at, n bytes. Data
// that are values one after the other can be read as such without harm.
func (s *scan) extension(at, end, n, depth int) (int, bool) {
	end, ok := skip(at, end, n)
	if !ok {
		return 0, false
	}
	s.times = s.times || s.b[at] == timeExtension
	at++
	known := len(s.opaque)
	for next := at; ok && next < end; {
		next, ok = s.value(next, end, depth+extensionDepth, nil)
	}
	if !ok {
		s.opaque = append(s.opaque[:known], at)
	}
	return end, true
}

// skip returns where n bytes end that begin at at.
func skip(at, end, n int) (int, bool) { return at + n, n <= end-at }
