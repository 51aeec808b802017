package model_test

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestDefaultCodec(t *testing.T) {
	type login struct{ User string }
	testDefaultCodec(t, "text", "text")
	testDefaultCodec(t, login{"amy"}, "\x81\xa4User\xa3amy")
	if _, err := model.DefaultCodec[chan int](); err == nil {
		t.Error("got a codec for channels")
	}
}

func testDefaultCodec[V comparable](t *testing.T, v V, want string) {
	t.Helper()
	codec, err := model.DefaultCodec[V]()
	if err != nil {
		t.Fatal(err)
	}
	b, err := codec.Append(nil, v)
	if string(b) != want || err != nil {
		t.Errorf("Append(%v) = %q, %v; want %q", v, b, err, want)
	}
	got, err := codec.Decode(b)
	clear(b) // Decode must not retain it
	if got != v || err != nil {
		t.Errorf("Decode(%q) = %v, %v; want %v", want, got, err, v)
	}
}
