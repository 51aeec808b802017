//go:build long

package engine_test

import (
	"fmt"
	"math/rand"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// newRelayWorld returns 12 nodes, of which node i has a model only for attached[i], and the rest for no space.
func newRelayWorld(t *testing.T, attached ...string) *world {
	t.Parallel()
	seed := rand.Int63()
	t.Logf("seed %d", seed)
	w := newWorld(t, seed, 0, engine.Config{})
	w.skipChecks = true
	for i := range 12 {
		w.spaces = nil
		if i < len(attached) {
			w.spaces = attached[i : i+1]
		}
		w.add(fmt.Sprint("n", i))
	}
	w.announce()
	w.connect()
	w.advance(10 * time.Second)
	return w
}

// mostRetained returns the largest number of updates that a running node has in one space.
func (w *world) mostRetained() (most int) {
	for _, n := range w.nodes {
		for _, s := range n.e.Spaces() {
			if n.up {
				most = max(most, s.Updates)
			}
		}
	}
	return most
}

func largeDraft(key int, ttl time.Duration) model.Draft {
	return model.Draft{Key: fmt.Append(nil, key), Value: make([]byte, 20_000), TTL: ttl}
}

// Every node relays some space, and only one node can tell which updates of each space are dead.
func TestRelaysFindEachModel(t *testing.T) {
	spaces := []string{"a", "b", "c"}
	w := newRelayWorld(t, spaces...)
	const writesPerMinute = 10
	for i := range 3 * writesPerMinute {
		for j, space := range spaces {
			w.mustWriteDrafts(w.nodes[j], space, largeDraft(0, 0))
		}
		w.advance(time.Minute / writesPerMinute)
		if got := w.mostRetained(); got > 1+writesPerMinute {
			t.Fatalf("after %d writes, a node retains %d; want at most the live one and a minute's worth", i+1, got)
		}
	}
}

// Relays drop data that dies after a long quiet time, although little or nothing arrives then.
func TestRelaysDropDataAfterQuietTime(t *testing.T) {
	const keys, quiet = 10, 10 * time.Minute
	for name, tt := range map[string]struct {
		ttl   time.Duration
		after func(w *world, writer *node)
	}{
		"expired":                {ttl: quiet},
		"expired, writer left":   {ttl: quiet, after: func(w *world, n *node) { w.crash(n); w.remove(n.name) }},
		"deleted":                {},
		"expired, writer relays": {ttl: quiet, after: (*world).detach},
	} {
		t.Run(name, func(t *testing.T) {
			w := newRelayWorld(t, "s", "s")
			writer := w.nodes[0]
			for key := range keys {
				w.mustWriteDrafts(writer, "s", largeDraft(key, tt.ttl))
			}
			w.advance(5 * time.Second)
			if tt.after != nil {
				tt.after(w, writer)
			}
			w.advance(quiet)
			if tt.ttl == 0 {
				for key := range keys {
					w.mustWrite(writer, "s", fmt.Sprint(key), "")
				}
			}
			w.until(5*time.Minute, "the reader has collected the data", func() bool { return w.nodes[1].status().Updates == 0 })
			w.advance(90 * time.Second)
			for _, n := range w.nodes[2:] {
				if got := n.status().Bytes; got > 1000 {
					t.Errorf("%s retains %d bytes, want no values", n.name, got)
				}
			}
		})
	}
}
