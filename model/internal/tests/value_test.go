package tests

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

type shape interface{ Area() float64 }

type square struct{ Side float64 }

func (s square) Area() float64 { return s.Side * s.Side }

type thread struct {
	Text  string
	Reply *thread
}

type session struct{ user string }

// checkRejected checks that setting v fails with an error that contains all of texts, and writes
// nothing.
func checkRejected[V any](t *testing.T, v V, texts ...string) {
	t.Helper()
	var m model.Map[V]
	h := testhost.Attach(&m)
	err := m.Set(t.Context(), "k", v)
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("Set(%.80T): %v, want an error with %q", v, err, text)
		}
	}
	if len(h.Log) > 0 {
		t.Errorf("Set(%T) wrote an update, want none", v)
	}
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

// Bind rejects a type that has no storable values.
func TestBindRejectsUnsupportedTypes(t *testing.T) {
	t.Parallel()
	for _, h := range []model.Handle{
		new(model.Map[chan int]), new(model.Map[func()]), new(model.Map[[]func()]), new(model.Map[map[string]*chan int]), new(model.Map[complex128]),
		new(model.Map[uintptr]), new(model.Set[func()]), new(model.Register[func()]), new(model.Log[func()]), new(model.Presence[func()]), new(model.List[func()]),
	} {
		if err := h.Bind(testhost.New(h)); err == nil || !strings.Contains(err.Error(), "cannot be stored") {
			t.Errorf("Bind of %T = %v, want an error that it cannot be stored", h, err)
		}
	}
}

// checkReadsAs checks that Get returns want after Set(v).
func checkReadsAs[V any](t *testing.T, v, want V) {
	t.Helper()
	var m model.Map[V]
	testhost.Attach(&m)
	if err := m.Set(t.Context(), "k", v); err != nil {
		t.Errorf("Set(%#v): %v", v, err)
	}
	if got, ok := m.Get("k"); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("%#v reads back as %#v, %v; want %#v", v, got, ok, want)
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
	checkReadsAs(t, []byte(nil), []byte{}) // a top-level []byte is stored raw
	var inner *int
	checkReadsAs(t, &inner, nil)
	type Base struct{ N int }
	checkReadsAs(t, struct{ *Base }{}, struct{ *Base }{&Base{}})
}

