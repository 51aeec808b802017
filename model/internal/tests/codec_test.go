package tests

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

type order struct {
	ID    int64
	Lines map[string]int
	Paid  *bool
	At    time.Time
}

func TestDefaultCodec(t *testing.T) {
	t.Parallel()
	yes := true
	roundTrip(t, []byte{0, 1, 255})
	roundTrip(t, []byte{})
	roundTrip(t, "héllo")
	roundTrip(t, "")
	roundTrip(t, int8(-3))
	roundTrip(t, 1.5)
	roundTrip(t, true)
	roundTrip(t, []string{"a", ""})
	roundTrip(t, struct{}{})
	roundTrip(t, order{ID: 7, Lines: map[string]int{"a": 1}, Paid: &yes})
	roundTrip(t, &order{ID: 7})
	roundTrip(t, time.Minute)
	for nano := range 64 { // varies the first byte of the extension's payload
		roundTrip(t, time.Unix(1_700_000_000, int64(nano)<<24).UTC())
		roundTrip(t, map[string]time.Time{"t": time.Unix(1_700_000_000, int64(nano)<<24).UTC()})
	}
}

// Where a map is expected, an extension with an invalid payload is rejected, because the payload
// could claim any size.
func TestExtensionIsNotReadAsMap(t *testing.T) {
	t.Parallel()
	const (
		huge = "\xd7\x30\x8ed\x00\xdd\xdd\xdd\xdd\xdd" // a map that holds an array of 3.7 billion elements
		deep = "\xc7\x0d\x05\x81\xa1a" + huge
	)
	checkUndecodable[map[string]any](t, huge)
	checkUndecodable[map[string]map[string]any](t, "\x81\xa1a"+huge)
	checkUndecodable[[]map[any]any](t, "\x91"+huge)
	checkUndecodable[order](t, "\x81\xa5Lines"+huge)
	checkUndecodable[map[string]map[string]any](t, deep)
}

func checkUndecodable[V any](t *testing.T, stored string) {
	t.Helper()
	var m model.Map[V]
	testhost.Attach(&m).Receive(update("b", 1, 1, "k", stored))
	if v, ok := m.Get("k"); ok {
		t.Errorf("%x decodes as %v, want an error", stored, v)
	}
}

func roundTrip[V any](t *testing.T, v V) {
	t.Helper()
	var m model.Map[V]
	testhost.Attach(&m)
	if err := m.Set(t.Context(), "k", v); err != nil {
		t.Errorf("Set(%#v): %v", v, err)
		return
	}
	got, ok := m.Get("k")
	if !ok || !reflect.DeepEqual(got, v) {
		t.Errorf("Get = %#v, %v, want %#v", got, ok, v)
	}
}

func TestBytesAndStringsAreStoredRaw(t *testing.T) {
	t.Parallel()
	var s model.Map[string]
	var b model.Map[[]byte]
	hs, hb := testhost.Attach(&s), testhost.Attach(&b)
	value := []byte("plain")
	_ = s.Set(t.Context(), "k", string(value))
	_ = b.Set(t.Context(), "k", value)
	for _, h := range []*testhost.Host{hs, hb} {
		if got := string(h.Log[0].Value); got != "plain" {
			t.Errorf("stored %q, want %q", got, "plain")
		}
	}
	value[0] = 'X'
	got, _ := b.Get("k")
	if string(got) != "plain" {
		t.Errorf("Set kept the caller's slice: %q", got)
	}
	got[0] = 'X'
	if again, _ := b.Get("k"); string(again) != "plain" {
		t.Errorf("modifying the result of Get changed the value to %q", again)
	}
}

func TestEqualMapsEncodeEqually(t *testing.T) {
	t.Parallel()
	var m model.Map[map[string]string]
	h := testhost.Attach(&m)
	v := map[string]string{}
	for _, k := range []string{"a", "b", "c", "d", "e", "f", "g", "h", "i"} {
		v[k] = k
	}
	for range 20 {
		_ = m.Set(t.Context(), "k", maps.Clone(v))
	}
	for _, u := range h.Log {
		if string(u.Value) != string(h.Log[0].Value) {
			t.Fatalf("stored %x and %x", u.Value, h.Log[0].Value)
		}
	}
}

