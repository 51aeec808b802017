package tests

import (
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"math"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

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
