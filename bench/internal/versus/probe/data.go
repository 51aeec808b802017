package probe

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The sizes in bytes of keys and values.
const (
	keySize   = 20
	valueSize = 100
)

// A keyList holds keys in one string, so that they cost the garbage collector nothing.
type keyList string

// newKeys returns n distinct keys in random order. Different seeds give different keys.
func newKeys(seed, n int) keyList {
	var b strings.Builder
	b.Grow(n * keySize)
	for i := range n {
		fmt.Fprintf(&b, "n%02d-%016x", seed, uint64(i+1)*0x9e3779b97f4a7c15) // an odd factor permutes the integers
	}
	return keyList(b.String())
}

func (k keyList) len() int        { return len(k) / keySize }
func (k keyList) at(i int) string { return string(k[i*keySize : (i+1)*keySize]) }

// pick returns n keys drawn at random. They are copied, so that reading them in order does not miss
// the processor's cache.
func (k keyList) pick(n int) keyList {
	var b strings.Builder
	b.Grow(n * keySize)
	r := rand.New(rand.NewPCG(1, 2))
	for range n {
		b.WriteString(k.at(r.IntN(k.len())))
	}
	return keyList(b.String())
}

// noise supplies the contents of values, so that they cannot be compressed.
var noise = func() string {
	b := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(b) // never fails
	return string(b)
}()

// value returns the i-th value.
func value(i int) string {
	at := i % (len(noise) / valueSize) * valueSize
	return noise[at : at+valueSize]
}

// A table is a common interface to the keyed data types.
type table struct {
	handle  model.Handle
	put     func(key string, i int) error // writes the i-th value
	has     func(key string) bool
	holds   func(key string, i int) bool // reports whether key reflects a write of the i-th value
	len     func() int
	payload int // bytes of an entry's key and value
}

var ctx = context.Background()

func newMap() table { return mapTable(new(model.Map[string])) }

func mapTable(m *model.Map[string]) table {
	return table{
		handle: m, len: m.Len, payload: keySize + valueSize,
		put:   func(key string, i int) error { return m.Set(ctx, key, value(i)) },
		has:   func(key string) bool { _, ok := m.Get(key); return ok },
		holds: func(key string, i int) bool { v, _ := m.Get(key); return v == value(i) },
	}
}

func newRegister() table {
	m := new(model.Register[string])
	return table{
		handle: m, len: m.Len, payload: keySize + valueSize,
		put:   func(key string, i int) error { return m.Set(ctx, key, value(i)) },
		has:   func(key string) bool { _, ok := m.Get(key); return ok },
		holds: func(key string, i int) bool { v, _ := m.Get(key); return v == value(i) },
	}
}

// newSet returns a table whose keys are the elements of one set.
func newSet() table {
	const name = "s"
	m := new(model.Set[string])
	return table{
		handle: m, len: func() int { return m.Len(name) }, payload: 1 + len(name) + keySize,
		put:   func(key string, _ int) error { return m.Add(ctx, name, key) },
		has:   func(key string) bool { return m.Contains(name, key) },
		holds: func(key string, _ int) bool { return m.Contains(name, key) },
	}
}

// newCounter returns a table in which writing the i-th value adds i+1.
func newCounter() table {
	m := new(model.Counter)
	return table{
		handle: m, len: m.Len, payload: keySize + 8,
		put:   func(key string, i int) error { return m.Add(ctx, key, int64(i)+1) },
		has:   func(key string) bool { return m.Value(key) > 0 },
		holds: func(key string, i int) bool { return m.Value(key) > int64(i) },
	}
}

// A record is a typical struct value.
type record struct {
	Seq        int
	Name, Zone string
	Healthy    bool
	Weight     int
	Token      []byte
}

func newStructMap() table {
	m, token := new(model.Map[record]), []byte(noise[:32])
	return table{
		handle: m, len: m.Len,
		put: func(key string, i int) error {
			return m.Set(ctx, key, record{i, key, "us-east-1a", i%2 == 0, i % 100, token})
		},
		holds: func(key string, i int) bool {
			r, _ := m.Get(key)
			return r.Seq == i && r.Name == key && string(r.Token) == string(token)
		},
	}
}

// fill writes the i-th value to the i-th key.
func (t table) fill(keys keyList) error {
	for i := range keys.len() {
		if err := t.put(keys.at(i), i); err != nil {
			return err
		}
	}
	return nil
}

// check returns an error unless t holds exactly the result of fill.
func (t table) check(keys keyList) error {
	if got := t.len(); got != keys.len() {
		return fmt.Errorf("got %d keys, want %d", got, keys.len())
	}
	for i := range keys.len() {
		if !t.holds(keys.at(i), i) {
			return fmt.Errorf("key %s has the wrong value", keys.at(i))
		}
	}
	return nil
}