// A key whose value cannot be decoded reads as absent, without a panic or any effect on other keys.
func TestUndecodableValues(t *testing.T) {
	t.Parallel()
	var m model.Map[int]
	h := testhost.Attach(&m)
	_ = m.Set(t.Context(), "good", 1)
	for i, bad := range []string{"\xc1", "\xa3abc", "text", "\x01\x02", "\xdd\xff\xff\xff\xff"} {
		h.Receive(update("b", 1, 1<<60, string(rune('A'+i)), bad))
	}
	if v, ok := m.Get("A"); ok || v != 0 {
		t.Errorf("Get = %v, %v, want 0, false", v, ok)
	}
	if got := maps.Collect(m.All()); !maps.Equal(got, map[string]int{"good": 1}) {
		t.Errorf("All = %v, want the good one", got)
	}
	if m.Len() != 6 {
		t.Errorf("Len = %d, want 6", m.Len())
	}

	var keys model.Map[map[any]any]
	testhost.Attach(&keys).Receive(update("b", 1, 1, "k", "\x81\x90\x01")) // an array as a key
	if v, ok := keys.Get("k"); ok {
		t.Errorf("Get = %v, want none", v)
	}
}

type jsonCodec struct{}

func (jsonCodec) Append(b []byte, v order) ([]byte, error) {
	if v.ID < 0 {
		return nil, errNegative
	}
	j, err := json.Marshal(v)
	return append(b, j...), err
}

func (jsonCodec) Decode(b []byte) (v order, err error) { return v, json.Unmarshal(b, &v) }

var errNegative = errors.New("negative")

func TestCustomCodec(t *testing.T) {
	t.Parallel()
	m := model.Map[order]{Codec: jsonCodec{}}
	h := testhost.Attach(&m)
	if err := m.Set(t.Context(), "k", order{ID: -1}); !errors.Is(err, errNegative) {
		t.Errorf("Set: %v, want the codec's error", err)
	}
	_ = m.Set(t.Context(), "k", order{ID: 3})
	if v, ok := m.Get("k"); !ok || v.ID != 3 || h.Log[0].Value[0] != '{' {
		t.Errorf("Get = %v, %v, stored as %q; want ID 3, stored as JSON", v, ok, h.Log[0].Value)
	}
}

// Every msgpack format passes validation, unless it is truncated or has trailing bytes.
func TestAllMsgpackFormats(t *testing.T) {
	t.Parallel()
	values := []any{
		nil, true, false, int8(-1), int16(-300), int32(-70000), int64(-1 << 40),
		uint8(200), uint16(300), uint32(70000), uint64(1 << 40), float32(1), 2.5,
		strings.Repeat("s", 20), strings.Repeat("s", 40), strings.Repeat("s", 300), strings.Repeat("s", 70000),
		make([]byte, 3), make([]byte, 300), make([]byte, 70000),
		[]any{1, "two"}, make([]any, 300), msgpack.RawMessage("\xdd\x00\x00\x00\x02\x01\x02"), // array 32
		map[string]any{"a": []any{1}}, bigMap(300), msgpack.RawMessage("\xdf\x00\x00\x00\x01\xa1a\x01"), // map 32
		time.Unix(1, 0), time.Unix(1, 5), time.Unix(1<<40, 5),
	}
	for i, v := range values {
		b, err := msgpack.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		var m model.Map[any]
		h := testhost.Attach(&m)
		for j, stored := range [][]byte{b, b[:len(b)-1], append(slices.Clone(b), 0)} {
			u := update("b", clock.Version(j+1), clock.Timestamp(j+1), "k", string(stored))
			u.Kind = 0
			h.Receive(u)
			if _, ok := m.Get("k"); ok != (j == 0) {
				t.Errorf("value %d, variant %d: decodes: %v, want %v", i, j, ok, j == 0)
			}
		}
	}
	for _, ext := range []string{"\xd4\x05a", "\xd5\x05ab", "\xd6\x05abcd", "\xd7\x05abcdefgh", "\xd8\x050123456789abcdef", "\xc7\x01\x05a"} {
		var m model.Map[msgpack.RawMessage]
		testhost.Attach(&m).Receive(update("b", 1, 1, "k", ext))
		if v, ok := m.Get("k"); !ok || string(v) != ext {
			t.Errorf("extension %x: Get = %x, %v; want the same bytes", ext, v, ok)
		}
	}
	var m model.Map[any]
	testhost.Attach(&m).Receive(update("b", 1, 1, "k", strings.Repeat("\x91", 1<<20)))
	if _, ok := m.Get("k"); ok {
		t.Error("a million nested arrays decoded")
	}
}

func bigMap(n int) map[string]any {
	m := make(map[string]any, n)
	for i := range n {
		m[strconv.Itoa(i)] = i
	}
	return m
}

func FuzzDefaultCodec(f *testing.F) {
	f.Add([]byte("\x81\xa2ID\x07"))
	f.Add([]byte("\xdf\xff\xff\xff\xff"))
	f.Add([]byte("\xd70\x8ed\x00\xdd\xdd\xdd\xdd\xdd")) // an extension where a map is expected
	f.Add([]byte("\x91\x81\xa1a\xd70\x8ed\x00\xdd\xdd\xdd\xdd\xdd"))
	f.Fuzz(func(t *testing.T, value []byte) {
		var a model.Map[order]
		var b model.Map[any]
		var c model.Map[map[any]any]
		var d model.Map[[]map[string]map[string]any]
		u := update("b", 1, 1, "k", string(value))
		u.Kind = 0
		testhost.Attach(&a).Receive(u)
		testhost.Attach(&b).Receive(u)
		testhost.Attach(&c).Receive(u)
		testhost.Attach(&d).Receive(u)
		a.Get("k")
		b.Get("k")
		c.Get("k")
		d.Get("k")
	})
}

