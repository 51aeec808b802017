package meta

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/release"
)

// Each release publishes a prefix of the current metadata.
func TestPrefixes(t *testing.T) {
	incarnation, key := NewIncarnation(time.Now()), bytes.Repeat([]byte{7}, PacketKeySize)
	full := append(Encode(incarnation), key...)
	for _, tt := range []struct {
		size             int
		incarnation, key []byte
	}{{0, nil, nil}, {16, nil, nil}, {17, incarnation, nil}, {18, incarnation, nil}, {49, incarnation, nil}, {50, incarnation, key}} {
		b := full[:tt.size]
		if !bytes.Equal(Incarnation(b), tt.incarnation) || !bytes.Equal(PacketKey(b), tt.key) {
			t.Errorf("%d bytes: got %v, %v; want %v, %v", tt.size, Incarnation(b), PacketKey(b), tt.incarnation, tt.key)
		}
	}
}

func TestDetails(t *testing.T) {
	base := Encode(NewIncarnation(time.Now()))
	for _, key := range [][]byte{nil, bytes.Repeat([]byte{7}, PacketKeySize)} {
		for size := range 65 {
			want := Details{Zone: strings.Repeat("z", size), Routes: true}
			if size >= 30 && size%2 == 0 {
				want.LacksUDP, want.Relays = true, []string{"a", strings.Repeat("b", 128)}
			}
			if want.Tracks = true; size > 30 && size%3 == 0 {
				want.After = 1 << 60
			}
			b := Complete(base, key, want)
			if got := DetailsOf(b); !reflect.DeepEqual(got, want) || !bytes.Equal(PacketKey(b), key) {
				t.Errorf("got %+v, key %v; want %+v, %v", got, PacketKey(b), want, key)
			}
			if key == nil && size < 30 && len(b) >= baseSize+PacketKeySize {
				t.Errorf("release 81a32fe would find a packet key next to a zone of %d bytes", size)
			}
			for n := range b {
				DetailsOf(b[:n]) // must not panic
			}
		}
	}
}

func TestRelease(t *testing.T) {
	incarnation := NewIncarnation(time.Now())
	with := func(b ...byte) []byte { return append(bytes.Clone(incarnation), b...) }
	for _, tt := range []struct {
		meta    []byte
		release string
	}{
		{nil, ""},
		{with(), "0.1"},
		{with(1, 5), "0.2"},
		{with(1, 7), "0.3"},
		{with(1, 8), "0.4"},
		{with(1, 0), ""}, // an unknown format
		{with(5, 9), "0.5"},
		{with(6, 9), "0.6"},
		{with(7, 9), "0.7"},
		{with(8, 9), "0.8"},
		{with(9, 9), "0.9"},
		{with(10, 9), "0.10"},
		{with(11, 9), "0.11"},
		{with(12, 9), "0.12"},
		{with(13, 9), "0.13"},
		{with(release.Serial+1, 9), ">" + release.Current},
		{Encode(incarnation), release.Current},
	} {
		if got := Release(tt.meta); got != tt.release {
			t.Errorf("%x: got release %q, want %q", tt.meta, got, tt.release)
		}
	}
	if mark := Encode(incarnation)[IncarnationSize+1]; mark != 11 {
		t.Errorf("the format mark is %d, but release 0.13 expects 11 for wire version 15", mark)
	}
}
