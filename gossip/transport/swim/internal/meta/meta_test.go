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
	full := append(Encode(incarnation, 4), key...)
	for _, tt := range []struct {
		size             int
		incarnation, key []byte
		format           uint8
	}{{0, nil, nil, 0}, {16, nil, nil, 0}, {17, incarnation, nil, 0}, {18, incarnation, nil, 4}, {49, incarnation, nil, 4}, {50, incarnation, key, 4}} {
		b := full[:tt.size]
		if !bytes.Equal(Incarnation(b), tt.incarnation) || !bytes.Equal(PacketKey(b), tt.key) || Format(b) != tt.format {
			t.Errorf("%d bytes: got %v, %v, %d; want %v, %v, %d", tt.size, Incarnation(b), PacketKey(b), Format(b), tt.incarnation, tt.key, tt.format)
		}
	}
}

func TestDetails(t *testing.T) {
	base := Encode(NewIncarnation(time.Now()), 4)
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
			if got := DetailsOf(b); !reflect.DeepEqual(got, want) || !bytes.Equal(PacketKey(b), key) || Format(b) != 4 {
				t.Errorf("got %+v, key %v, format %d; want %+v, %v, 4", got, PacketKey(b), Format(b), want, key)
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
		format  uint8
	}{
		{nil, "", 0},
		{with(), "0.1", 0},
		{with(1, 5), "0.2", 5},
		{with(1, 7), "0.3", 7},
		{with(1, 8), "0.4", 8},
		{with(1, 0), "", 0}, // Config.Format was not set
		{with(5, 9), "0.5", 8},
		{with(6, 9), "0.6", 8},
		{with(7, 9), "0.7", 8},
		{with(8, 9), "0.8", 8},
		{with(9, 9), "0.9", 8},
		{with(10, 9), "0.10", 8},
		{with(11, 9), "0.11", 8},
		{with(12, 9), "0.12", 8},
		{with(13, 9), "0.13", 8},
		{with(release.Serial+1, 9), ">" + release.Current, 8},
		{Encode(incarnation, 0), release.Current, 0},
		{Encode(incarnation, 7), release.Current, 7},
		{Encode(incarnation, 8), release.Current, 8},
		{Encode(incarnation, 9), release.Current, 9},
	} {
		if got, format := Release(tt.meta), Format(tt.meta); got != tt.release || format != tt.format {
			t.Errorf("%x: got release %q and format %d, want %q and %d", tt.meta, got, format, tt.release, tt.format)
		}
	}
	if format := Encode(incarnation, 8)[IncarnationSize+1]; format <= 8 {
		t.Errorf("release 0.4 reads format %d, and would not list this release as a later one", format)
	}
}
