//go:build long

package swim_test

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

var seedLayouts = map[string]seedLayout{
	"one seed":             {seeds: 1, others: 2},
	"two seeds":            {seeds: 2, others: 3},
	"one survivor":         {seeds: 3, others: 1},
	"six survivors":        {seeds: 2, others: 6},
	"stored":               {seeds: 2, others: 3, stored: true},
	"forgotten":            {seeds: 2, others: 3, forgotten: true},
	"stored and forgotten": {seeds: 2, others: 3, stored: true, forgotten: true},
	"moving":               {seeds: 2, others: 3, moving: true},
	"aliased":              {seeds: 2, others: 3, aliased: true},
	"dropping":             {seeds: 2, others: 3, dropping: true},
	"slow detector":        {seeds: 2, others: 3, slowDetector: true},
}

func forEachSeedLayout(t *testing.T, f func(t *testing.T, nw network, layout seedLayout)) {
	t.Parallel()
	for name, layout := range seedLayouts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) { f(t, nw, layout) })
		})
	}
}

func TestRestartedSeedsInAllLayouts(t *testing.T) { forEachSeedLayout(t, checkSeedsAwaitSurvivors) }

// With the default JoinTimeout, seeds that need not wait for anyone may be synced without the data, but not for long.
func TestRestartedSeedsAreFoundSoon(t *testing.T) {
	forEachSeedLayout(t, func(t *testing.T, nw network, layout seedLayout) {
		limit := 5 * time.Second
		if layout.seeds == 1 || layout.stored {
			limit = 0
		}
		var mu sync.Mutex
		var gaps []time.Duration
		startSeeded(nw, layout, 0).checkRestarts(func(n *seededNode, key, restart string) {
			synced := time.Now()
			for !fixture.Has(&n.data, key, "v")() && time.Since(synced) < time.Minute {
				time.Sleep(10 * time.Millisecond)
			}
			gap := time.Since(synced)
			if gap > limit {
				t.Errorf("%s: a synced seed lacked the key for %v, want at most %v", restart, gap, limit)
			}
			mu.Lock()
			defer mu.Unlock()
			gaps = append(gaps, gap)
		})
		slices.Sort(gaps)
		t.Logf("synced without the key: median %v, maximum %v", gaps[len(gaps)/2], slices.Max(gaps))
	})
}
