//go:build long || race

package model_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// A behindHost may lack updates. If shrinks is set, it treats every edit as too large.
type behindHost struct {
	*testhost.Host
	missingThrough clock.Timestamp
	shrinks        bool
}

func (h *behindHost) Write(ctx context.Context, wait bool, f func(*model.Tx) error) error {
	return h.Host.Write(ctx, wait, func(tx *model.Tx) error {
		tx.MissingThrough = h.missingThrough
		err := f(tx)
		if h.shrinks {
			tx.Shrink()
		}
		return err
	})
}

// An unchanged value is never written, so a watch that answers each change with an edit does not spin.
func TestUnchangedEditWhileBehind(t *testing.T) {
	var m model.Map[string]
	h := &behindHost{Host: testhost.New(&m)}
	must(t, m.Bind(h))
	must(t, m.Set(ctx, "k", "v"))
	h.missingThrough = h.HLC.Last()
	for range 3 {
		must(t, m.Edit(ctx, func(e *model.MapEdit[string]) error { return e.Set("k", "v") }))
	}
	if got := len(h.Log) - 1; got != 0 {
		t.Errorf("three edits wrote %d updates, want 0", got)
	}
}

func TestOversizedEditInEveryState(t *testing.T) {
	t.Run("current", func(t *testing.T) { testOversizedEdit(t, false) })
	t.Run("behind", func(t *testing.T) { testOversizedEdit(t, true) })
}

func testOversizedEdit(t *testing.T, behind bool) {
	var m model.Map[string]
	h := &behindHost{Host: testhost.New(&m), shrinks: true}
	must(t, m.Bind(h))
	must(t, m.Set(ctx, "same", "v"))
	must(t, m.Set(ctx, "read", "v"))
	must(t, m.Set(ctx, "forced", "v"))
	if behind {
		h.missingThrough = h.HLC.Last()
	}
	must(t, m.Edit(ctx, func(e *model.MapEdit[string]) error {
		must(t, e.SetTTL("forced", "v", 0))
		e.Get("read")
		e.Delete("absent")
		for _, key := range []string{"same", "new1", "read", "new2"} {
			must(t, e.Set(key, "v"))
		}
		return nil
	}))
	var groups [][]string
	for i := 3; i < len(h.Log); i++ {
		if h.Log[i].Time != h.Log[i-1].Time {
			groups = append(groups, nil)
		}
		last := len(groups) - 1
		groups[last] = append(groups[last], string(h.Log[i].Key))
	}
	if got, want := fmt.Sprint(groups), "[[forced absent new1 new2]]"; got != want {
		t.Errorf("the edit wrote the groups %s, want %s", got, want)
	}
}
