package value

import (
	"bytes"
	"fmt"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
	"pgregory.net/rapid"
)

// compareMixed fails if a fast decoder of c accepts b, but disagrees with the general decoder or
// shares modifiable memory with b.
func compareMixed(t rapid.TB, c *Type, b []byte) {
	if c.direct != nil {
		if _, err := compareDecoders(c.direct, b); err != nil {
			t.Fatal(err)
		}
	}

	got, want, input := reflect.New(c.typ), reflect.New(c.typ), bytes.Clone(b)
	if !c.mixed.usable() || !c.mixed.decode(input, got.UnsafePointer()) {
		return
	}
	err := decodeValue(b, want.Interface(), c.shape)
	same := reflect.DeepEqual(got.Interface(), want.Interface()) || identical(got, want)
	if err != nil || !same && equalsItself(want, b, c) {
		t.Fatalf("%x as %v:\ngot  %+v\nwant %+v, %v", b, c.typ, got.Elem(), want.Elem(), err)
	}

	scribble(got)
	if !bytes.Equal(input, b) {
		t.Fatalf("%x as %v: modifying the result modifies the input", b, c.typ)
	}
}

// equalsItself reports whether the general decoder's result v is identical to another of its results
// for b. It is not if a map has a NaN as a key.
func equalsItself(v reflect.Value, b []byte, c *Type) bool {
	again := reflect.New(c.typ)
	decodeValue(b, again.Interface(), c.shape)
	return identical(v, again)
}

// A reader has some of the writer's fields, which are of any types. The bytes may be damaged.
func TestMixedMatchesGeneral(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		drawField := func(name string) reflect.StructField {
			if rapid.Bool().Draw(t, "awkward") {
				return reflect.StructField{Name: name, Type: drawShape(t, rapid.IntRange(0, 2).Draw(t, "depth"))}
			}
			return reflect.StructField{Name: name, Type: drawType(t, 2)}
		}
		var written, read []reflect.StructField
		for _, name := range []string{"A", "B", "C"} {
			f := drawField(name)
			written = append(written, f)
			switch rapid.IntRange(0, 9).Draw(t, "change") {
			case 3, 4: // unknown to the reader
			case 5:
				read = append(read, drawField(name))
			default:
				read = append(read, f)
			}
		}

		v := reflect.New(reflect.StructOf(written)).Elem()
		fillShape(t, v, 0)
		b, err := appendValue(nil, v, shapeOf(v.Type()))
		if err != nil {
			return
		}

		typ := reflect.StructOf(read)
		c := &Type{typ: typ, shape: shapeOf(typ)}
		c.UseDirect(sync.OnceValue)
		for _, b := range [][]byte{b, b[1:], b[:len(b)-1], append(bytes.Clone(b), 0)} {
			compareMixed(t, c, b)
		}
		for range 10 {
			damaged := bytes.Clone(b)
			damaged[rapid.IntRange(0, len(b)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "byte")
			compareMixed(t, c, damaged)
		}
	})
}

// everyPart has a field for each way of reading a part.
type everyPart struct {
	Addr   netip.AddrPort
	IP     net.IP
	Any    any
	Label  label
	Nets   []netip.Prefix
	ByName map[string]fieldOf[netip.Addr]
	List   []fieldOf[any]
	Row    positional[time.Time]
	F      feature
	Next   *everyPart
}

type walkedParts struct {
	Raw  msgpack.RawMessage
	Two  *twoValues
	Base struct{ *IDBase }
	everyPart
}

// For any bytes, Decode gives the same value and the same error as the general decoder.
func FuzzMixedDecoder(f *testing.F) {
	addr := netip.MustParseAddrPort("127.0.0.1:80")
	v := everyPart{
		Addr: addr, IP: net.IPv6loopback, Any: map[string]any{"at": someFeature.Changed}, Label: "l",
		Nets: []netip.Prefix{{}}, ByName: map[string]fieldOf[netip.Addr]{"a": {addr.Addr()}, "b": {}},
		List: []fieldOf[any]{{"s"}, {-1}, {true}, {1.5}, {[]byte("b")}, {}}, F: someFeature,
		Next: new(everyPart),
	}
	w := walkedParts{Raw: []byte{1}, Base: struct{ *IDBase }{&IDBase{1}}, everyPart: v}
	for _, v := range []any{v, w, everyPart{}, fieldOf[feature]{}, map[string]any{"Two": twoValues{}}} {
		b, err := encode(nil, v)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}

	parts := directCodec[everyPart]()
	walked := directCodec[walkedParts]()
	narrow := directCodec[fieldOf[feature]]()
	if !parts.Type.mixed.usable() || !walked.Type.mixed.usable() {
		f.Fatal("a type has no mixed decoder")
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		checkDecode(t, parts, b)
		checkDecode(t, walked, b)
		checkDecode(t, narrow, b)
	})
}

