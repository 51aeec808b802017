//go:build long

package model_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

type beside[X, T any] struct {
	X X
	F T
}

// readOnlyText can be decoded from any text, but cannot be encoded.
type readOnlyText struct{ s string }

func (readOnlyText) MarshalText() ([]byte, error)    { return nil, errors.New("read only") }
func (r *readOnlyText) UnmarshalText(b []byte) error { r.s = string(b); return nil }

// checkOneElement checks that elems, added with type A, are one element of a set of type B, and that
// removing that element removes all of them.
func checkOneElement[B, A any](t *testing.T, codec model.Codec[B], writer *model.Set[A], elems ...A) {
	t.Helper()
	m := model.Set[B]{Codec: codec}
	a, b := testhost.Attach(writer), testhost.Attach(&m)
	b.Replica.Node = "b"
	for _, e := range elems {
		must(t, writer.Add(t.Context(), "s", e))
		if !writer.Contains("s", e) {
			t.Errorf("%#v is missing after Add", e)
		}
	}
	exchange(a, b)
	listed := slices.Collect(m.All("s"))
	if len(listed) != 1 || m.Len("s") != 1 || !m.Contains("s", listed[0]) {
		t.Errorf("%#v are listed as %#v with Len %d; want one element that Contains finds", elems, listed, m.Len("s"))
		return
	}
	var deleted []bool
	for c := range m.Watch(t.Context(), model.WatchConfig{State: true}) {
		if deleted = append(deleted, c.Deleted); len(deleted) == 1 {
			must(t, m.Add(t.Context(), "s", c.Elem))
			must(t, m.Remove(t.Context(), "s", c.Elem))
		}
	}
	exchange(a, b)
	if m.Len("s") != 0 || writer.Len("s") != 0 || !slices.Equal(deleted, []bool{false, true}) {
		t.Errorf("%#v: Len after Remove is %d, and %d for the writer, with deletes %v; want 0, 0, [false true]", elems, m.Len("s"), writer.Len("s"), deleted)
	}
}

func checkReadAsOne[B, A any](t *testing.T, elems ...A) {
	t.Helper()
	checkOneElement[B](t, nil, new(model.Set[A]), elems...)
}

type textCodec struct{ fold bool }

func (textCodec) Append(b []byte, v string) ([]byte, error) { return append(b, v...), nil }

func (c textCodec) Decode(b []byte) (string, error) {
	if c.fold {
		return strings.ToLower(string(b)), nil
	}
	return string(b), nil
}

func TestSetRemovesWhatItLists(t *testing.T) {
	t.Parallel()
	checkReadAsOne[any, any](t, 5, int64(5), uint8(5))
	checkReadAsOne[any, any](t, struct{ B, A int }{1, 2}, map[string]int{"A": 2, "B": 1})
	checkReadAsOne[any, any](t, float32(0.5), 0.5)
	type unsorted = beside[msgpack.RawMessage, map[int]any]
	checkReadAsOne[unsorted](t, slices.Repeat([]unsorted{{msgpack.RawMessage{1}, map[int]any{1: 1, 2: 2, 3: 3, 4: 4}}}, 9)...)
	checkOneElement[string](t, textCodec{fold: true}, &model.Set[string]{Codec: textCodec{}}, "Amy", "AMY", "amy")

	checkReadAsOne[wide, any](t, struct{ B, A int }{0, 1}, narrow{1})
	checkReadAsOne[narrow](t, wide{1, 2}, wide{1, 3})
	// Reading this element changes it twice: first the pointer becomes nil, and then it is omitted.
	type omitted struct {
		F *[]int `msgpack:",omitempty"`
	}
	checkReadAsOne[omitted](t, omitted{new([]int)})
}

// An element keeps the key that released nodes look for.
func TestSetKeepsStoredKeys(t *testing.T) {
	t.Parallel()
	var m model.Set[any]
	h := testhost.Attach(&m)
	must(t, m.Add(t.Context(), "s", 5))
	if got := string(h.Log[0].Key); got != "\x01s\x05" || !m.Contains("s", int8(5)) {
		t.Errorf("5 has the key %q, and Contains(int8(5)) = %t", got, m.Contains("s", int8(5)))
	}
}

// checkNotListed checks that elem is not an element of a set of type B, which Delete can still empty.
func checkNotListed[B, A any](t *testing.T, elem A, lookalike B) {
	t.Helper()
	var writer model.Set[A]
	var m model.Set[B]
	a, b := testhost.Attach(&writer), testhost.Attach(&m)
	b.Replica.Node = "b"
	must(t, writer.Add(t.Context(), "s", elem))
	exchange(a, b)
	listed := slices.Collect(m.All("s"))
	for c := range m.Watch(t.Context(), model.WatchConfig{State: true}) {
		listed = append(listed, c.Elem)
	}
	if len(listed) > 0 || m.Contains("s", lookalike) || m.Len("s") != 1 {
		t.Errorf("%#v is listed as %#v, with Contains %t and Len %d; want nothing, false, 1", elem, listed, m.Contains("s", lookalike), m.Len("s"))
	}
	if must(t, m.Delete(t.Context(), "s")); m.Len("s") != 0 {
		t.Errorf("%#v: Len after Delete = %d, want 0", elem, m.Len("s"))
	}
}

