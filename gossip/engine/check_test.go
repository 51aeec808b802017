//go:build long

package engine_test

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Check detects a violation of each of its invariants, and accepts an intact engine. The
// simulations rely on both.
func TestCheckDetectsViolations(t *testing.T) {
	t.Parallel()
	for invariant, want := range map[string]string{
		"order":      "out of order",
		"stranger":   "is in the log of",
		"vector":     "above the vector's 2 (I1)",
		"behind":     "(R4)",
		"superseded": "one supersedes the other (I9)",
		"updates":    "counts 4 updates",
		"tombstones": "counts 3 updates, 1 tombstones",
		"bytes":      "5 bytes",
		"hash":       "hash",
		"content":    "hash",
		"sum":        "wrong checksum",
	} {
		w := newWorld(t, 1, 1, engine.Config{})
		n := w.nodes[0]
		var us []*model.Update
		for i, key := range []string{"i", "j", "k"} {
			u := update(clock.Version(i+1), key)
			u.Value = []byte{'v'}
			us = append(us, u)
		}
		inject(t, w, n, newMessage(message.Push, 1, batch(writer, us...)))
		n.e.Break(writer, invariant)
		if err := n.e.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: Check returns %v, want %q", invariant, err, want)
		}
	}
}
