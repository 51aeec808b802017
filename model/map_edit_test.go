//go:build long || race

package model_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// Edits of any size, in any sequence, write all of their keys or none, with the right expiry times.
func TestEditsMatchOracle(t *testing.T) {
	type entry struct {
		value   string
		ttl     time.Duration // set in the current edit
		expires clock.Timestamp
		deleted bool
	}
	rapid.Check(t, func(t *rapid.T) {
		var m model.Map[string]
		h, state := testhost.Attach(&m), map[string]entry{}
		for range 4 {
			pending, written, writes := map[string]entry{}, len(h.Log), false
			err := m.Edit(ctx, func(e *model.MapEdit[string]) error {
				for range rapid.SampledFrom([]int{1, 5, 20, 60}).Draw(t, "calls") {
					key, value := fmt.Sprint(rapid.IntRange(0, 40).Draw(t, "key")), rapid.SampledFrom([]string{"a", "b"}).Draw(t, "value")
					old, ok := pending[key]
					if !ok {
						old = state[key]
					}
					if got, _ := e.Get(key); got != old.value {
						t.Fatalf("Get(%s) = %q, want %q", key, got, old.value)
					}
					call := rapid.IntRange(0, 4).Draw(t, "call")
					switch writes = writes || call > 1; call {
					case 0, 1:
						e.Set(key, value)
						pending[key] = entry{value: value, ttl: old.ttl, expires: old.expires}
					case 2, 3:
						pending[key] = entry{value: value, ttl: time.Duration(call-2) * time.Hour}
						e.SetTTL(key, value, pending[key].ttl)
					default:
						e.Delete(key)
						pending[key] = entry{deleted: true}
					}
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			for key, want := range pending {
				writes = writes || want != state[key]
			}
			if !writes {
				clear(pending)
			}
			for _, u := range h.Log[written:] {
				key := string(u.Key)
				want, ok := pending[key]
				if want.ttl > 0 {
					want.ttl, want.expires = 0, u.Time.Add(want.ttl)
				}
				got := entry{value: string(u.Value), expires: u.Expires, deleted: u.IsTombstone()}
				if !ok || got != want || u.Time != h.Log[written].Time {
					t.Fatalf("wrote %s = %+v at %v; want %+v (changed: %t) at %v", key, got, u.Time, want, ok, h.Log[written].Time)
				}
				delete(pending, key)
				got.deleted = false // deleting again is a write
				state[key] = got
			}
			if len(pending) > 0 {
				t.Fatalf("did not write %+v", pending)
			}
		}
	})
}

// identityCodec returns the value itself as its encoding.
type identityCodec struct{}

func (identityCodec) Append(_, v []byte) ([]byte, error) { return v, nil }
func (identityCodec) Decode(b []byte) ([]byte, error)    { return bytes.Clone(b), nil }

// The caller may reuse a value's memory as soon as Set returns.
func TestEditCopiesValues(t *testing.T) {
	plain, custom, nested := new(model.Map[[]byte]), &model.Map[[]byte]{Codec: identityCodec{}}, new(model.Map[any])
	checkEditCopies(t, plain, func(b []byte) []byte { return b })
	checkEditCopies(t, custom, func(b []byte) []byte { return b })
	checkEditCopies(t, nested, func(b []byte) any { return [1][]byte{b} })
}

func checkEditCopies[V any](t *testing.T, m *model.Map[V], wrap func([]byte) V) {
	t.Helper()
	testhost.Attach(m)
	must(t, m.Edit(ctx, func(e *model.MapEdit[V]) error {
		b := []byte("old")
		defer copy(b, "new")
		return e.Set("k", wrap(b))
	}))
	if got, _ := m.Get("k"); fmt.Sprint(got) != fmt.Sprint(wrap([]byte("old"))) {
		t.Errorf("Get = %v, want the value at the time of Set", got)
	}
}

// hookedHost calls a function between collecting the drafts of a write and issuing them.
type hookedHost struct {
	*testhost.Host
	between func()
}

func (h *hookedHost) Write(ctx context.Context, wait bool, f func(*model.Tx) error) error {
	return h.Host.Write(ctx, wait, func(tx *model.Tx) error {
		defer h.between()
		return f(tx)
	})
}

// A MapEdit that is used after its function has returned changes neither that edit nor a later one.
func TestKeptEditIsHarmless(t *testing.T) {
	var m model.Map[string]
	var kept []*model.MapEdit[string]
	misuse := func() {
		for _, e := range kept {
			e.Set("0", "wrong")
			e.Delete("1")
		}
	}
	must(t, m.Bind(&hookedHost{testhost.New(&m), misuse}))
	const keys = 50
	for _, value := range []string{"first", "second"} {
		must(t, m.Edit(ctx, func(e *model.MapEdit[string]) error {
			for i := range keys {
				must(t, e.Set(fmt.Sprint(i), value))
			}
			misuse()
			kept = append(kept, e)
			return nil
		}))
		for i := range keys {
			if got, _ := m.Get(fmt.Sprint(i)); got != value {
				t.Errorf("Get(%d) = %q, want %q", i, got, value)
			}
		}
	}
}

// keyedCodec imitates encryption: each encoding has the ID of a key and a nonce.
type keyedCodec struct{ key, nonce byte }

func (c *keyedCodec) Append(b []byte, v string) ([]byte, error) {
	c.nonce++
	return append(append(b, c.key, c.nonce), v...), nil
}

func (*keyedCodec) Decode(b []byte) (string, error) { return string(b[2:]), nil }

// An edit that writes gives its unchanged values the codec's current key. One that changes nothing writes nothing.
func TestEditReencrypts(t *testing.T) {
	t.Parallel()
	codec := &keyedCodec{key: 1}
	m := model.Map[string]{Codec: codec}
	h := testhost.Attach(&m)
	must(t, m.Set(ctx, "secret", "v"))
	codec.key = 2
	must(t, m.Edit(ctx, func(e *model.MapEdit[string]) error { return e.Set("secret", "v") }))
	if h.Version != 1 {
		t.Errorf("an edit that changes nothing made %d writes", h.Version-1)
	}
	must(t, m.Edit(ctx, func(e *model.MapEdit[string]) error {
		return errors.Join(e.Set("secret", "v"), e.Set("rotated", "yes"))
	}))
	if got := m.Find([]byte("secret")).Value[0]; got != codec.key {
		t.Errorf("the value has the key %d, want %d", got, codec.key)
	}
}
