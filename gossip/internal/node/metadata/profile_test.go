package metadata

import (
	"reflect"
	"testing"
)

func TestProfileEncoding(t *testing.T) {
	p := Profile{Tags: map[string]string{"role": "db", "gpu": ""}, Draining: true}
	const want = "\x02\x02\x03gpu\x00\x04role\x02db"
	if got := p.Encode(); string(got) != want {
		t.Errorf("Encode = %q, want %q", got, want)
	}
	for _, b := range []string{want, "\x82" + want[1:] + "a later field"} {
		if got := DecodeProfile([]byte(b)); !reflect.DeepEqual(got, p) {
			t.Errorf("DecodeProfile(%q) = %+v, want %+v", b, got, p)
		}
	}
	malformed := []string{"\x01\xff\xff\xff\xff\xff\xff\xff\xff\x7f", "\x01\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"}
	for n := range len(want) {
		malformed = append(malformed, want[:n])
	}
	for _, b := range malformed {
		if got := DecodeProfile([]byte(b)); !reflect.DeepEqual(got, Profile{}) {
			t.Errorf("DecodeProfile(%q) = %+v, want the zero Profile", b, got)
		}
	}
}
