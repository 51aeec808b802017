package value_test

import (
	"errors"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/value"
)

// codecOf returns the codec that package model uses for V.
func codecOf[V any](t *testing.T) *value.Codec[V] {
	t.Helper()
	c, err := value.NewCodec[V](sync.OnceValue)
	must(t, err)
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// storedBytes returns the encoding of v.
func storedBytes[V any](t *testing.T, v V) string {
	t.Helper()
	b, err := codecOf[V](t).Append(nil, v)
	must(t, err)
	return string(b)
}

// checkRejected checks that encoding v fails with an error that contains all of texts.
func checkRejected[V any](t *testing.T, v V, texts ...string) {
	t.Helper()
	_, err := codecOf[V](t).Append(nil, v)
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("Append(%.80T): %v, want an error with %q", v, err, text)
		}
	}
}

// checkStoredAs checks that stored decodes as want.
func checkStoredAs[V any](t *testing.T, stored string, want V) {
	t.Helper()
	if got, err := codecOf[V](t).Decode([]byte(stored)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%x is read as %#v, %v; want %#v", stored, got, err, want)
	}
}

// checkReadsAs checks that the encoding of v decodes as want.
func checkReadsAs[V any](t *testing.T, v, want V) {
	t.Helper()
	checkStoredAs(t, storedBytes(t, v), want)
}

func roundTrip[V any](t *testing.T, v V) {
	t.Helper()
	checkReadsAs(t, v, v)
}

func checkUndecodable[V any](t *testing.T, stored string) {
	t.Helper()
	if v, err := codecOf[V](t).Decode([]byte(stored)); err == nil {
		t.Errorf("%.100x decodes as %#v, want an error", stored, v)
	}
}

// identityOf returns the bytes by which a model.Set[V] identifies a stored element.
func identityOf[V any](t *testing.T, stored string) string {
	t.Helper()
	c := codecOf[V](t)
	_, err := c.Decode([]byte(stored))
	must(t, err)
	id, err := c.Type.AppendIdentity(nil, []byte(stored))
	must(t, err)
	return string(id)
}

type shape interface{ Area() float64 }

type square struct{ Side float64 }

func (s square) Area() float64 { return s.Side * s.Side }

type thread struct {
	Text  string
	Reply *thread
}

type session struct{ user string }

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

type order struct {
	ID    int64
	Lines map[string]int
	Paid  *bool
	At    time.Time
}
