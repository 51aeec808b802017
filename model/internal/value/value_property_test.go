package value

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var scalars = []reflect.Type{
	reflect.TypeFor[bool](), reflect.TypeFor[string](), reflect.TypeFor[int](), reflect.TypeFor[int8](), reflect.TypeFor[int16](),
	reflect.TypeFor[int32](), reflect.TypeFor[int64](), reflect.TypeFor[uint](), reflect.TypeFor[uint8](), reflect.TypeFor[uint16](),
	reflect.TypeFor[uint32](), reflect.TypeFor[uint64](), reflect.TypeFor[float32](), reflect.TypeFor[float64](), reflect.TypeFor[time.Time](),
	reflect.TypeFor[time.Duration](),
}

// drawType returns a random type whose values can be stored.
func drawType(t *rapid.T, depth int) reflect.Type {
	kind := rapid.IntRange(0, 9).Draw(t, "kind")
	if depth == 0 {
		kind = 0
	}
	switch kind {
	case 1:
		return reflect.SliceOf(drawType(t, depth-1))
	case 2:
		return reflect.ArrayOf(rapid.IntRange(0, 3).Draw(t, "len"), drawType(t, depth-1))
	case 3, 4:
		return reflect.MapOf(rapid.SampledFrom(scalars).Draw(t, "key"), drawType(t, depth-1))
	case 5:
		return reflect.PointerTo(rapid.SampledFrom(scalars).Draw(t, "to")) // only scalars: a pointer to a nil value reads back as nil
	case 6, 7:
		var fields []reflect.StructField
		for i := range rapid.IntRange(1, 4).Draw(t, "fields") {
			tag := rapid.SampledFrom([]string{"", `msgpack:"name%d"`, `msgpack:",omitempty"`}).Draw(t, "tag")
			if tag != "" && tag[9] == 'n' {
				tag = fmt.Sprintf(tag, i)
			}
			in := drawType(t, depth-1)
			if tag != "" && tag[9] == ',' { // only scalars: an empty slice or map reads back as nil
				in = rapid.SampledFrom(scalars).Draw(t, "omitted")
			}
			fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: in, Tag: reflect.StructTag(tag)})
		}
		return reflect.StructOf(fields)
	case 8:
		return reflect.TypeFor[any]()
	}
	return rapid.SampledFrom(scalars).Draw(t, "scalar")
}

// drawValue sets v to a random value of its type.
func drawValue(t *rapid.T, v reflect.Value) {
	some := func() int { return rapid.IntRange(-1, 4).Draw(t, "n") } // -1 means nil
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(rapid.Bool().Draw(t, "bool"))
	case reflect.String:
		v.SetString(string(rapid.SliceOfN(rapid.Byte(), 0, 40).Draw(t, "string")))
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(rapid.Int64().Draw(t, "int"))
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(rapid.Uint64().Draw(t, "uint"))
	case reflect.Float32:
		v.SetFloat(float64(rapid.Float32().Draw(t, "float")))
	case reflect.Float64:
		v.SetFloat(rapid.Float64().Draw(t, "float"))
	case reflect.Array:
		for i := range v.Len() {
			drawValue(t, v.Index(i))
		}
	case reflect.Slice:
		if n := some(); n >= 0 {
			v.Set(reflect.MakeSlice(v.Type(), n, n))
		}
		for i := range v.Len() {
			drawValue(t, v.Index(i))
		}
	case reflect.Map:
		n := some()
		if n >= 0 {
			v.Set(reflect.MakeMap(v.Type()))
		}
		for range n {
			key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			drawValue(t, key)
			drawValue(t, elem)
			v.SetMapIndex(key, elem)
		}
	case reflect.Pointer:
		if some() >= 0 {
			v.Set(reflect.New(v.Type().Elem()))
			drawValue(t, v.Elem())
		}
	case reflect.Interface:
		if in := rapid.SampledFrom([]any{nil, false, "", int64(0), float64(0), time.Time{}, []any{}, map[string]any{}}).Draw(t, "in"); in != nil {
			value := reflect.New(reflect.TypeOf(in)).Elem()
			if drawValue(t, value); value.Kind() != reflect.Slice && value.Kind() != reflect.Map || !value.IsNil() {
				v.Set(value)
			}
		}
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			v.Set(reflect.ValueOf(time.Unix(rapid.Int64Range(-1<<40, 1<<40).Draw(t, "s"), rapid.Int64Range(0, 1e9-1).Draw(t, "ns")).UTC()))
			return
		}
		for i := range v.NumField() {
			drawValue(t, v.Field(i))
		}
	}
}

// Random values read back unchanged, and equal values have equal encodings.
func TestRandomValuesReadBack(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		typ := drawType(t, 3)
		v := reflect.New(typ).Elem()
		drawValue(t, v)
		s := shapeOf(typ)
		store := func(v reflect.Value) []byte {
			b, err := encode(nil, v.Interface())
			if err == nil {
				err = sortAndVerify(b, v, s)
			}
			if err != nil {
				t.Fatalf("%v of type %v: %v", v, typ, err)
			}
			return b
		}
		b := store(v)
		got := reflect.New(typ)
		if err := decodeValue(b, got.Interface(), s); err != nil || !reflect.DeepEqual(got.Elem().Interface(), v.Interface()) {
			t.Fatalf("%#v of type %v reads back as %#v, %v", v, typ, got.Elem(), err)
		}
		for range 3 {
			if again := store(got.Elem()); !bytes.Equal(again, b) {
				t.Fatalf("%#v of type %v has two encodings, %x and %x", v, typ, b, again)
			}
		}
	})
}