// withNames has one field of any type, and many strings.
type withNames[T any] struct {
	F     T
	Names []string
}

// count gives the type an unexported method, which reflect.StructOf must be able to embed.
func (w withNames[T]) count() int { return len(w.Names) }

// checkOnlyFieldPays checks that the strings beside a field f, read as an R, take the fast path.
// The general decoder allocates each of them.
func checkOnlyFieldPays[R, W any](t *testing.T, f W) {
	t.Helper()
	v := withNames[W]{f, slices.Repeat([]string{"name"}, 200)}
	b := stored(t, map[string][]*withNames[W]{"k": {&v}})
	c := directCodec[map[string][]*withNames[R]]()
	checkDecode(t, c, b)

	n := testing.AllocsPerRun(10, func() {
		if _, err := c.Decode(b); err != nil {
			t.Fatal(err)
		}
	})
	if limit := v.count() / 4; int(n) > limit {
		t.Errorf("%T as %v: %v allocations, want at most %d", f, reflect.TypeFor[R](), n, limit)
	}
}

func TestOnlyUnusualFieldPays(t *testing.T) {
	addr := netip.MustParseAddr("127.0.0.1")
	checkOnlyFieldPays[struct{ Percent int }](t, someFeature)
	checkOnlyFieldPays[struct{ Owner label }](t, someFeature)
	checkOnlyFieldPays[netip.Addr](t, addr)
	checkOnlyFieldPays[netip.Addr](t, netip.Addr{})
	checkOnlyFieldPays[[]netip.Addr](t, []netip.Addr{addr})
	checkOnlyFieldPays[map[netip.Addr]any](t, map[netip.Addr]int{addr: 1})
	checkOnlyFieldPays[net.IP](t, net.IPv6loopback)
	checkOnlyFieldPays[big.Int](t, *big.NewInt(5))
	checkOnlyFieldPays[*url.URL](t, &url.URL{Path: "/a"})
	checkOnlyFieldPays[any](t, "text")
	checkOnlyFieldPays[any](t, someFeature)
	checkOnlyFieldPays[error](t, "failed")
	checkOnlyFieldPays[msgpack.RawMessage](t, someFeature)
	checkOnlyFieldPays[struct{ *IDBase }](t, IDBase{1})
	checkOnlyFieldPays[positional[int]](t, positional[int]{})
	checkOnlyFieldPays[everyPart](t, everyPart{Next: new(everyPart)})
}

// registerOverride registers a decoder for T that reads an S and converts it.
func registerOverride[T, S any](convert func(S) T) {
	msgpack.Register(*new(T), nil, func(d *msgpack.Decoder, v reflect.Value) error {
		var s S
		err := d.Decode(&s)
		v.Set(reflect.ValueOf(convert(s)))
		return err
	})
}

// checkBesideOthers checks that f reads as want beside an unknown field, and beside an interface.
func checkBesideOthers[T any](t *testing.T, f any, want T) {
	t.Helper()
	type wide struct {
		F T
		G any
	}
	b := stored(t, map[string]any{"F": f, "G": 1})
	if got, err := directCodec[fieldOf[T]]().Decode(b); err != nil || !reflect.DeepEqual(got.F, want) {
		t.Errorf("beside an unknown field, %v reads as %v, %v; want %v", f, got.F, err, want)
	}
	if got, err := directCodec[wide]().Decode(b); err != nil || !reflect.DeepEqual(got.F, want) {
		t.Errorf("beside an interface, %v reads as %v, %v; want %v", f, got.F, err, want)
	}
}

// A registered decoder is used even if it changes only some values.
func TestMixedKeepsRegisteredDecoders(t *testing.T) {
	type (
		color    string
		renamed  struct{ New int }
		unmapped struct{ netip.Addr }
		listed   struct{ netip.Addr }
	)
	registerOverride(func(s string) color { return color(strings.ReplaceAll(s, "ruby", "red")) })
	registerOverride(func(s struct{ Old, New int }) renamed { return renamed{s.Old + s.New} })
	registerOverride(func(a netip.Addr) unmapped { return unmapped{a.Unmap()} })
	registerOverride(func(all []netip.Addr) []listed { return make([]listed, len(all)) })

	addr := netip.MustParseAddr("::ffff:127.0.0.1")
	checkBesideOthers(t, "ruby", color("red"))
	checkBesideOthers(t, map[string]int{"Old": 7}, renamed{7})
	checkBesideOthers(t, addr, unmapped{addr.Unmap()})
	checkBesideOthers(t, []netip.Addr{addr}, []listed{{}})
}