// The fast path for integers agrees with the msgpack package for every integer type and encoding,
// except that it rejects overflow.
func TestIntegersReadAsMsgpackDoes(t *testing.T) {
	t.Parallel()
	checkIntegerDecoding[int](t)
	checkIntegerDecoding[int32](t)
	checkIntegerDecoding[int64](t)
	checkIntegerDecoding[uint](t)
	checkIntegerDecoding[uint32](t)
	checkIntegerDecoding[uint64](t)
}

func checkIntegerDecoding[V comparable](t *testing.T) {
	var m model.Map[V]
	h := testhost.Attach(&m)
	n := clock.Version(0)
	check := func(t interface{ Errorf(string, ...any) }, b []byte) {
		n++
		h.Receive(update("b", n, 1<<60+clock.Timestamp(n), "k", string(b)))
		var want V
		err := msgpack.Unmarshal(b, &want)
		var exact any // decodes without truncation
		if err == nil && msgpack.Unmarshal(b, &exact) == nil && exact != nil && fmt.Sprint(exact) != fmt.Sprint(want) {
			err = fmt.Errorf("%v does not fit", exact)
		}
		if got, ok := m.Get("k"); ok != (err == nil) || ok && got != want {
			t.Errorf("%x as %T reads as %v, %v, msgpack says %v, %v", b, want, got, ok, want, err)
		}
	}
	for _, v := range []any{
		0, -1, 127, 128, -32, -33, -128, -129, 1 << 15, 1 << 16, math.MaxInt32, math.MinInt32, int64(math.MaxUint32), int64(math.MaxInt64), int64(math.MinInt64),
		uint64(math.MaxUint64), int8(-1), int16(-1), int32(-1), int64(-1), uint8(255), uint16(255), uint32(255), uint64(255), "text", nil, 1.5, true,
	} {
		b, err := msgpack.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		check(t, b)
	}
	rapid.Check(t, func(t *rapid.T) {
		code := rapid.OneOf(rapid.ByteRange(0xcc, 0xd3), rapid.Byte().Filter(func(c byte) bool { return c < 0x80 || c >= 0xe0 })).Draw(t, "code")
		size := map[bool]int{true: 1 << ((code - 0xcc) & 3)}[code >= 0xcc && code <= 0xd3]
		check(t, append([]byte{code}, rapid.SliceOfN(rapid.Byte(), size, size).Draw(t, "bytes")...))
	})
}

// checkIntegerSets checks that replicas of a set with element types A and B agree on its elements.
func checkIntegerSets[A, B int | int8 | int16 | int64 | uint16 | uint64](t *testing.T, elems ...int) {
	t.Helper()
	var old model.Set[A]
	var now model.Set[B]
	a, b := testhost.Attach(&old), testhost.Attach(&now)
	b.Replica.Node = "b"
	ctx := t.Context()
	for _, e := range elems {
		_ = old.Add(ctx, "s", A(e))
		_ = now.Add(ctx, "s", B(e)) // concurrently
	}
	exchange(a, b)
	for _, e := range elems {
		if !old.Contains("s", A(e)) || !now.Contains("s", B(e)) {
			t.Errorf("%T and %T: %d is missing", A(0), B(0), e)
		}
	}
	if got := slices.Collect(now.All("s")); len(got) != len(elems) {
		t.Errorf("%T and %T: %v, want %v", A(0), B(0), got, elems)
	}
	if err := now.Remove(ctx, "s", B(elems[0])); err != nil || now.Contains("s", B(elems[0])) || now.Len("s") > 2*len(elems)-1 {
		t.Errorf("%T and %T: %d is still present after Remove", A(0), B(0), elems[0])
	}
	exchange(a, b)
	if old.Contains("s", A(elems[0])) || slices.Contains(slices.Collect(old.All("s")), A(elems[0])) {
		t.Errorf("%T and %T: %d is still present on the other replica", A(0), B(0), elems[0])
	}
	before := now.Len("s")
	if err := now.Add(ctx, "s", B(elems[1])); err != nil || now.Len("s") != before {
		t.Errorf("%T and %T: adding %d again changed Len", A(0), B(0), elems[1])
	}
}

