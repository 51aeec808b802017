//go:build long || race

package model_test

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// Every way to delete a key wins over an earlier write that arrives afterward, even if the key was
// already deleted once.
func TestMapDeleteBeforeArrival(t *testing.T) {
	t.Parallel()
	type M = *model.Map[string]
	edit := func(e *model.MapEdit[string]) error { e.Delete("k"); return nil }
	for name, remove := range map[string]func(M) error{
		"Delete":   func(m M) error { return m.Delete(ctx, "k") },
		"DeleteIf": func(m M) error { return m.DeleteIf(ctx, "k", func(string, bool) error { return nil }) },
		"Edit":     func(m M) error { return m.Edit(ctx, edit) },
		"TryEdit":  func(m M) error { return m.TryEdit(ctx, edit) },
	} {
		for _, deleted := range []bool{false, true} {
			var m model.Map[string]
			h := testhost.Attach(&m)
			if deleted {
				h.Receive(update("c", 1, 1, "k", ""))
			}
			must(t, remove(&m))
			h.Receive(update("b", 1, 2, "k", "late"))
			if got, ok := m.Get("k"); ok {
				t.Errorf("%s, deleted before %t: value = %q, want none", name, deleted, got)
			}
		}
	}
}
