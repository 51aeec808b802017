package clock_test

import (
	"encoding/json"
	"math"
	"reflect"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

func checkJSON[T any](t *testing.T, want T) {
	t.Helper()
	data, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}

	var got T
	if err := json.Unmarshal(data, &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s loads as %v, %v; want %v", data, got, err, want)
	}
}

func TestJSONKeepsAnyName(t *testing.T) {
	names := []string{"", "a", "a/1", "/", "a:1", "<é>\x00\n", `"`, "`", "\xff", "\xfe", "\ufffd", `"\xff`, `"\xff/1"`}
	var vector clock.Vector
	var dots []clock.Dot
	for _, name := range names {
		for _, epoch := range []uint64{0, 1, math.MaxUint64} {
			r := clock.Replica{Node: name, Epoch: epoch}
			vector.Set(r, math.MaxUint64)
			dots = append(dots, clock.Dot{Replica: r, Version: 1<<53 + 1})
		}
	}

	checkJSON(t, vector)
	checkJSON(t, clock.NewDots(dots))
}

func TestJSONFormats(t *testing.T) {
	for _, c := range []struct {
		value any
		text  string
	}{
		{new(clock.Vector), `{}`},
		{new(clock.Vector), `{"a/1":3,"b/c/2":7}`},
		{new(clock.Dots), `{}`},
		{new(clock.Dots), `{"Dots":[{"Replica":"a/1","Version":3}]}`},
		{new(clock.HLC), `{}`},
		{new(clock.HLC), `{"Last":9007199254740993}`},
		{new(clock.Dot), `{"Replica":{"Node":"a","Epoch":1},"Version":3}`},
	} {
		for _, text := range []string{c.text, "null"} { // null changes nothing
			if err := json.Unmarshal([]byte(text), c.value); err != nil {
				t.Fatal(err)
			}
			if got, err := json.Marshal(c.value); err != nil || string(got) != c.text {
				t.Errorf("after loading %s, the %T is %s, %v; want %s", text, c.value, got, err, c.text)
			}
		}
	}
}

func TestJSONReplacesVectorOnlyIfValid(t *testing.T) {
	var original clock.Vector
	original.Set(clock.Replica{Node: "z", Epoch: 1}, 2)

	v := original
	for _, text := range []string{
		`[]`, `"a/1"`, `{"a":1}`, `{"1":1}`, `{"a/":1}`, `{"a/-1":1}`, `{"a/1":1,"b":1}`, `{"a/1":null}`,
		`{"a/1":-1}`, `{"a/1":1.5}`, `{"a/18446744073709551616":1}`, `{"a/1":18446744073709551616}`,
	} {
		if err := json.Unmarshal([]byte(text), &v); err == nil || v.String() != "{z/1:2}" {
			t.Errorf("%s loads as %v, %v; want an error and no change", text, v, err)
		}
	}

	err := json.Unmarshal([]byte(`{"a/1":3,"b/1":0}`), &v)
	if err != nil || v.String() != "{a/1:3}" || original.String() != "{z/1:2}" {
		t.Errorf("got %v, %v, and a copy is %v; want {a/1:3}, nil, and {z/1:2}", v, err, original)
	}
}