// An integer is the same set element in programs that use different integer types.
func TestSetAcrossIntegerTypes(t *testing.T) {
	t.Parallel()
	checkIntegerSets[int, int64](t, 80, 443, -1, math.MaxInt)
	checkIntegerSets[int64, int](t, 80, 443, -1, math.MinInt)
	checkIntegerSets[uint16, int64](t, 80, 443, 65535)
	checkIntegerSets[int16, uint64](t, 80, 443, 32767)
	checkIntegerSets[int8, int](t, 80, -33, -32, 127, -128)
}

func TestRegisterAcrossIntegerTypes(t *testing.T) {
	t.Parallel()
	var old model.Register[struct{ N int }]
	var now model.Register[struct{ N int64 }]
	a, b := testhost.Attach(&old), testhost.Attach(&now)
	b.Replica.Node = "b"
	_ = old.Set(t.Context(), "r", struct{ N int }{7})
	_ = now.Set(t.Context(), "r", struct{ N int64 }{7})
	exchange(a, b)
	if got := now.Values("r"); len(got) != 1 || got[0].Value.N != 7 {
		t.Errorf("%v, want one value", got)
	}
}

type releasedInner struct {
	N  int
	IP []byte
}

type released struct {
	B     bool
	I     int
	I8    int8
	I64   int64
	U     uint
	U64   uint64
	F32   float32
	F     float64
	S     string
	Bytes []byte
	At    time.Time
	TTL   time.Duration
	Ptr   *int
	Nil   *int
	List  []releasedInner
	Pair  [2]string
	ByID  map[int]string
	ByKey map[string]releasedInner
	Any   any
	Anys  map[string]any
	Named string `msgpack:"n"`
}

func releasedValue() released {
	seven := 7
	return released{
		true, -300, -5, -1 << 40, 70_000, 1 << 63, 1.5, 2.25, "text", []byte{0, 255},
		time.Date(2026, 12, 18, 1, 2, 3, 4, time.UTC), time.Minute, &seven, nil,
		[]releasedInner{{1, nil}, {2, []byte("x")}}, [2]string{"a", "b"},
		map[int]string{1: "one", -1000: "less"}, map[string]releasedInner{"b": {3, nil}, "a": {4, nil}},
		int64(200), map[string]any{"n": int64(-1), "l": []any{"x", 1.5, true, nil}}, "tagged",
	}
}

// checkDecodes checks that the hex-encoded bytes, stored by a release, decode as want.
func checkDecodes[V any](t *testing.T, stored string, want V) {
	t.Helper()
	b, err := hex.DecodeString(stored)
	if err != nil {
		t.Fatal(err)
	}
	var m model.Map[V]
	testhost.Attach(&m).Receive(update("b", 1, 1, "k", string(b)))
	if got, _, err := m.Lookup("k"); err != nil || !reflect.DeepEqual(got.Value, want) {
		t.Errorf("%s is read as %+v, %v, want %+v", stored, got.Value, err, want)
	}
}

// Values stored by release a77ffdc stay readable. Their maps are unsorted, and their integers have
// the full width of their types.
func TestReleasedValuesDecode(t *testing.T) {
	t.Parallel()
	checkDecodes(t, "de0015a142c3a149d1fed4a24938d0fba3493634d3ffffff0000000000a155ce00011170a3553634cf8000000000000000a3463332ca3fc00000"+
		"a146cb4002000000000000a153a474657874a54279746573c40200ffa24174d7ff000000106b24860ba354544cd30000000df8475800a350747207a34e696cc0"+
		"a44c6973749282a14e01a24950c082a14e02a24950c40178a45061697292a161a162a44279494482d1fc18a46c65737301a36f6e65"+
		"a542794b657982a16282a14e03a24950c0a16182a14e04a24950c0a3416e79d300000000000000c8a4416e797382a16c94a178cb3ff8000000000000c3c0"+
		"a16ed3ffffffffffffffffa16ea6746167676564", releasedValue())
	checkDecodes(t, "8403a16301a16102a162ce00011170a164", map[int]string{3: "c", 1: "a", 2: "b", 70000: "d"})
	checkDecodes(t, "93d30000000000000001d300000000000000c8d3fffffffffffeee90", []int64{1, 200, -70000})
	checkDecodes(t, "05", 5)
	checkDecodes(t, "d30000000000000005", int64(5))
	checkDecodes(t, "d7ff000000106b2477fb", time.Date(2026, 12, 18, 0, 2, 3, 4, time.UTC))
	checkDecodes[any](t, "81a16101", map[string]any{"a": int64(1)})

	var s model.Set[int64]
	testhost.Attach(&s).Receive(update("b", 1, 1, "\x01s\xd3\x00\x00\x00\x00\x00\x00\x00\x50", "-")) // the value is ignored
	if !s.Contains("s", 80) || !slices.Equal(slices.Collect(s.All("s")), []int64{80}) {
		t.Errorf("set = %v, want [80]", slices.Collect(s.All("s")))
	}
}
