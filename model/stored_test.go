package model

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

func TestPackRoundTrip(t *testing.T) {
	dot := clock.Dot{Replica: clock.Replica{Node: "a", Epoch: 1}, Version: 1<<63 + 1}
	var p Packer
	for _, keyLen := range []int{0, 1, 8, 255, 256} {
		for _, valueLen := range []int{0, 1, 8, 1024, 1025} {
			for _, expires := range []clock.Timestamp{0, 1<<64 - 1} {
				d := Draft{Key: bytes.Repeat([]byte("k"), keyLen), Value: bytes.Repeat([]byte("v"), valueLen), Kind: 0xff, Expires: expires}
				s := p.Pack(d.Lend(make([]Update, 1), 0, dot, 1<<63, "s"))
				if fits := keyLen > 0 && keyLen < 256 && valueLen <= 1024; s.IsPacked() != fits {
					t.Fatalf("%d + %d bytes: packed is %t, want %t", keyLen, valueLen, !fits, fits)
				}
				if s == nil {
					continue
				}
				got := new(Update)
				s.Unpack(got, dot.Replica, "s")
				want := d.Update(dot, 1<<63, "s")
				if !reflect.DeepEqual(got, want) || cap(got.Key) != keyLen || cap(got.Value) != valueLen {
					t.Errorf("unpacked %+v, want %+v without spare capacity", got, want)
				}
				if !s.Backs(got) || s.Backs(want) {
					t.Error("Backs does not tell an unpacked update from a copy")
				}
			}
		}
	}
}

func TestPackDropsNoField(t *testing.T) {
	dot := clock.Dot{Replica: clock.Replica{Node: "a", Epoch: 1}, Version: 1}
	for name, add := range map[string]func(*Update){
		"context":      func(u *Update) { u.Context = clock.NewVector([]clock.Entry{clock.Entry(dot)}) },
		"dependency":   func(u *Update) { u.Deps = clock.NewDots([]clock.Dot{dot}) },
		"proof":        func(u *Update) { u.SetValue([]byte("vp"), 1) },
		"shared proof": func(u *Update) { u.ShareProofs(&Proofs{Size: 1}, 0) },
	} {
		u := &Update{Key: []byte("k")}
		add(u)
		if new(Packer).Pack(u) != nil {
			t.Errorf("an update with a %s was packed", name)
		}
	}
}

func TestEmbeddedMapIsNotPacked(t *testing.T) {
	if PackedApplier(new(Map[int])) == nil {
		t.Error("a Map is not packed")
	}
	for _, m := range []Model{nil, new(Counter), new(struct{ Map[int] }), struct{ *Map[int] }{}, new(struct{ *Map[int] })} {
		if PackedApplier(m) != nil {
			t.Errorf("a %T is packed", m)
		}
	}
}

// A map tells its writers apart even if their hashes collide, and forgets each with its last update.
func TestMapOrigins(t *testing.T) {
	for _, collide := range []bool{false, true} {
		var m Map[string]
		write := func(node, key string, at clock.Timestamp) (clock.Dot, Effect) {
			d := Draft{Key: []byte(key)}
			u := d.Update(clock.Dot{Replica: clock.Replica{Node: node, Epoch: 1}, Version: 1}, at, "s")
			s := new(Packer).Pack(u)
			if collide {
				s.record().Origin = 0
			}
			return u.Dot, PackedApplier(&m)(u, s)
		}
		a, _ := write("a", "x", 2)
		b, _ := write("b", "y", 2)
		write("late", "x", 1)
		c, effect := write("c", "x", 3)
		if got := effect.Superseded[0].Dot; got != a {
			t.Errorf("superseded %v, want %v", got, a)
		}
		for key, want := range map[string]clock.Dot{"x": c, "y": b} {
			u := m.Find([]byte(key))
			if u.Dot != want || !m.Verify(u) {
				t.Errorf("%s has %v, want an intact %v", key, u.Dot, want)
			}
			m.Discard(u.Clone())
		}
		if n := tablesOf(&m.core).origins.index.Len(); n != 0 {
			t.Errorf("an empty map has %d origins", n)
		}
	}
}
