package sealed_test

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
)

func TestRotationUnderWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, names := t.Context(), []string{"a", "b", "c"}
		c := gossiptest.Start(t, names...)
		var holders []holder
		for _, name := range names {
			h := newHolder(t, c.Node(name))
			check(t, h.Set(ctx, "idle-"+name, name))
			holders = append(holders, h)
		}
		var done atomic.Bool
		var writers sync.WaitGroup
		stop := func() { done.Store(true); writers.Wait() }
		defer stop()
		last := make([]string, len(holders))
		for i, h := range holders {
			writers.Go(func() {
				for n := 0; !done.Load(); n++ {
					last[i] = strconv.Itoa(n)
					wantErr(t, "Set", h.Set(ctx, "busy-"+names[i], last[i]), nil)
					for _, err := range h.All() {
						wantErr(t, "All", err, nil)
					}
					time.Sleep(20 * time.Millisecond)
				}
			})
		}
		step := func(keys ...[]byte) {
			for _, h := range holders {
				check(t, h.keys.SetKeys(keys...))
				time.Sleep(time.Second)
				check(t, h.node.Confirm(ctx, gossip.All))
			}
		}
		step(oldKey, newKey)
		step(newKey, oldKey)
		stale := slices.Collect(holders[0].Stale())
		if want := []string{"idle-a", "idle-b", "idle-c"}; !slices.Equal(stale, want) {
			t.Fatalf("Stale = %q, want %q", stale, want)
		}
		for _, key := range stale {
			check(t, holders[0].Reseal(ctx, key))
		}
		check(t, holders[0].node.Confirm(ctx, gossip.All))
		step(newKey)
		stop()
		c.Agree()
		for _, h := range holders {
			for i, name := range names {
				wantValue(t, h.Map, "idle-"+name, name)
				wantValue(t, h.Map, "busy-"+name, last[i])
			}
			if stale := slices.Collect(h.Stale()); stale != nil {
				t.Errorf("Stale = %q after the rotation", stale)
			}
		}
	})
}

func TestResealWritesOnlyStaleValues(t *testing.T) {
	onOneNode(t, func(t *testing.T, h holder) {
		ctx := t.Context()
		check(t, h.Set(ctx, "stale", "v"), h.Set(ctx, "deleted", "v"), h.Delete(ctx, "deleted"))
		stale := h.box("stale")
		check(t, h.keys.SetKeys(newKey, oldKey), h.Set(ctx, "current", "v"))
		current := h.box("current")
		wantValue(t, h.Map, "stale", "v")
		check(t, h.Reseal(ctx, "current"), h.Reseal(ctx, "deleted"), h.Reseal(ctx, "missing"))
		time.Sleep(time.Minute)
		if !bytes.Equal(h.box("stale"), stale) || !bytes.Equal(h.box("current"), current) || h.Len() != 2 {
			t.Error("a value was written")
		}
	})
}

// An iterator's snapshot has values under a key that is removed before the loop reaches them.
func TestRotationDuringIteration(t *testing.T) {
	onOneNode(t, func(t *testing.T, h holder) {
		ctx := t.Context()
		check(t, h.Set(ctx, "a", "v"), h.Set(ctx, "b", "v"))
		for _, err := range h.All() {
			check(t, err, h.keys.SetKeys(newKey, oldKey), h.Reseal(ctx, "a"), h.Reseal(ctx, "b"), h.keys.SetKeys(newKey))
		}
	})
}

func TestResealLosesNoLocalWrite(t *testing.T) {
	onOneNode(t, func(t *testing.T, h holder) {
		const writes = 500
		var wg sync.WaitGroup
		wg.Go(func() {
			for range writes {
				wantErr(t, "Update", h.Update(t.Context(), "k", func(old string, _ bool) string { return old + "x" }), nil)
			}
		})
		keys := [][]byte{oldKey, newKey}
		for i := range writes {
			slices.Reverse(keys)
			wantErr(t, "SetKeys", h.keys.SetKeys(keys...), nil)
			wantErr(t, fmt.Sprint("Reseal ", i), h.Reseal(t.Context(), "k"), nil)
		}
		wg.Wait()
		if v, _, err := h.Get("k"); len(v) != writes {
			t.Errorf("%d of %d updates remain; error: %v", len(v), writes, err)
		}
	})
}
