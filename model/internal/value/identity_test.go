package value

import (
	"bytes"
	"reflect"
	"testing"

	"pgregory.net/rapid"
)

// Bytes that identityReader accepts are the bytes that their decoded value is stored as.
func TestIdentitiesEncodeAsThemselves(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var v reflect.Value
		if rapid.Bool().Draw(t, "awkward") {
			v = reflect.New(drawShape(t, rapid.IntRange(0, 2).Draw(t, "depth"))).Elem()
			fillShape(t, v, 0)
		} else {
			v = reflect.New(drawType(t, rapid.IntRange(0, 2).Draw(t, "depth"))).Elem()
			drawValue(t, v)
		}
		s := shapeOf(v.Type())
		b, err := appendValue(nil, v, s)
		if err != nil || s.has.walked {
			return
		}
		inputs := append(IntegerForms(b), b)
		for range 20 {
			damaged := bytes.Clone(b)
			damaged[rapid.IntRange(0, len(b)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "byte")
			inputs = append(inputs, damaged)
		}
		for _, b := range inputs {
			r, back := identityReader{b}, reflect.New(v.Type())
			if !r.value(v.Type(), s, 0) || len(r.b) > 0 || decodeValue(b, back.Interface(), s) != nil {
				continue
			}
			if again, err := appendValue(nil, back.Elem(), s); err != nil || !bytes.Equal(again, b) {
				t.Fatalf("%x is accepted as %v, but its value is stored as %x, %v", b, v.Type(), again, err)
			}
		}
	})
}

func TestCommonElementsAreIdentities(t *testing.T) {
	c := directCodec[feature]()
	b, _ := c.Append(nil, someFeature)
	if n := testing.AllocsPerRun(100, func() { c.Type.IsIdentity(b) }); n > 0 || !c.Type.IsIdentity(b) {
		t.Errorf("IsIdentity(%x) = %t with %v allocations, want true with 0", b, c.Type.IsIdentity(b), n)
	}
}
