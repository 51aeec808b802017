package value

import (
	"bytes"
	"encoding/binary"
	"math"
	"reflect"
	"strings"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// verifier uses a verifying plan to check the msgpack package's encoding of an irregular value (the
// first form in the package comment). It reads back only the delegated parts. It compares the
// others with their bytes in place, which is enough to show that no registered encoder has changed
// them.
//
// Its methods report whether the next part of the input is certain to read back as v. Anything else
// is left to comparer.readsBack, so a verifier never rejects a value.
type verifier struct {
	input   fastReader
	compare comparer
}

// sortAndVerify is like the function of that name, but tries the verifying plan p first.
func (p *plan) sortAndVerify(b []byte, v reflect.Value, s *shape) error {
	sortMaps(b, s)
	if p.verifies(b, v) {
		return nil
	}
	return new(comparer).readsBack(b, v, s)
}

// verifies reports whether b, whose maps are sorted, is certain to read back as v.
func (p *plan) verifies(b []byte, v reflect.Value) bool {
	defer recoverAsError(new(error))

	// No string outlives the call, so all may alias b. A reader converts times if it finds a
	// timestamp anywhere, which can merge the keys of a map, so assume that b has one.
	c := verifier{input: fastReader{b: b, window: unsafeString(b), root: p.shape, hasTimes: true}}
	ok := c.value(p, v, false)
	if c.input.parts != nil {
		msgpack.PutDecoder(c.input.parts.decoder.dec)
	}
	return ok && c.input.pos == len(b)
}

// value checks any part. If omitEmpty is set, v is a field tagged omitempty.
func (c *verifier) value(p *plan, v reflect.Value, omitEmpty bool) bool {
	r := &c.input
	switch {
	case r.pos == len(r.b):
		return false
	case p.delegated || r.configured:
		return c.readBack(p, v, omitEmpty)
	case (p.op >= opBytes || p.op == opAny) && v.IsNil():
		code := r.next(1)[0]
		return code == msgpcode.Nil
	}

	switch p.op {
	case opAny:
		return c.generic(v) || c.readBack(p, v, omitEmpty)
	case opString:
		s, ok := r.string()
		return ok && s == v.String()
	case opBytes, opByteArray:
		b, ok := r.bytes()
		return ok && bytes.Equal(b, addressable(v).Bytes())
	case opTime:
		t, ok := r.time()
		return ok && t.Equal(*pointerTo[time.Time](addressable(v)))
	case opStruct:
		return c.fields(p, v)
	case opArray, opStrings, opSlice:
		return c.elements(p, v)
	case opStringMap, opMap:
		if p.key.op != opString {
			return c.readBack(p, v, omitEmpty)
		}
		return c.entries(p, v)
	case opPointer:
		return r.b[r.pos] != msgpcode.Nil && c.value(p.elem, v.Elem(), false)
	}
	return c.scalar(p, v)
}

// scalar checks a boolean or a number.
func (c *verifier) scalar(p *plan, v reflect.Value) bool {
	code := c.input.b[c.input.pos]
	b := c.input.next(int(fixedSizes[code]))
	if len(b) == 0 {
		return false
	}

	switch p.op {
	case opInt:
		bits, ok := integerBits(b)
		return ok && int64(bits) == v.Int() && isNegative(code, bits) == (v.Int() < 0)
	case opUint:
		bits, ok := integerBits(b)
		return ok && bits == v.Uint() && !isNegative(code, bits)
	case opFloat32:
		return code == msgpcode.Float && binary.BigEndian.Uint32(b[1:]) == math.Float32bits(float32(v.Float()))
	case opFloat64:
		return code == msgpcode.Double && binary.BigEndian.Uint64(b[1:]) == math.Float64bits(v.Float())
	}
	if v.Bool() {
		return code == msgpcode.True
	}
	return code == msgpcode.False
}

// readBack decodes a part with the general decoder, and compares the result with v.
func (c *verifier) readBack(p *plan, v reflect.Value, omitEmpty bool) bool {
	back := reflect.New(p.typ).Elem()
	decoded := c.input.delegate(p, back)
	return decoded && c.compare.same(v, back, p.shape, omitEmpty) == nil
}

// fields checks a struct.
func (c *verifier) fields(p *plan, v reflect.Value) bool {
	r := &c.input
	left, ok := r.length(true)
	for i := 0; ok && i < len(p.fields); i++ {
		f := &p.fields[i]
		isStored := left > 0 && strings.HasPrefix(r.window[r.pos:], f.name)
		if !isStored {
			ok = f.omitEmpty && c.compare.isEmpty(f.of(v), f.plan.shape)
			continue
		}

		r.pos += len(f.name)
		left--
		ok = c.value(f.plan, f.of(v), f.omitEmpty)
	}
	return ok && left == 0
}

// elements checks an array or a slice.
func (c *verifier) elements(p *plan, v reflect.Value) bool {
	n, ok := c.input.length(false)
	ok = ok && n == v.Len()
	for i := 0; ok && i < n; i++ {
		ok = c.value(p.elem, v.Index(i), false)
	}
	return ok
}

// entries checks a map with string keys. The stored keys must ascend, which makes them distinct.
func (c *verifier) entries(p *plan, v reflect.Value) bool {
	n, ok := c.input.length(true)
	if !ok || n != v.Len() {
		return false
	}

	key := reflect.ValueOf(new(string)).Elem()
	for i := range n {
		previous := key.String()
		key.SetZero()
		decoded := c.input.value(p.key, key)
		ascends := i == 0 || key.String() > previous
		if !decoded || !ascends {
			return false
		}

		elem := v.MapIndex(key)
		if !elem.IsValid() || !c.value(p.elem, elem, false) {
			return false
		}
	}
	return true
}

// generic checks a value of type any that is not nil. If its contents satisfy isGeneric, a comparer
// would require only that they decode. If generic returns false, it has consumed no input.
func (c *verifier) generic(v reflect.Value) bool {
	r := &c.input
	start := r.pos
	if r.b[start] == msgpcode.Nil || !isGeneric(v.Interface()) {
		return false
	}

	ok := c.skipGeneric(maxPlanDepth)
	if !ok {
		r.pos = start
	}
	return ok
}

// skipGeneric skips a value, and reports whether it has only strings as keys, and no extensions.
// Such a value always decodes into an any.
func (c *verifier) skipGeneric(depth int) bool {
	r := &c.input
	h, ok := parseHeader(r.b[r.pos:])
	if !ok || h.isExtension || depth > maxDepth {
		return false
	}
	if skipped := r.next(h.size + h.data); skipped == nil {
		return false
	}

	for i := 0; ok && i < h.values; i++ {
		if h.isMap && i%2 == 0 {
			_, ok = r.string()
		} else {
			ok = c.skipGeneric(depth + 1)
		}
	}
	return ok
}
