//go:build long

package value_test

import (
	"math"
	"strings"
	"testing"
	"time"
)

// checkConversion checks that a value written as type A reads as *want in a program that uses type
// B. A nil want means that it must be undecodable.
func checkConversion[A, B any](t *testing.T, a A, want *B) {
	t.Helper()
	if want == nil {
		checkUndecodable[B](t, storedBytes(t, a))
	} else {
		checkStoredAs(t, storedBytes(t, a), *want)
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
	type list struct{ N []int64 }
	checkConversion[wide, list](t, wide{7}, nil)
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

// lowered is read in lower case.
type lowered struct{ s string }

func (l lowered) MarshalText() ([]byte, error)  { return []byte(l.s), nil }
func (l *lowered) UnmarshalText(b []byte) error { l.s = strings.ToLower(string(b)); return nil }

// checkReadAsOne checks that elems, written with type A, have one identity as type B, and that a
// model.Set[B] finds that identity from the element that it lists.
func checkReadAsOne[B, A any](t *testing.T, elems ...A) {
	t.Helper()
	c := codecOf[B](t)
	listed, err := c.Decode([]byte(storedBytes(t, elems[0])))
	must(t, err)
	want := storedBytes(t, listed)
	for _, e := range elems {
		if got := identityOf[B](t, storedBytes(t, e)); got != want {
			t.Errorf("%#v has the identity %x, want %x, which is %#v", e, got, want, listed)
		}
	}
}

func TestEqualElementsHaveOneIdentity(t *testing.T) {
	t.Parallel()
	checkReadAsOne[any, any](t, 5, int64(5), uint8(5))
	checkReadAsOne[any, any](t, struct{ B, A int }{1, 2}, map[string]int{"A": 2, "B": 1})
	checkReadAsOne[fieldOf[any]](t, fieldOf[any]{float32(0.5)}, fieldOf[any]{0.5})
	checkReadAsOne[map[string]any](t, map[string]any{"port": 8080})
	checkReadAsOne[struct{ *IDBase }](t, struct{ *IDBase }{}, struct{ *IDBase }{&IDBase{}})
	checkReadAsOne[omittedField[*[]int]](t, omittedField[*[]int]{new([]int)})
	checkReadAsOne[lowered](t, lowered{"Amy"}, lowered{"AMY"})

	type one struct{ A int }
	type two struct{ A, B int }
	checkReadAsOne[two](t, one{1})
	checkReadAsOne[one](t, two{1, 2}, two{1, 3})
	checkReadAsOne[struct{ B, A int }](t, two{1, 2})
	checkReadAsOne[struct{ A int64 }](t, one{1})
	checkReadAsOne[float64](t, 3)
	checkReadAsOne[fieldOf[int]](t, fieldOf[*int]{}, fieldOf[*int]{new(0)})
	checkReadAsOne[omittedField[int]](t, fieldOf[int]{})

	checkReadAsOne[int64, any](t, uint16(65535), int64(65535))
	checkReadAsOne[uint16, any](t, uint16(65535), int64(65535))
	for _, n := range []int16{80, 443, 32767} {
		checkReadAsOne[uint16, any](t, uint16(n), int64(n))
		checkReadAsOne[int64, any](t, uint16(n), int64(n))
		checkReadAsOne[int16, any](t, n, uint64(n))
		checkReadAsOne[uint64, any](t, n, uint64(n))
	}
	for _, n := range []int8{80, -33, -32, 127, -128} {
		checkReadAsOne[int8, any](t, n, int(n))
		checkReadAsOne[int, any](t, n, int(n))
	}
}
