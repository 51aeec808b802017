package mergeguard

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// The encoding and the hash are part of the protocol.
func TestClaimFormat(t *testing.T) {
	want := claim{flags: established | listedEarly, name: "a", names: []uint64{hashName("a")}}
	encoded := want.encode()
	if got := fmt.Sprintf("%x", encoded); got != "090161af63dc4c8601ec8c" {
		t.Errorf("%+v is encoded as %s", want, got)
	}
	if got, ok := decode(encoded); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("decode returned %+v and %t, want %+v", got, ok, want)
	}

	for size := range len(encoded) {
		got, ok := decode(encoded[:size])
		if hasName := size >= 3; ok != hasName || got.names != nil {
			t.Errorf("the first %d bytes decode to %+v and %t", size, got, ok)
		}
	}
}

func TestSampleHasFirstAndOldestNames(t *testing.T) {
	nodes := []clock.Replica{{Node: "only listed"}}
	var want []uint64
	for i := range 1000 {
		name := fmt.Sprint(i)
		nodes = append(nodes, clock.Replica{Node: name, Epoch: uint64(2000 - i)})
		if i < sampleHalf || i >= 1000-sampleHalf {
			want = append(want, hashName(name))
		}
	}

	got := sample(slices.Values(nodes))
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the sample is %x, want %x", got, want)
	}
}
