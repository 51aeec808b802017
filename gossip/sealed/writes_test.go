//go:build long || race

package sealed_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// These tests check that plain and sealed maps treat writes alike.

// An anyMap is a plain or a sealed map. One type of value keeps the test quick to compile.
type anyMap struct {
	set  func(ctx context.Context, key string, v any) error
	swap func(ctx context.Context, key string, old, v any) error
	get  func(key string) any
	edit func(f func(editor) error) error
}

type editor interface {
	Set(key string, v any) error
	SetTTL(key string, v any, ttl time.Duration) error
	Delete(key string)
}

func withBothMaps(t *testing.T, codec model.Codec[any], f func(t *testing.T, c *gossiptest.Cluster, a, b anyMap)) {
	for name, attach := range map[string]func(*testing.T, *gossip.Node) anyMap{
		"plain": func(t *testing.T, n *gossip.Node) anyMap {
			m := &model.Map[any]{Codec: codec}
			fixture.Must(t, n.Attach("s", m))
			return anyMap{m.Set, m.CompareAndSet, func(key string) any { v, _ := m.Get(key); return v }, func(f func(editor) error) error {
				return m.Edit(t.Context(), func(e *model.MapEdit[any]) error { return f(e) })
			}}
		},
		"sealed": func(t *testing.T, n *gossip.Node) anyMap {
			m := attachAny(t, n, codec)
			return anyMap{m.Set, m.CompareAndSet, func(key string) any { v, _, _ := m.Get(key); return v }, func(f func(editor) error) error {
				return m.Edit(t.Context(), func(e *sealed.Edit[any]) error { return f(e) })
			}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := gossiptest.Start(t, "a", "b")
				f(t, c, attach(t, c.Node("a")), attach(t, c.Node("b")))
			})
		})
	}
}

func attachAny(t *testing.T, n *gossip.Node, codec model.Codec[any]) *sealed.Map[any] {
	keys, err := sealed.NewKeyring(bytes.Repeat([]byte{1}, 32))
	fixture.Must(t, err)
	m, err := sealed.Attach(n, "s", keys, codec)
	fixture.Must(t, err)
	return m
}

// Node a changes both keys. The later edit on b wins with all keys that it sets, or writes nothing.
func TestConcurrentEditsDoNotMix(t *testing.T) {
	for want, later := range map[string]func(editor) error{
		"old b":     func(e editor) error { return errors.Join(e.Set("x", "old"), e.Set("y", "b")) },
		"b old":     func(e editor) error { return errors.Join(e.Set("x", "old"), e.Set("x", "b"), e.Set("y", "old")) },
		"old old":   func(e editor) error { return errors.Join(e.Set("x", "old"), e.SetTTL("y", "old", 0)) },
		"a a":       func(e editor) error { return errors.Join(e.Set("x", "old"), e.Set("y", "old")) },
		"old <nil>": func(e editor) error { defer e.Delete("y"); return errors.Join(e.Set("x", "old"), e.Set("y", "old")) },
	} {
		withBothMaps(t, nil, func(t *testing.T, c *gossiptest.Cluster, a, b anyMap) {
			for _, v := range []string{"old", "a"} {
				fixture.Must(t, errors.Join(a.set(t.Context(), "x", v), a.set(t.Context(), "y", v)))
				time.Sleep(time.Second)
				c.Partition([]string{"a"}, []string{"b"})
			}
			fixture.Must(t, b.edit(later))
			c.Heal()
			c.Agree()
			if got := fmt.Sprintf("%v %v", a.get("x"), a.get("y")); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

// paddedJSON never encodes a value the same way twice.
type paddedJSON struct{ calls atomic.Int64 }

func (c *paddedJSON) Append(b []byte, v any) ([]byte, error) {
	text, err := json.Marshal(v)
	return fmt.Appendf(b, "%s%*s", text, int(c.calls.Add(1)), ""), err
}

func (*paddedJSON) Decode(b []byte) (v any, err error) {
	err = json.Unmarshal(b, &v)
	return v, err
}

func TestCompareAndSetAcceptsResultOfGet(t *testing.T) {
	for _, codec := range []model.Codec[any]{nil, new(paddedJSON)} {
		withBothMaps(t, codec, func(t *testing.T, c *gossiptest.Cluster, m, _ anyMap) {
			values := []any{"text", map[string]any{"port": 5432}}
			if codec == nil {
				values = append(values, []any{5432, math.NaN()})
			}
			for _, v := range values {
				fixture.Must(t, m.set(t.Context(), "k", v))
				got, written := m.get("k"), c.Node("a").Token()
				if fixture.Must(t, m.edit(func(e editor) error { return e.Set("k", got) })); c.Node("a").Token() != written {
					t.Errorf("an edit writes the unchanged value %v", got)
				}
				fixture.Must(t, m.set(t.Context(), "k", v))
				fixture.Must(t, m.swap(t.Context(), "k", got, "next"))
				if err := m.swap(t.Context(), "k", got, "again"); !errors.Is(err, model.ErrChanged) {
					t.Errorf("CompareAndSet with the outdated value %v returns %v", got, err)
				}
			}
		})
	}
}

// A node without the key can copy sealed values.
func TestMapOfBytesReadsCiphertext(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var boxes model.Map[[]byte]
		c := gossiptest.Start(t, "a", "b")
		m := attachAny(t, c.Node("b"), nil)
		fixture.Must(t, errors.Join(c.Node("a").Attach("s", &boxes), m.Set(t.Context(), "k", "saved")))
		c.Agree()
		saved, _, err := boxes.Lookup("k")
		fixture.Must(t, err)
		fixture.Must(t, m.Set(t.Context(), "k", "later"))
		c.Agree()
		later, _ := boxes.Get("k")
		fixture.Must(t, boxes.CompareAndSet(t.Context(), "k", later, saved.Value))
		c.Agree()
		if got, _, err := m.Get("k"); got != "saved" {
			t.Errorf("after restoring the ciphertext, Get = %v, %v, want saved", got, err)
		}
	})
}

// verbatim is a custom codec that accepts any bytes.
type verbatim struct{}

func (verbatim) Append(b []byte, v string) ([]byte, error) { return append(b, v...), nil }
func (verbatim) Decode(b []byte) (string, error)           { return string(b), nil }

func TestPlainMapRefusesCiphertext(t *testing.T) {
	for _, codec := range []model.Codec[string]{nil, verbatim{}} {
		bubble.Test(t, func(t *testing.T) {
			c, plain := gossiptest.Start(t, "a", "b"), &model.Map[string]{Codec: codec}
			fixture.Must(t, errors.Join(c.Node("a").Attach("s", plain), attachAny(t, c.Node("b"), nil).Set(t.Context(), "k", "v")))
			c.Agree()
			_, ok := plain.Get("k")
			if _, _, err := plain.Lookup("k"); ok || !errors.Is(err, model.ErrUndecodable) || !strings.Contains(err.Error(), "encrypted") {
				t.Errorf("with the codec %T, Get finds a value: %t, and Lookup returns %v", codec, ok, err)
			}
		})
	}
}
