package value

import (
	"bytes"
	"reflect"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// If a program registers a codec for string, the msgpack package writes the keys of a
// map[string]bool without the encoder, but reads them with the decoder. This file finds the maps
// that this would damage, and reads them without the decoder.

// misreadsKeys reports whether b starts with such a map. b may be malformed.
func (s *shape) misreadsKeys(b []byte) bool {
	d := newPartDecoder()
	defer msgpack.PutDecoder(d.decoder.dec)
	text := reflect.ValueOf(new(string)).Elem()
	changes := func(key []byte) bool {
		d.input.Reset(key)
		return d.decoder.dec.DecodeValue(text) != nil || text.String() != stringValue(key)
	}

	r := fastReader{b: b}
	for n, ok := r.length(true); ok && n > 0; n-- {
		start := r.pos
		if _, ok := r.bytes(); !ok || r.next(1) == nil {
			return false
		}

		if key := b[start : r.pos-1]; changes(key) {
			// A decoder that also changes the sample, such as one that folds case, must still run,
			// as it does in earlier releases.
			sample := (&plan{op: opString}).appendSample(nil, basicSample)
			return !changes(sample) && s.writesUnchanged(b[start:r.pos], stringValue(key))
		}
	}
	return false
}

// writesUnchanged reports whether this map writes key as in the encoded entry. It may not if it has
// a registered codec of its own.
func (s *shape) writesUnchanged(entry []byte, key string) bool {
	m := map[string]bool{key: entry[len(entry)-1] == msgpcode.True}
	b, err := marshal(reflect.ValueOf(m).Convert(s.typ))
	return err == nil && bytes.HasSuffix(b, entry)
}

// boolMap reads a map for which misreadsKeys is true.
func (d *decoder) boolMap(v reflect.Value, s *shape) error {
	if d.mode != readMsgpack { // a writer must still see what released nodes would read
		return d.delegate(v, s)
	}

	n, err := d.dec.DecodeMapLen()
	m := make(map[string]bool)
	for i := 0; i < n && err == nil; i++ {
		var key string
		if key, err = d.dec.DecodeString(); err == nil {
			m[key], err = d.dec.DecodeBool()
		}
	}
	allocate(v).Set(reflect.ValueOf(m))
	return err
}
