package tests

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"math"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// exchange delivers each host's updates to the other.
func both(a, b *testhost.Host) {
	for _, u := range slices.Clone(a.Log) {
		b.Receive(u)
	}
	for _, u := range b.Log {
		a.Receive(u)
	}
}

// checkIntegerSets checks that replicas of a set with element types A and B agree on its elements.
func sameIntegers[A, B int | int8 | int16 | int64 | uint16 | uint64](t *testing.T, elems ...int) {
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
	both(a, b)
	for _, e := range elems {
		if !old.Contains("s", A(e)) || !now.Contains("s", B(e)) {
			t.Errorf("%T and %T: %d is missing", A(0), B(0), e)
		}
	}
	if got := slices.Collect(now.All("s")); len(got) != len(elems) {
		t.Errorf("%T and %T: %v, want %v", A(0), B(0), got, elems)
	}
	if err := now.Remove(ctx, "s", B(elems[0])); err != nil || now.Contains("s", B(elems[0])) || now.Len("s") > 2*len(elems)-1 {
		t.Errorf("%T and %T: %d is there still", A(0), B(0), elems[0])
	}
	both(a, b)
	if old.Contains("s", A(elems[0])) || slices.Contains(slices.Collect(old.All("s")), A(elems[0])) {
		t.Errorf("%T and %T: %d is there still for the other one", A(0), B(0), elems[0])
	}
	before := now.Len("s")
	if err := now.Add(ctx, "s", B(elems[1])); err != nil || now.Len("s") != before {
		t.Errorf("%T and %T: %d is there once more", A(0), B(0), elems[1])
	}
}

// An integer is the same set element in programs that use different integer types.
func TestSetsOfOtherIntegers(t *testing.T) {
	t.Parallel()
	sameIntegers[int, int64](t, 80, 443, -1, math.MaxInt)
	sameIntegers[int64, int](t, 80, 443, -1, math.MinInt)
	sameIntegers[uint16, int64](t, 80, 443, 65535)
	sameIntegers[int16, uint64](t, 80, 443, 32767)
	sameIntegers[int8, int](t, 80, -33, -32, 127, -128)
}

func TestRegisterKnowsEqualIntegers(t *testing.T) {
	t.Parallel()
	var old model.Register[struct{ N int }]
	var now model.Register[struct{ N int64 }]
	a, b := testhost.Attach(&old), testhost.Attach(&now)
	b.Replica.Node = "b"
	_ = old.Set(t.Context(), "r", struct{ N int }{7})
	_ = now.Set(t.Context(), "r", struct{ N int64 }{7})
	both(a, b)
	if got := now.Values("r"); len(got) != 1 || got[0].Value.N != 7 {
		t.Errorf("%v, want one value", got)
	}
}
