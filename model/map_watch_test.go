//go:build long

// See export_test.go for why these quick tests have the tag long.

package model_test

import (
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// While it reports a large initial state, a watch holds only one page and the changes to earlier
// keys.
func TestWatchBuffersOnePage(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	h := testhost.Attach(&m)
	const keys = 20_000
	for i := range keys {
		_ = m.Set(t.Context(), fmt.Sprintf("k%05d", i), "v")
	}
	n := 0
	for range m.Watch(t.Context(), model.WatchConfig{State: true}) {
		if n++; n == keys/2 {
			_ = m.Set(t.Context(), "k00000", "changed")
			_ = m.Set(t.Context(), "k19999", "changed")
		}
		if got, room := h.Watches[0].Len(), model.BufferCap(h.Watches[0]); got > 200 || room > 300 {
			t.Fatalf("after %d keys, the watch holds %d entries with capacity %d; want at most 200 and 300", n, got, room)
		}
	}
	if n != keys+1 {
		t.Errorf("%d changes, want %d: every key, and the one that changed after it was shown", n, keys+1)
	}
}

// A watch's memory use depends on the number of keys, not of writes.
func TestWatchIsBounded(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	h := testhost.Attach(&m)
	ctx := t.Context()
	write := func(keys, rounds int) {
		for range rounds {
			for i := range keys {
				_ = m.Set(ctx, fmt.Sprint("often", i), "v")
			}
		}
		for i := range 500 {
			_ = m.Set(ctx, fmt.Sprint("gone", i), "v")
			_ = m.Delete(ctx, fmt.Sprint("gone", i))
		}
	}
	write(10, 1)
	n := 0
	for range m.Watch(ctx, model.WatchConfig{State: true}) {
		if n++; n == 5 {
			write(10, 500)
			w := h.Watches[0]
			if got, want := w.Len(), 10+10+32; got != want {
				t.Errorf("the watch keeps %d entries, want %d", got, want)
			}
			if got := model.BufferCap(w); got > 2048 {
				t.Errorf("the watch has capacity %d after 6,000 writes to 10 keys, want at most 2048", got)
			}
		}
	}
	if n != 20+2*32 {
		t.Errorf("%d changes, want 84: the state, each key once more, and 32 keys that came and went", n)
	}
}