// A decoder can also be registered for a type that has no name.
func TestMixedKeepsDecodersOfUnnamedTypes(t *testing.T) {
	type limit struct{ Max int }
	registerOverride(func(s struct{ Old, Max int }) *limit { return &limit{s.Old + s.Max} })
	registerOverride(func(all [1]limit) []limit { return all[:] })

	checkBesideOthers(t, map[string]int{"Old": 7}, &limit{7})
	checkBesideOthers(t, nil, &limit{})
	checkBesideOthers(t, nil, []limit{{}})

	// This decoder handles nil and allocates as the built-in one does.
	type quota struct{ Max int }
	msgpack.Register(new(quota), nil, func(d *msgpack.Decoder, v reflect.Value) error {
		if c, _ := d.PeekCode(); c == msgpcode.Nil {
			return d.DecodeNil()
		}
		q := new(quota)
		v.Set(reflect.ValueOf(q))
		err := d.Decode(q)
		q.Max = min(q.Max, 1000)
		return err
	})
	checkBesideOthers(t, map[string]int{"Max": 5000}, &quota{1000})
}

// checkBasicOverride registers, until it returns, a decoder for T that changes only one value.
func checkBasicOverride[T any](t *testing.T, from, to T) {
	t.Helper()
	builtin := decoderOf(reflect.TypeFor[T]())
	defer msgpack.Register(from, nil, builtin)
	msgpack.Register(from, nil, func(d *msgpack.Decoder, v reflect.Value) error {
		err := builtin(d, v)
		if reflect.DeepEqual(v.Interface(), from) {
			v.Set(reflect.ValueOf(to))
		}
		return err
	})

	type holder struct{ V T } // the msgpack package remembers the decoders of its fields
	checkBesideOthers(t, holder{from}, holder{to})
}

// It is not parallel, because registrations are global.
func TestMixedKeepsDecodersOfBasicTypes(t *testing.T) {
	checkBasicOverride(t, " padded ", "padded")
	checkBasicOverride(t, -1000, 0)
	checkBasicOverride(t, 1e9, 1)
	checkBasicOverride(t, time.Hour, time.Minute)
	checkBasicOverride(t, []byte("old"), []byte("new"))
	checkBasicOverride(t, [2]int{9, 1}, [2]int{1, 9})
	checkBasicOverride(t, []string{"b", "a"}, []string{"a", "b"})
}

func TestBuiltinDecodersDoNotSeemRegistered(t *testing.T) {
	t.Parallel()
	for _, v := range []any{
		time.Time{}, new(time.Time), new(int), new(string), new(IDBase), []string{}, []int{},
		[]*IDBase{}, map[string]string{}, map[string]int{}, map[int][]IDBase{},
		false, int8(0), uint16(0), float32(0), 0.0, "", time.Second, []byte{}, [4]byte{}, [2]int{},
	} {
		typ := reflect.TypeOf(v)
		if seemsRegistered(newPlan(typ, shapeOf(typ), nil)) {
			t.Errorf("%v seems to have a registered decoder", typ)
		}
	}
}

// strictFromHere sets an option of the decoder, which then applies to the rest of the value.
type strictFromHere struct{}

func (*strictFromHere) DecodeMsgpack(d *msgpack.Decoder) error {
	d.DisallowUnknownFields(true)
	return d.Skip()
}

func TestMixedKeepsDecoderOptions(t *testing.T) {
	t.Parallel()
	type reader struct {
		A strictFromHere
		B struct{ Name string }
	}
	checkDecode(t, directCodec[reader](), stored(t, map[string]any{"A": 1, "B": someFeature}))
}

// keeper keeps the argument and the receiver of its unmarshal method.
type keeper struct {
	b    []byte
	self *keeper
}

func (k keeper) MarshalBinary() ([]byte, error) { return k.b, nil }

func (k *keeper) UnmarshalBinary(b []byte) error {
	*k = keeper{b, k}
	return nil
}

func TestUnmarshalerOwnsItsMemory(t *testing.T) {
	t.Parallel()
	b := stored(t, map[string]fieldOf[[]byte]{"a": {[]byte("a")}, "b": {[]byte("b")}})
	c := directCodec[map[string]fieldOf[keeper]]()
	for range 2 {
		got, err := c.Decode(b)
		if err != nil {
			t.Fatal(err)
		}
		for key, v := range got {
			if string(v.F.self.b) != key {
				t.Errorf("the receiver for %q holds %q", key, v.F.self.b)
			}
			clear(v.F.b)
		}
	}
}

// The strings of a large value do not keep its encoding in memory.
func TestLargeValueIsNotAliased(t *testing.T) {
	t.Parallel()
	var want []string
	for i := range 600 {
		want = append(want, fmt.Sprintf("%*d", i%300/(1+i%7), i))
	}

	b := stored(t, want)
	got, err := directCodec[[]string]().Decode(b)
	clear(b)
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("Decode = %q, %v; want %q", got, err, want)
	}
}
