package tests

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"math"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// exchange delivers each host's updates to the other.
func exchange(a, b *testhost.Host) {
	for _, u := range slices.Clone(a.Log) {
		b.Receive(u)
	}
	for _, u := range b.Log {
		a.Receive(u)
	}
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
