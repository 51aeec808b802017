//go:build long

package value_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/value"
)

func TestCommonTypesReadBack(t *testing.T) {
	t.Parallel()
	yes := true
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

func TestUnexportedFieldsAreNotStored(t *testing.T) {
	t.Parallel()
	type cached struct {
		N     int
		cache string
		Mu    sync.Mutex
	}
	v := &cached{N: 1, cache: "x"}
	v.Mu.Lock()
	checkReadsAs(t, v, &cached{N: 1})
	checkReadsAs(t, session{}, session{})
}

// Times read back as the same instant in UTC, whatever their original zone.
func TestTimesAreInUTC(t *testing.T) {
	t.Parallel()
	day := time.Date(2026, 12, 18, 0, 0, 0, 5, time.UTC)
	for _, at := range []time.Time{day, day.Local(), day.In(time.FixedZone("New York", -5*3600))} {
		checkReadsAs(t, at, day)
		checkReadsAs(t, &at, &day)
		checkReadsAs(t, map[time.Time][]time.Time{at: {at}}, map[time.Time][]time.Time{day: {day}})
		checkReadsAs[any](t, map[string]any{"at": []any{at}}, map[string]any{"at": []any{day}})
		checkReadsAs(t, struct{ From, To any }{at, &at}, struct{ From, To any }{day, day})
	}
	checkReadsAs(t, time.Time{}, time.Time{})
	if now := time.Now(); true {
		checkReadsAs(t, now, now.Round(0).UTC()) // without the monotonic clock
	}
}

// Within a value, nil and empty remain distinct.
func TestNilAndEmpty(t *testing.T) {
	t.Parallel()
	type all struct {
		Bytes   []byte
		Strings []string
		Ints    []int
		Map     map[string]int
		Any     any
		Pointer *int
	}
	checkReadsAs(t, all{}, all{})
	full := all{Bytes: []byte{}, Strings: []string{}, Ints: []int{}, Map: map[string]int{}, Any: []any{}, Pointer: new(int)}
	checkReadsAs(t, full, full)
	var inner *int
	checkReadsAs(t, &inner, nil)
	type Base struct{ N int }
	checkReadsAs(t, struct{ *Base }{}, struct{ *Base }{&Base{}})
}

func TestNaN(t *testing.T) {
	t.Parallel()
	got, err := codecOf[[]float64](t).Decode([]byte(storedBytes(t, []float64{math.NaN(), math.Inf(-1)})))
	if err != nil || !math.IsNaN(got[0]) || !math.IsInf(got[1], -1) {
		t.Errorf("Decode = %v, %v; want [NaN -Inf]", got, err)
	}
}

// In an interface, an integer reads back as int64, or as uint64 if it is too large. Other numbers
// read back as float64, and containers as []any or map[string]any.
func TestInterfaceValuesAreNormalized(t *testing.T) {
	t.Parallel()
	for _, n := range []any{100, int8(100), int16(100), int32(100), int64(100), uint(100), uint8(100), uint16(100), uint32(100), uint64(100)} {
		checkReadsAs[any](t, n, int64(100))
	}
	for _, n := range []int64{-1, 200, 70_000, -70_000, 1 << 40, math.MaxInt64, math.MinInt64} {
		checkReadsAs[any](t, n, n)
		checkReadsAs[any](t, int(n), n)
	}
	checkReadsAs[any](t, uint64(math.MaxUint64), uint64(math.MaxUint64))
	checkReadsAs[any](t, float32(1.5), 1.5)
	checkReadsAs[any](t, []byte("b"), []byte("b"))
	checkReadsAs[any](t, []string{"a"}, []any{"a"})
	checkReadsAs[any](t, map[string]int{"a": 1}, map[string]any{"a": int64(1)})
	checkReadsAs[any](t, square{2}, map[string]any{"Side": 2.0})
	checkReadsAs(t, map[any]any{1: int8(2)}, map[any]any{int64(1): int64(2)})
}

// checkStable checks that v reads back, and always has the same encoding and identity. Sets and
// CompareAndSet depend on that.
func checkStable[V any](t *testing.T, v V) {
	t.Helper()
	first, second := storedBytes(t, v), storedBytes(t, v)
	checkStoredAs(t, first, v)
	if id := identityOf[V](t, first); second != first || id != first {
		t.Errorf("%#v is stored as %x and %x, with the identity %x; want all to be equal", v, first, second, id)
	}
}

// Maps are encoded in a canonical order, so a set can find elements that contain them.
func TestEqualValuesHaveEqualBytes(t *testing.T) {
	t.Parallel()
	type name string
	type nested struct {
		ByID   map[int]map[name][]string
		ByPair map[[2]int]any
	}
	make := func(order []int) nested {
		n := nested{map[int]map[name][]string{}, map[[2]int]any{}}
		for _, i := range order {
			in := map[name][]string{}
			for _, j := range order {
				in[name(rune('a'+j))] = []string{"x"}
			}
			n.ByID[i], n.ByPair[[2]int{i, -i}] = in, map[name]int{"b": 1, "a": i, "c": 3}
		}
		return n
	}
	order := []int{1, 2, 3, 4, 5, 6, 7, 8, 9, 1000, 100_000}
	first := storedBytes(t, make(order))
	for range 20 {
		slices.Reverse(order)
		if storedBytes(t, make(order)) != first {
			t.Fatal("equal values have different encodings")
		}
	}
	for range 20 {
		checkStable(t, map[int]bool{1: true, 2: true, 3: false, 4: true})
		checkStable(t, map[string]string{"a": "a", "b": "b", "c": "c", "d": "d", "e": "e", "f": "f", "g": "g", "h": "h", "i": "i"})
	}
}

func TestAwkwardValuesAreStored(t *testing.T) {
	t.Parallel()
	event, link := signedTime{someInstant, "amy"}, url.URL{Scheme: "https", User: url.User("amy"), Host: "h", Path: "/a"}
	checkStable(t, event)
	checkStable(t, &event)
	checkStable(t, map[signedTime][]signedTime{event: {event, {Time: someInstant}}, {someInstant, "bob"}: nil})
	checkStable(t, omittedField[signedTime]{signedTime{Who: "amy"}})
	checkStable(t, omittedField[netip.Addr]{someAddr})
	checkStable(t, omittedField[big.Int]{*big.NewInt(5)})
	checkStable(t, shadowsID{IDBase{1}, 2})
	checkStable(t, link)
	checkStable(t, new(url.URL))
	checkStable(t, map[string][1]url.URL{"a": {link}})
	checkStable(t, &url.URL{Path: "//not-a-host", RawQuery: "a#b"})
	checkStable(t, fieldOf[big.Int]{*big.NewInt(5)})
	checkStable(t, fieldOf[big.Rat]{*big.NewRat(1, 3)})
	checkStable(t, fieldOf[error]{errors.New("failed")})
	checkStable(t, errors.New("failed"))
	checkStable(t, struct {
		netip.AddrPort
		Name string
	}{netip.AddrPortFrom(someAddr, 80), "web"})
	checkStable(t, &struct { // the promoted method returns nil
		net.IP
		Port int
	}{nil, 80})
	type interned struct {
		S string `msgpack:",intern"`
	}
	for range 20 { // the result depends on the order in which the map is written
		roundTrip(t, map[int]interned{1: {"one"}, 2: {"two"}, 3: {"one"}, 4: {"two"}})
	}
}

func TestAwkwardValuesInInterfaces(t *testing.T) {
	t.Parallel()
	checkReadsAs[any](t, signedTime{someInstant, "amy"}, map[string]any{"Time": someInstant, "Who": "amy"})
	checkReadsAs[any](t, []any{*big.NewInt(5)}, []any{[]byte("5")})
	checkReadsAs[any](t, shadowsID{IDBase{1}, 2}, map[string]any{"IDBase": map[string]any{"ID": int64(1)}, "ID": int64(2)})
	checkReadsAs[any](t, omittedField[netip.Addr]{someAddr}, map[string]any{"F": someAddr.AsSlice()})
	checkReadsAs[any](t, struct{ *big.Int }{big.NewInt(5)}, []byte("5"))
	checkReadsAs(t, []error{fmt.Errorf("open: %w", fs.ErrNotExist), nil}, []error{errors.New("open: file does not exist"), nil})
}

func TestBigFloatIsExact(t *testing.T) {
	t.Parallel()
	third := new(big.Float).SetPrec(200).Quo(big.NewFloat(1), big.NewFloat(-3))
	for _, f := range []*big.Float{
		third, big.NewFloat(0.1), new(big.Float).SetPrec(200), new(big.Float).SetPrec(100).SetInf(true),
		big.NewFloat(2).SetMode(big.ToZero), new(big.Float).SetMode(big.ToZero),
	} {
		got, err := codecOf[*big.Float](t).Decode([]byte(storedBytes(t, f)))
		if err != nil || got.Cmp(f) != 0 || got.Prec() != f.Prec() || got.Mode() != f.Mode() {
			t.Errorf("%v with precision %d and mode %v is read as %v, %v", f, f.Prec(), f.Mode(), got, err)
		}
	}
}

// Methods that a struct declares itself decide what is stored, even if it embeds other methods.
func TestDeclaredMethodsAreUsed(t *testing.T) {
	t.Parallel()
	checkReadsAs(t, calendarDay{someInstant}, calendarDay{someInstant.Truncate(24 * time.Hour)})
	checkReadsAs(t, labeledAddr{someAddr, "home", 7}, labeledAddr{someAddr, "home", 0})
	if _, err := codecOf[fieldOf[calendarDay]](t).Append(nil, fieldOf[calendarDay]{calendarDay{someInstant.AddDate(9000, 0, 0)}}); !errors.Is(err, errFarFuture) {
		t.Errorf("Append returned %v, want the error of MarshalBinary", err)
	}
}

// pair encodes itself as two values, as in the examples of the msgpack package.
type pair struct{ A, B int }

func (p pair) EncodeMsgpack(e *msgpack.Encoder) error  { return e.EncodeMulti(p.A, p.B) }
func (p *pair) DecodeMsgpack(d *msgpack.Decoder) error { return d.DecodeMulti(&p.A, &p.B) }

func TestMultiValueEncoders(t *testing.T) {
	t.Parallel()
	roundTrip(t, pair{1, 2})
	roundTrip(t, []pair{{1, 2}, {3, 4}})
	roundTrip(t, map[string]pair{"a": {1, 2}, "b": {3, 4}})
	checkUndecodable[pair](t, "\x01")
	checkUndecodable[pair](t, "\x01\x02\x03")
	checkUndecodable[pair](t, "\x01\xdd\xff\xff\xff\xff")
}

// A value that would not read back is rejected, and the error names the field.
func TestLossyValuesAreRejected(t *testing.T) {
	t.Parallel()
	var deep *thread
	for range 120 {
		deep = &thread{"re", deep}
	}
	checkRejected(t, deep, "Reply", "deeper than 100")
	checkRejected(t, struct {
		Name  string
		Shape shape
	}{"d", square{2}}, "Shape", "square")
	checkRejected(t, map[string][]shape{"a": {nil, square{2}}}, "[a][1]", "square")
	checkRejected(t, map[string]any{"by size": map[int]string{1: "a"}}, "[by size]", "map[int]string")
	checkRejected(t, session{"amy"}, "session", "no exported field")
	checkRejected(t, []any{1, session{"amy"}}, "[1]", "session")
	counted := new(struct{ Hits atomic.Int64 })
	counted.Hits.Store(3)
	checkRejected(t, counted, "Hits", "no exported field")
	checkRejected(t, &struct {
		N    int
		Done chan int
	}{}, "Done", "chan int")
}

func TestUnstorableValuesNameTypeAndField(t *testing.T) {
	t.Parallel()
	type withBuffer struct {
		bytes.Buffer
		Name string
	}
	checkRejected(t, withBuffer{*bytes.NewBufferString("x"), "a"}, "withBuffer", "field Buffer", "no exported fields")
	checkRejected(t, struct{ session }{session{"amy"}}, "no exported fields")
	type timed struct {
		time.Time
		Session session
	}
	checkRejected(t, []timed{{someInstant, session{"amy"}}}, "timed", "[0].Session", "no exported fields")
	sameInstant := map[time.Time]int{someInstant: 1, someInstant.In(time.FixedZone("", 3600)): 2}
	checkRejected(t, fieldOf[map[time.Time]int]{sameInstant}, "fieldOf", "field F", "distinct keys")
	checkRejected(t, map[any]int{int8(1): 1, int64(1): 2}, "distinct keys")
	checkRejected[fmt.Stringer](t, time.Second, "time.Duration", "fmt.Stringer")
	type ring struct {
		time.Time
		Next *ring
	}
	endless := &ring{Time: someInstant}
	endless.Next = endless
	checkRejected(t, endless, "deeper than 100")
}

func checkUnsupported[V any](t *testing.T) {
	t.Helper()
	if c, err := value.NewCodec[V](sync.OnceValue); err == nil || !strings.Contains(err.Error(), "cannot be stored") {
		t.Errorf("NewCodec = %T, %v; want an error that the type cannot be stored", c, err)
	}
}

func TestUnsupportedTypes(t *testing.T) {
	t.Parallel()
	checkUnsupported[chan int](t)
	checkUnsupported[func()](t)
	checkUnsupported[[]func()](t)
	checkUnsupported[map[string]*chan int](t)
	checkUnsupported[complex128](t)
	checkUnsupported[uintptr](t)
}