func TestNaN(t *testing.T) {
	t.Parallel()
	var m model.Map[[]float64]
	testhost.Attach(&m)
	must(t, m.Set(t.Context(), "k", []float64{math.NaN(), math.Inf(-1)}))
	if got, ok := m.Get("k"); !ok || !math.IsNaN(got[0]) || !math.IsInf(got[1], -1) {
		t.Errorf("Get = %v, %v; want [NaN -Inf], true", got, ok)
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

// storedUpdate returns the update that a Map writes for v.
func storedUpdate[V any](t *testing.T, key string, v V) *model.Update {
	t.Helper()
	var m model.Map[V]
	h := testhost.Attach(&m)
	must(t, m.Set(t.Context(), key, v))
	return h.Log[0]
}

func storedBytes[V any](t *testing.T, v V) string { return string(storedUpdate(t, "k", v).Value) }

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
	var m model.Set[map[int]bool]
	testhost.Attach(&m)
	for range 20 {
		must(t, m.Add(t.Context(), "s", map[int]bool{1: true, 2: true, 3: false, 4: true}))
	}
	if n := m.Len("s"); n != 1 || !m.Contains("s", map[int]bool{4: true, 3: false, 2: true, 1: true}) {
		t.Errorf("Len after adding one map repeatedly = %d, want 1 and Contains to find it", n)
	}
}

// reportHost is a model.ReportHost that records decoding errors.
type reportHost struct {
	*testhost.Host
	reports []error
}

func (r *reportHost) Undecodable(_ *model.Update, err error) { r.reports = append(r.reports, err) }

// An undecodable value is distinct from a missing one. It is reported to the host, and a write that
// depends on it fails.
func TestUndecodableIsNotAbsent(t *testing.T) {
	t.Parallel()
	var m model.Map[struct{ Hits int }]
	h := &reportHost{Host: testhost.New(&m)}
	must(t, m.Bind(h))
	h.Receive(storedUpdate(t, "home", struct{ Hits string }{"1000"}))
	if _, ok := m.Get("home"); ok || len(h.reports) != 1 {
		t.Errorf("Get finds a value: %v, with %d reports; want false with 1", ok, len(h.reports))
	}
	e, ok, err := m.Lookup("home")
	if !ok || !errors.Is(err, model.ErrUndecodable) || !strings.Contains(err.Error(), `"home"`) || e.Replica.Node != "a" {
		t.Errorf("Lookup = %+v, %v, %v; want the writer, true, and ErrUndecodable with the key", e, ok, err)
	}
	if _, ok, err := m.Lookup("away"); ok || err != nil {
		t.Errorf("Lookup of a missing key = %v, %v; want false, nil", ok, err)
	}
	type page = struct{ Hits int }
	ctx := t.Context()
	for name, write := range map[string]func() error{
		"Update":   func() error { return m.Update(ctx, "home", func(old page, _ bool) page { return old }) },
		"SetIf":    func() error { return m.SetIf(ctx, "home", page{}, 0, func(page, bool) error { return nil }) },
		"DeleteIf": func() error { return m.DeleteIf(ctx, "home", func(page, bool) error { return nil }) },
		"Edit": func() error {
			return m.Edit(ctx, func(e *model.MapEdit[page]) error {
				old, _ := e.Get("home")
				return e.Set("home", old)
			})
		},
	} {
		if err := write(); !errors.Is(err, model.ErrUndecodable) || len(h.Log) != 1 {
			t.Errorf("%s = %v with %d writes, want ErrUndecodable with 0", name, err, len(h.Log)-1)
		}
	}
	if err := m.Create(ctx, "home", page{}); !errors.Is(err, model.ErrExists) {
		t.Errorf("Create = %v, want ErrExists", err)
	}
	if err := m.Set(ctx, "home", page{1}); err != nil || len(h.Log) != 2 {
		t.Errorf("Set over an undecodable value = %v, want it to succeed", err)
	}
}

// checkConversion checks that a value written as type A reads as *want in a program that uses type
// B. A nil want means that it must be undecodable.
func checkConversion[A, B any](t *testing.T, a A, want *B) {
	t.Helper()
	var m model.Map[B]
	testhost.Attach(&m).Receive(storedUpdate(t, "k", a))
	e, ok, err := m.Lookup("k")
	if !ok || (err == nil) != (want != nil) || want != nil && !reflect.DeepEqual(e.Value, *want) {
		t.Errorf("%T %+v reads as %T %+v, %v; want %+v", a, a, e.Value, e.Value, err, want)
	}
}

// Programs with different versions of a type read each other's values as the manual describes.
func TestTypeEvolution(t *testing.T) {
	t.Parallel()
	type v1 struct{ Name string }
	type added struct {
		Name string
		Age  int
	}
	checkConversion(t, v1{"amy"}, &added{"amy", 0})
	checkConversion(t, added{"amy", 7}, &v1{"amy"})
	type renamed struct {
		Title string `msgpack:"Name"`
	}
	checkConversion(t, v1{"amy"}, &renamed{"amy"})
	checkConversion(t, renamed{"amy"}, &v1{"amy"})
	type json struct {
		Title string `json:"Name"`
	}
	checkConversion(t, v1{"amy"}, &json{})
	type narrow struct{ N int32 }
	type wide struct{ N int64 }
	checkConversion(t, narrow{-5}, &wide{-5})
	checkConversion(t, wide{-5}, &narrow{-5})
	checkConversion[wide, narrow](t, wide{5_000_000_000}, nil)
	type text struct{ N string }
	checkConversion[wide, text](t, wide{7}, nil)
	checkConversion[text, wide](t, text{"7"}, nil)
	type pointer struct{ N *int64 }
	seven := int64(7)
	checkConversion(t, wide{7}, &pointer{&seven})
	checkConversion(t, pointer{&seven}, &wide{7})
	checkConversion(t, pointer{}, &wide{})
	checkConversion[string, int](t, "7", nil)
	checkConversion[struct{ S string }, string](t, struct{ S string }{"x"}, nil)
	checkConversion[int, []byte](t, 7, nil)
	same := []byte("7")
	checkConversion(t, "7", &same)
	type list struct{ N []int64 }
	checkConversion[wide, list](t, wide{7}, nil)
}

// An integer that overflows its destination, at any depth, is an error and is never truncated.
func TestIntegerOverflow(t *testing.T) {
	t.Parallel()
	checkConversion[int64, int32](t, 5_000_000_000, nil)
	checkConversion[int, uint](t, -1, nil)
	checkConversion[int, int8](t, 300, nil)
	checkConversion[uint64, int64](t, math.MaxUint64, nil)
	checkConversion[uint64, float64](t, math.MaxUint64, nil)
	checkConversion[int64, float64](t, 1<<53+1, nil)
	checkConversion[int64, float32](t, 1<<24+1, nil)
	checkConversion[[]int, []uint16](t, []int{1, -1}, nil)
	checkConversion[[]int, [2]uint16](t, []int{1, 70_000}, nil)
	checkConversion[map[string]int, map[string]int8](t, map[string]int{"a": 128}, nil)
	checkConversion[map[int]string, map[int8]string](t, map[int]string{128: "a"}, nil)
	type in struct{ N int16 }
	checkConversion[map[string]any, struct{ In []*in }](t, map[string]any{"In": []any{map[string]any{"N": 1}, map[string]any{"N": 40_000}}}, nil)
	checkConversion(t, map[string]any{"In": []any{map[string]any{"N": 1, "other": 40_000}}}, &struct{ In []*in }{[]*in{{1}}})
	f, n := 3.0, int16(-5)
	checkConversion(t, 3, &f)
	checkConversion(t, int64(-5), &n)
}

type signedTime struct {
	time.Time
	Who string
}

type IDBase struct{ ID int }

type shadowsID struct {
	IDBase
	ID int
}

type fieldOf[T any] struct{ F T }

type omittedField[T any] struct {
	F T `msgpack:",omitempty"`
}

// calendarDay declares its own methods, which drop the time of day.
type calendarDay struct{ time.Time }

func (d calendarDay) MarshalBinary() ([]byte, error) {
	if d.Year() > 9999 {
		return nil, errFarFuture
	}
	return []byte(d.Format(time.DateOnly)), nil
}

func (d *calendarDay) UnmarshalBinary(b []byte) (err error) {
	d.Time, err = time.Parse(time.DateOnly, string(b))
	return err
}

var errFarFuture = errors.New("too far in the future")

// labeledAddr declares its own methods, which store an unexported field but not the cache.
type labeledAddr struct {
	netip.Addr
	label string
	Cache int
}

func (a labeledAddr) MarshalBinary() ([]byte, error) { return append(a.AsSlice(), a.label...), nil }

func (a *labeledAddr) UnmarshalBinary(b []byte) error {
	a.label = string(b[4:])
	return a.Addr.UnmarshalBinary(b[:4])
}

var (
	someInstant = time.Unix(1e9, 0).UTC()
	someAddr    = netip.MustParseAddr("127.0.0.2")
)

// checkAllTypesStore checks that every data type that takes values reads v back.
func checkAllTypesStore[V any](t *testing.T, v V) {
	t.Helper()
	var (
		m        model.Map[V]
		set      model.Set[V]
		register model.Register[V]
		log      model.Log[V]
		presence model.Presence[V]
		list     model.List[V]
	)
	for _, h := range []model.Handle{&m, &set, &register, &log, &presence, &list} {
		testhost.Attach(h)
	}
	ctx := t.Context()
	err := errors.Join(m.Set(ctx, "k", v), m.CompareAndSet(ctx, "k", v, v), set.Add(ctx, "k", v, v), register.Set(ctx, "k", v),
		log.Append(ctx, v), presence.Set(ctx, v), list.Insert(ctx, "k", 0, v))
	if err != nil {
		t.Errorf("writing %#v: %v", v, err)
		return
	}
	fromMap, _ := m.Get("k")
	fromRegister, _ := register.Get("k")
	got := slices.AppendSeq([]V{fromMap, fromRegister}, set.All("k"))
	for e := range log.All() {
		got = append(got, e.Value)
	}
	for _, value := range presence.All() {
		got = append(got, value)
	}
	for _, elem := range list.All("k") {
		got = append(got, elem)
	}
	if !reflect.DeepEqual(got, slices.Repeat([]V{v}, 6)) || !set.Contains("k", v) {
		t.Errorf("wrote %#v to six data types, read %#v; the set contains it: %t", v, got, set.Contains("k", v))
	}
}

func TestAwkwardValuesAreStored(t *testing.T) {
	t.Parallel()
	event, link := signedTime{someInstant, "amy"}, url.URL{Scheme: "https", User: url.User("amy"), Host: "h", Path: "/a"}
	checkAllTypesStore(t, event)
	checkAllTypesStore(t, &event)
	checkAllTypesStore(t, map[signedTime][]signedTime{event: {event, {Time: someInstant}}, {someInstant, "bob"}: nil})
	checkAllTypesStore(t, omittedField[signedTime]{signedTime{Who: "amy"}})
	checkAllTypesStore(t, omittedField[netip.Addr]{someAddr})
	checkAllTypesStore(t, omittedField[big.Int]{*big.NewInt(5)})
	checkAllTypesStore(t, shadowsID{IDBase{1}, 2})
	checkAllTypesStore(t, link)
	checkAllTypesStore(t, new(url.URL))
	checkAllTypesStore(t, map[string][1]url.URL{"a": {link}})
	checkAllTypesStore(t, &url.URL{Path: "//not-a-host", RawQuery: "a#b"})
	checkAllTypesStore(t, fieldOf[big.Int]{*big.NewInt(5)})
	checkAllTypesStore(t, fieldOf[big.Rat]{*big.NewRat(1, 3)})
	checkAllTypesStore(t, fieldOf[error]{errors.New("failed")})
	checkAllTypesStore(t, errors.New("failed"))
	checkAllTypesStore(t, struct {
		netip.AddrPort
		Name string
	}{netip.AddrPortFrom(someAddr, 80), "web"})
	checkAllTypesStore(t, &struct { // the promoted method returns nil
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
		var m model.Map[*big.Float]
		testhost.Attach(&m)
		err := m.Set(t.Context(), "k", f)
		if got, ok := m.Get("k"); err != nil || !ok || got.Cmp(f) != 0 || got.Prec() != f.Prec() || got.Mode() != f.Mode() {
			t.Errorf("%v with precision %d and mode %v is read as %v, %v", f, f.Prec(), f.Mode(), got, err)
		}
	}
}

// Methods that a struct declares itself decide what is stored, even if it embeds other methods.
func TestDeclaredMethodsAreUsed(t *testing.T) {
	t.Parallel()
	checkReadsAs(t, calendarDay{someInstant}, calendarDay{someInstant.Truncate(24 * time.Hour)})
	checkReadsAs(t, labeledAddr{someAddr, "home", 7}, labeledAddr{someAddr, "home", 0})
	var m model.Map[fieldOf[calendarDay]]
	testhost.Attach(&m)
	if err := m.Set(t.Context(), "k", fieldOf[calendarDay]{calendarDay{someInstant.AddDate(9000, 0, 0)}}); !errors.Is(err, errFarFuture) {
		t.Errorf("Set returned %v, want the error of MarshalBinary", err)
	}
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

// checkEncoding checks that v is stored with the bytes that release 81a32fe gives it.
func checkEncoding[V any](t *testing.T, v V, want string) {
	t.Helper()
	if got := hex.EncodeToString(storedUpdate(t, "k", v).Value); got != want {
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

// Programs with different versions of a type read each other's values in the extended encoding too.
func TestAwkwardTypeEvolution(t *testing.T) {
	t.Parallel()
	type v1 struct{ N int8 }
	type v2 struct {
		Event signedTime
		N     int
	}
	event := signedTime{someInstant, "amy"}
	checkConversion(t, v2{event, 7}, &v1{7})
	checkConversion(t, v1{7}, &v2{N: 7})
	checkConversion[v2, v1](t, v2{event, 300}, nil)
	type named struct {
		Time time.Time
		Who  string
	}
	checkConversion(t, event, &named{someInstant, "amy"})
	type narrow struct {
		Event signedTime
		N     int8
	}
	checkConversion[v2, narrow](t, v2{event, 300}, nil)
}

func TestResolveKeepsUndecodableSiblings(t *testing.T) {
	t.Parallel()
	for _, decodable := range []string{"", "\x01", "\x01\x02"} { // one byte for each sibling
		var m model.Register[int]
		h := testhost.Attach(&m)
		h.Receive(update("text", 1, 1, "r", "\xa1x"))
		for i := range len(decodable) {
			h.Receive(update(fmt.Sprint("n", i), 1, 2, "r", decodable[i:i+1]))
		}
		before := len(h.Log)
		err := m.Resolve(t.Context(), "r", slices.Max[[]int])
		if want := decodable != ""; errors.Is(err, model.ErrUndecodable) != want || (err != nil) != want || len(h.Log) != before {
			t.Errorf("with %d other siblings, Resolve returned %v and wrote %d updates", len(decodable), err, len(h.Log)-before)
		}
		if err := errors.Join(m.Set(t.Context(), "r", 3), m.Resolve(t.Context(), "r", slices.Max[[]int])); err != nil {
			t.Errorf("with %d other siblings, Set and Resolve returned %v", len(decodable), err)
		}
	}
}
