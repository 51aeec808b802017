package engine_test

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Only bridges have links to other zones, but any node may serve a catch-up. While one large value
// is on its way, the receiver hears nothing for seconds. It must not request the value again.
func TestLargeValueCrossesOnceWithoutLink(t *testing.T) {
	t.Parallel()
	forEachSeed(t, engine.Config{}, func(t *testing.T, w *zonedWorld) {
		const values, size = 2, 100 * kB
		near := w.addZone("a", 4)
		receiver := w.addZone("b", 1)[0]
		isNoBridge := func(n *node) bool { return !slices.Contains(receiver.e.Neighbours(), n.name) }
		source := near[slices.IndexFunc(near, isNoBridge)]

		w.cutRoutes(route.crossesZones)
		w.openLinks()
		w.insert(source, values, size)
		w.run(time.Second)

		// The source is the first node that the receiver reaches.
		w.limit(size/3, route.crossesZones)
		crossed := w.countBytesInto("b")
		w.cutRoutes(func(r route) bool { return r.crossesZones() && !r.involves(source) })
		w.until(time.Minute, "the catch-up has begun", receiver.e.IsCatchingUp)
		w.heal()
		w.converge(time.Minute)

		if copies := float64(*crossed) / (values * size); copies > 1.2 {
			t.Errorf("%.2f copies crossed between the zones, want at most 1.2", copies)
		}
	})
}
