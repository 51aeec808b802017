package value_test

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"pgregory.net/rapid"
)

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
		for j, stored := range [][]byte{b, b[:len(b)-1], append(slices.Clone(b), 0)} {
			if _, err := codecOf[any](t).Decode(stored); (err == nil) != (j == 0) {
				t.Errorf("value %d, variant %d: got error %v, want success: %t", i, j, err, j == 0)
			}
		}
	}
	for _, ext := range []string{"\xd4\x05a", "\xd5\x05ab", "\xd6\x05abcd", "\xd7\x05abcdefgh", "\xd8\x050123456789abcdef", "\xc7\x01\x05a"} {
		checkStoredAs(t, ext, msgpack.RawMessage(ext))
	}
	checkUndecodable[any](t, strings.Repeat("\x91", 1<<20))
}

func bigMap(n int) map[string]any {
	m := make(map[string]any, n)
	for i := range n {
		m[strconv.Itoa(i)] = i
	}
	return m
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

func TestArrayIsNotReadAsKey(t *testing.T) {
	t.Parallel()
	checkUndecodable[map[any]any](t, "\x81\x90\x01")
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
	c := codecOf[V](t)
	check := func(t interface{ Errorf(string, ...any) }, b []byte) {
		var want V
		err := msgpack.Unmarshal(b, &want)
		var exact any // decodes without truncation
		if err == nil && msgpack.Unmarshal(b, &exact) == nil && exact != nil && fmt.Sprint(exact) != fmt.Sprint(want) {
			err = fmt.Errorf("%v does not fit", exact)
		}
		if got, gotErr := c.Decode(b); (gotErr == nil) != (err == nil) || err == nil && got != want {
			t.Errorf("%x as %T reads as %v, %v, msgpack says %v, %v", b, want, got, gotErr, want, err)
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

func FuzzDefaultCodec(f *testing.F) {
	f.Add([]byte("\x81\xa2ID\x07"))
	f.Add([]byte("\xdf\xff\xff\xff\xff"))
	f.Add([]byte("\xd70\x8ed\x00\xdd\xdd\xdd\xdd\xdd")) // an extension where a map is expected
	f.Add([]byte("\x91\x81\xa1a\xd70\x8ed\x00\xdd\xdd\xdd\xdd\xdd"))
	f.Fuzz(func(t *testing.T, b []byte) { // errors are expected, but panics are not
		_, _ = codecOf[order](t).Decode(b)
		_, _ = codecOf[any](t).Decode(b)
		_, _ = codecOf[map[any]any](t).Decode(b)
		_, _ = codecOf[[]map[string]map[string]any](t).Decode(b)
	})
}