func TestSetHidesElementsOfOtherTypes(t *testing.T) {
	t.Parallel()
	checkNotListed(t, "a", 97)
	checkNotListed(t, 97, "a")
	checkNotListed[readOnlyText, any](t, []byte("a"), readOnlyText{"a"})
}

// While two versions of a type add, remove, and expire elements, the version that lacks a field shows
// exactly the elements of the other, each once, in All, Len, Contains, and a watch.
func TestSetWithTwoVersionsOfItsType(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		var m model.Set[narrow]
		var other model.Set[wide]
		a, b := testhost.Attach(&m), testhost.Attach(&other)
		b.Replica.Node = "b"
		rng, ctx := rand.New(rand.NewPCG(seed, 0)), t.Context()
		delivered := 0
		for step := range 40 {
			before := map[int]bool{}
			for e := range m.All("s") {
				before[e.A] = true
			}
			a.OnWatch = func() {
				e := wide{rng.IntN(2), rng.IntN(3)}
				switch rng.IntN(7) {
				case 0:
					must(t, m.Add(ctx, "s", narrow{e.A}))
				case 1:
					must(t, m.Remove(ctx, "s", narrow{e.A}))
				case 2, 3:
					must(t, other.Remove(ctx, "s", e))
				case 4:
					must(t, other.Add(ctx, "s", e))
				default: // the elements expire together
					must(t, other.AddTTL(ctx, "s", time.Duration(step/5*5+5)*time.Millisecond, e, wide{A: e.A}))
				}
				for _, u := range slices.Concat(a.Log[delivered:], b.Log[delivered:]) { // each once, or it expires twice
					map[string]*testhost.Host{"a": b, "b": a}[u.Replica.Node].Receive(u)
				}
				delivered = len(a.Log)
				a.Expire(step)
				b.Expire(step)
			}
			watched := before
			for c := range m.Watch(ctx, model.WatchConfig{}) {
				if watched[c.Elem.A] != c.Deleted {
					t.Fatalf("seed %d, step %d: %+v changes nothing", seed, step, c)
				}
				if watched[c.Elem.A] = true; c.Deleted {
					delete(watched, c.Elem.A)
				}
			}
			want := map[int]bool{}
			for e := range other.All("s") {
				want[e.A] = true
			}
			listed := slices.Collect(m.All("s"))
			if !maps.Equal(watched, want) || len(listed) != len(want) || m.Len("s") != len(want) ||
				m.Contains("s", narrow{0}) != want[0] || m.Contains("s", narrow{1}) != want[1] {
				t.Fatalf("seed %d, step %d: watched %v, listed %v, Len %d; want %v", seed, step, watched, listed, m.Len("s"), want)
			}
		}
	}
}

func TestSetReplacesExpiryOfEveryKey(t *testing.T) {
	t.Parallel()
	var other model.Set[wide]
	var m model.Set[narrow]
	a, b := testhost.Attach(&other), testhost.Attach(&m)
	b.Replica.Node = "b"
	must(t, other.Add(t.Context(), "s", wide{1, 2}, wide{1, 3}))
	exchange(a, b)
	must(t, m.AddTTL(t.Context(), "s", time.Millisecond, narrow{1}))
	if b.Expire(10); m.Len("s") != 0 {
		t.Errorf("after the expiry, the set has %v", slices.Collect(m.All("s")))
	}
}

// checkIntegerSets checks that replicas of a set with element types A and B agree on its elements.
func checkIntegerSets[A, B int | int64](t *testing.T, elems ...int) {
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
}

// Release a77ffdc stored integers with the full width of their types.
func TestSetReadsReleasedElements(t *testing.T) {
	t.Parallel()
	var s model.Set[int64]
	testhost.Attach(&s).Receive(update("b", 1, 1, "\x01s\xd3\x00\x00\x00\x00\x00\x00\x00\x50", "-")) // the value is ignored
	if !s.Contains("s", 80) || !slices.Equal(slices.Collect(s.All("s")), []int64{80}) {
		t.Errorf("set = %v, want [80]", slices.Collect(s.All("s")))
	}
}

func BenchmarkSetElements(b *testing.B) {
	benchmarkElements(b, "string", func(i int) string { return fmt.Sprint("user/", i) })
	benchmarkElements(b, "int", func(i int) int { return i })
	benchmarkElements(b, "struct", func(i int) beside[string, int] { return beside[string, int]{"user", i} })
	benchmarkElements(b, "any", func(i int) any { return int64(i) })
	benchmarkElements(b, "addr", func(i int) netip.Addr { return netip.AddrFrom4([4]byte{127, 0, byte(i >> 8), byte(i)}) })
}

func benchmarkElements[T any](b *testing.B, name string, elem func(int) T) {
	const size = 1000
	var m model.Set[T]
	h := testhost.Attach(&m)
	elems := make([]T, 2*size)
	for i := range elems {
		if elems[i] = elem(i); i < size {
			_ = m.Add(b.Context(), "s", elems[i])
		}
	}
	for i, result := range []string{"hit", "miss"} {
		b.Run(name+"/"+result, func(b *testing.B) {
			for n := 0; b.Loop(); n++ {
				m.Contains("s", elems[i*size+n%size])
			}
		})
	}
	b.Run(name+"/apply", func(b *testing.B) {
		var to *model.Set[T]
		for n := 0; b.Loop(); n++ {
			if n%size == 0 {
				to = new(model.Set[T])
				testhost.Attach(to)
			}
			to.Apply(h.Log[n%size])
		}
	})
}
