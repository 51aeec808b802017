//go:build long || race

package model_test

import (
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"
	"weak"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

func TestGetShared(t *testing.T) {
	var m model.Map[[]byte]
	if v, ok := m.GetShared("k"); ok {
		t.Errorf("before Bind, GetShared = %q, want no value", v)
	}
	n := &lockCountingHost{Host: testhost.New(&m)}
	must(t, m.Bind(n), m.Delete(ctx, "collected"), m.Set(ctx, "k", []byte("v")))
	first, _ := m.GetShared("k")

	own, _ := m.Get("k")
	own[0] = 'x'
	n.Discard(n.Log[0]) // moves k within the index

	allocs := testing.AllocsPerRun(10, func() {
		if v, ok := m.GetShared("k"); !ok || string(v) != "v" || &v[0] != &first[0] {
			t.Errorf("GetShared = %q, %v; want the first result again", v, ok)
		}
		if v, ok := m.GetShared("missing"); ok {
			t.Errorf("GetShared of a missing key = %q", v)
		}
	})
	if allocs != 0 || n.locks != 0 {
		t.Errorf("GetShared made %v allocations and took %d locks, want none", allocs, n.locks)
	}
}

// interruptedCodec calls a function during its next Decode.
type interruptedCodec struct{ during func() }

func (*interruptedCodec) Append(b, v []byte) ([]byte, error) { return append(b, v...), nil }

func (c *interruptedCodec) Decode(b []byte) ([]byte, error) {
	if f := c.during; f != nil {
		c.during = nil
		f()
	}
	return slices.Clone(b), nil
}

func TestGetSharedKeepsFirstResult(t *testing.T) {
	var codec interruptedCodec
	m := model.Map[[]byte]{Codec: &codec}
	testhost.Attach(&m)
	must(t, m.Set(ctx, "k", []byte("v")))

	var fast []byte
	codec.during = func() { fast, _ = m.GetShared("k") }
	if slow, _ := m.GetShared("k"); &slow[0] != &fast[0] {
		t.Error("two overlapping first calls returned different copies")
	}
}

// A change frees the shared value without another read, even if it happens while that is decoded.
func TestGetSharedFollowsChanges(t *testing.T) {
	for _, event := range []string{"overwrite", "delete", "expiry", "repair"} {
		for _, whileDecoding := range []bool{false, true} {
			var codec interruptedCodec
			m := model.Map[[]byte]{Codec: &codec}
			n := testhost.Attach(&m)
			must(t, m.SetTTL(ctx, "k", make([]byte, 100), time.Millisecond))

			want := ""
			change := func() {
				switch event {
				case "overwrite":
					want = "new"
					must(t, m.Set(ctx, "k", []byte(want)))
				case "delete":
					must(t, m.Delete(ctx, "k"))
				case "expiry":
					n.Expire(10)
				case "repair":
					n.Discard(n.Log[0])
				}
			}
			if whileDecoding {
				codec.during = change
			}
			v, _ := m.GetShared("k")
			old := weak.Make(&v[0])
			if !whileDecoding {
				change()
			}

			runtime.GC()
			if old.Value() != nil {
				t.Errorf("%s, while decoding %v: the old value is still in memory", event, whileDecoding)
			}
			if got, ok := m.GetShared("k"); string(got) != want || ok != (want != "") {
				t.Errorf("%s, while decoding %v: GetShared = %q, %v; want %q", event, whileDecoding, got, ok, want)
			}
		}
	}
}

type ownKey struct{}

func (ownKey) Key(s *string) string { return *s }

func TestGetSharedOfManyKeys(t *testing.T) {
	// Include pairs of keys with equal hashes. The test host does not seed the hash function.
	var hasher index.Index[string, ownKey]
	var keys []string
	byHash := map[uint32]string{}
	for i := 0; len(keys) < 4; i++ {
		key := strconv.Itoa(i)
		if other, ok := byHash[hasher.Hash(key)]; ok {
			keys = append(keys, other, key)
		}
		byHash[hasher.Hash(key)] = key
	}
	for i := range 1000 {
		keys = append(keys, "k"+strconv.Itoa(i))
	}

	var m model.Map[[]byte]
	testhost.Attach(&m)
	first := map[string][]byte{}
	for _, key := range keys {
		must(t, m.Set(ctx, key, []byte(key)))
		first[key], _ = m.GetShared(key)
	}
	for i := 0; i < len(keys); i += 3 { // the earlier key of one pair, and the later key of the other
		must(t, m.Delete(ctx, keys[i]))
		delete(first, keys[i])
	}

	for _, key := range keys {
		got, ok := m.GetShared(key)
		want, exists := first[key]
		if ok != exists {
			t.Errorf("GetShared(%q) reports %v, want %v", key, ok, exists)
		} else if ok && (string(got) != key || &got[0] != &want[0]) {
			t.Errorf("GetShared(%q) = %q, want the first result again", key, got)
		}
	}
}
