package value

import (
	"bytes"
	"encoding"
	"reflect"
	"unsafe"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// mixedDecoder is like directDecoder, but passes each part that it cannot read to that part's
// unmarshal method or to the general decoder, so that the other parts stay fast. If a part fails,
// the whole value is left to decodeValue, which reports the error.
type mixedDecoder struct {
	plan func() *plan // computed once; nil if the decoder would not help
}

// newMixedDecoder returns a decoder for t, whose shape is s. If hasDirect is set, a directDecoder
// tries each value first.
func newMixedDecoder(t reflect.Type, s *shape, hasDirect bool, once OnceFunc) *mixedDecoder {
	d := new(mixedDecoder)
	d.plan = cached(once, func() *plan {
		if s.has.recursive {
			return nil
		}
		p := make(mixedPlanner).plan(t, s)
		repeatsDirect := hasDirect && !p.mixed
		if p.op == opGeneral || repeatsDirect {
			return nil
		}
		return p
	})
	return d
}

func (d *mixedDecoder) usable() bool { return d.plan() != nil }

// decode is like directDecoder.decode, but v must point to the heap, and d must be usable.
func (d *mixedDecoder) decode(b []byte, v unsafe.Pointer) bool {
	defer recoverAsError(new(error))

	p := d.plan()
	r := directReader{b: b, skipsUnknown: true, root: p.shape}
	ok := r.all(p, v)
	if r.parts != nil {
		msgpack.PutDecoder(r.parts.decoder.dec)
	}
	return ok
}

// heapPointer returns v, which must point to the heap, as a pointer to t. It hides v from escape
// analysis, which would otherwise move the results of directDecoder to the heap as well.
func heapPointer(t reflect.Type, v unsafe.Pointer) reflect.Value {
	address := uintptr(v)
	return reflect.NewAt(t, *(*unsafe.Pointer)(unsafe.Pointer(&address)))
}

// unmarshaler reads a value by calling its UnmarshalBinary or UnmarshalText method.
func (r *directReader) unmarshaler(p *plan, v unsafe.Pointer) bool {
	if !msgpcode.IsBin(r.b[r.pos]) {
		return r.general(p, v)
	}
	stored, ok := r.bytes()
	if !ok {
		return false
	}

	b := make([]byte, len(stored)) // the method may keep or modify its argument
	copy(b, stored)
	to := heapPointer(p.typ, v).Interface()
	if p.op == opBinary {
		return to.(encoding.BinaryUnmarshaler).UnmarshalBinary(b) == nil
	}
	return to.(encoding.TextUnmarshaler).UnmarshalText(b) == nil
}

// dynamic reads a value of type any.
func (r *directReader) dynamic(p *plan, v unsafe.Pointer) (ok bool) {
	to := (*any)(v)
	switch c := r.b[r.pos]; {
	case msgpcode.IsString(c):
		*to, ok = r.string()
		return ok
	case c == msgpcode.True, c == msgpcode.False:
		*to = c == msgpcode.True
	case msgpcode.IsFixedNum(c):
		*to = int64(int8(c))
	case c != msgpcode.Nil:
		return r.general(p, v)
	}
	r.pos++
	return true
}

// general reads a part with the general decoder.
func (r *directReader) general(p *plan, v unsafe.Pointer) bool {
	// A part that would be misread changes how decodeValue reads the parts around it.
	check := scanner{b: r.b[r.pos:]}
	size, ok := check.value(0, len(check.b), maxPlanDepth, p.shape)
	if !ok || check.misread {
		return false
	}

	if r.parts == nil {
		r.parts = newPartDecoder()
	}
	to := heapPointer(p.typ, v).Elem()
	if !r.parts.decode(&check, size, to, p) {
		return false
	}
	r.pos += size

	if !p.walked && p.shape.needsNormalizing() && (check.hasTimes || r.normalizes()) {
		normalize(to, p.shape)
	}
	return true
}

// normalizes reports whether decodeValue would normalize the times in the value.
func (r *directReader) normalizes() bool {
	if r.root.has.interfaces || r.root.has.walked {
		return true
	}
	if r.parts.whole == nil {
		r.parts.whole = &scanner{b: r.b}
		r.parts.whole.value(0, len(r.b), 0, nil)
	}
	return r.parts.whole.hasTimes
}

// partDecoder is the general decoder for the parts of one value.
type partDecoder struct {
	decoder decoder // reads guard
	guard   guardedReader
	input   bytes.Reader
	whole   *scanner // has scanned the whole value; nil until it is needed
}

func newPartDecoder() *partDecoder {
	d := new(partDecoder)
	d.guard.Reader = &d.input
	d.decoder = decoder{mode: readMsgpack, r: &d.guard, dec: msgpack.GetDecoder()}
	d.decoder.dec.Reset(&d.guard)
	return d
}

// decode reads into v the value of the given size that check has validated. It returns false if
// that fails, or could affect how the following parts are read.
func (d *partDecoder) decode(check *scanner, size int, v reflect.Value, p *plan) bool {
	// One more byte reveals a method that reads several values. The rest is not validated yet.
	b := check.b[:min(size+1, len(check.b))]
	d.decoder.b = b
	d.input.Reset(b)
	d.guard.opaque = check.opaque

	var err error
	if p.walked {
		err = d.decoder.value(v, p.shape)
	} else {
		err = d.decoder.dec.DecodeValue(v)
	}
	return err == nil && d.input.Len() == len(b)-size && isPristine(d.decoder.dec)
}

// decoderState holds the indexes of the fields in which a msgpack.Decoder keeps its options and its
// interned strings. It is read-only.
var decoderState = func() (indexes []int) {
	for f := range reflect.TypeFor[msgpack.Decoder]().Fields() {
		if f.Name != "r" && f.Name != "s" && f.Name != "buf" && f.Name != "rec" {
			indexes = append(indexes, f.Index[0])
		}
	}
	return indexes
}()

// isPristine reports whether dec has no options and no interned strings. It has no method for that.
func isPristine(dec *msgpack.Decoder) bool {
	v := reflect.ValueOf(dec).Elem()
	for _, i := range decoderState {
		if !v.Field(i).IsZero() {
			return false
		}
	}
	return true
}
