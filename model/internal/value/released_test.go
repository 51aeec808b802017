package value_test

import (
	"encoding/hex"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"sync"
	"testing"
	"time"
)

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
	must(t, err)
	checkStoredAs(t, string(b), want)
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
}

// checkEncoding checks that v is stored with the bytes that release 81a32fe gives it.
func checkEncoding[V any](t *testing.T, v V, want string) {
	t.Helper()
	if got := hex.EncodeToString([]byte(storedBytes(t, v))); got != want {
		t.Errorf("%#v is stored as %q, want %q", v, got, want)
	}
}

func TestCorrectEncodingsKeepTheirBytes(t *testing.T) {
	t.Parallel()
	type locked struct {
		sync.Mutex
		N int
	}
	link, _ := url.Parse("https://h/é")
	checkEncoding(t, signedTime{Time: someInstant}, "c40f010000000eb32cc10000000000ffff")
	checkEncoding[any](t, signedTime{Time: someInstant}, "c40f010000000eb32cc10000000000ffff")
	checkEncoding(t, shadowsID{ID: 2}, "82a2494400a2494402")
	checkEncoding(t, omittedField[netip.Addr]{}, "80")
	checkEncoding(t, &omittedField[big.Int]{*new(big.Int).Sub(big.NewInt(5), big.NewInt(5))}, "80")
	checkEncoding(t, omittedField[*time.Time]{new(time.Time)}, "80")
	checkEncoding(t, omittedField[any]{[]int{}}, "80")
	checkEncoding(t, big.NewFloat(1.5), "c403312e35")
	checkEncoding(t, link, "c41068747470733a2f2f682f254333254139")
	checkEncoding(t, fieldOf[net.IP]{net.IP{127, 0, 0, 2}}, "81a146c4093132372e302e302e32")
	checkEncoding(t, fieldOf[net.IP]{net.IP{}}, "81a146c400")
	checkEncoding(t, calendarDay{someInstant}, "c40a323030312d30392d3039")
	checkEncoding(t, struct{ *IDBase }{}, "81a24944c0")
	checkEncoding(t, &locked{N: 1}, "81a14e01")
	checkEncoding(t, map[netip.Addr]any{someAddr: square{2}, {}: nil}, "82c400c0c4047f00000281a453696465cb4000000000000000")
}

// The parts that release 81a32fe stored of a value still read as they did.
func TestIncompleteValuesOfReleasesStillDecode(t *testing.T) {
	t.Parallel()
	checkDecodes(t, "c40f010000000eb32cc10000000000ffff", signedTime{Time: someInstant})
	checkDecodes(t, "82a2494401a2494402", shadowsID{ID: 2})
}
