package tests

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"io/fs"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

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
