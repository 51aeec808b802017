//go:build long || race

package model_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// writeOnlyCodec fails the test if a value is decoded.
type writeOnlyCodec struct{ t *testing.T }

func (writeOnlyCodec) Append(b []byte, v string) ([]byte, error) { return append(b, v...), nil }

func (c writeOnlyCodec) Decode(b []byte) (string, error) {
	c.t.Errorf("%q was decoded", b)
	return "", errors.ErrUnsupported
}

func TestMapKeysDecodesNothing(t *testing.T) {
	t.Parallel()
	m := model.Map[string]{Codec: writeOnlyCodec{t}}
	check := func(prefix string, want ...string) {
		t.Helper()
		if got := slices.Collect(m.Keys(prefix)); !slices.Equal(got, want) {
			t.Errorf("Keys(%q) = %q, want %q", prefix, got, want)
		}
	}
	check("") // not attached yet

	h := testhost.Attach(&m)
	early := m.Keys("a/")
	for _, key := range []string{"b", "a/2", "", "a/deleted", "a/1"} {
		must(t, m.Set(ctx, key, "value"))
	}
	must(t, m.Delete(ctx, "a/deleted"))
	must(t, m.SetTTL(ctx, "a/expired", "value", time.Millisecond))
	h.Expire(1 << 30)
	check("", "", "a/1", "a/2", "b")
	check("a/", "a/1", "a/2")
	check("c")

	// The snapshot is taken when the loop starts.
	var seen []string
	for key := range early {
		seen = append(seen, key)
		must(t, m.Delete(ctx, "a/2"))
		must(t, m.Set(ctx, "a/3", "value"))
	}
	if want := []string{"a/1", "a/2"}; !slices.Equal(seen, want) {
		t.Errorf("a loop that writes sees %q, want %q", seen, want)
	}

	for key := range early {
		must(t, m.Delete(ctx, key))
		break
	}
	check("a/", "a/3")
}
