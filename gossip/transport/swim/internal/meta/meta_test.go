package meta

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/release"
)

// Any prefix of the metadata can be read. Refused releases publish one.
func TestPrefixes(t *testing.T) {
	incarnation := NewIncarnation(time.Now())
	full := append(Encode(incarnation), bytes.Repeat([]byte{7}, paddingSize)...)
	for _, tt := range []struct {
		size        int
		incarnation []byte
		certified   bool
	}{
		{0, nil, false}, {16, nil, false}, {17, incarnation, false},
		{18, incarnation, false}, {49, incarnation, false}, {50, incarnation, true},
	} {
		b := full[:tt.size]
		if !bytes.Equal(Incarnation(b), tt.incarnation) || HasCertificate(b) != tt.certified {
			t.Errorf("%d bytes: got %v, %t; want %v, %t", tt.size, Incarnation(b), HasCertificate(b), tt.incarnation, tt.certified)
		}
	}
}

func TestDetails(t *testing.T) {
	base := Encode(NewIncarnation(time.Now()))
	for _, certified := range []bool{false, true} {
		for size := range 65 {
			want := Details{Zone: strings.Repeat("z", size), Routes: true, Tracks: true}
			if size >= 30 && size%2 == 0 {
				want.LacksUDP, want.Relays = true, []string{"a", strings.Repeat("b", 128)}
			}
			if size > 30 && size%3 == 0 {
				want.After = 1 << 60
			}
			b := Complete(base, certified, want)
			if got := DetailsOf(b); !reflect.DeepEqual(got, want) || HasCertificate(b) != certified {
				t.Errorf("got %+v, certificate %t; want %+v, %t", got, HasCertificate(b), want, certified)
			}
			if !certified && size < 30 && len(b) >= baseSize+paddingSize {
				t.Errorf("the metadata has %d bytes with a zone of %d, want no padding", len(b), size)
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
		{with(14, 9), "0.14"},
		{with(release.Serial+1, 9), ">" + release.Current},
		{Encode(incarnation), release.Current},
	} {
		if got := Release(tt.meta); got != tt.release {
			t.Errorf("%x: got release %q, want %q", tt.meta, got, tt.release)
		}
	}
}
