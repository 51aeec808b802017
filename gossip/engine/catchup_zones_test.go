//go:build long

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

// Exchanges that an outage has left unanswered don't count against a connection once the peer has
// offered updates on it. Otherwise, the receiver would soon probe with a datagram-only exchange,
// whose answer overtakes the value.
func TestLargeValueCrossesOnceAfterUnansweredExchange(t *testing.T) {
	t.Parallel()
	forEachSeed(t, engine.Config{}, func(t *testing.T, w *zonedWorld) {
		const values, size = 2, 100 * kB
		near := w.addZone("a", 4)
		receiver := w.addZone("b", 1)[0]
		isNoBridge := func(n *node) bool { return !slices.Contains(receiver.e.Neighbours(), n.name) }
		source := near[slices.IndexFunc(near, isNoBridge)]

		// The receiver's exchanges with the source go unanswered.
		w.cutRoutes(route.crossesZones)
		w.openLinks()
		w.insert(source, values, size)
		w.send(receiver, receiver.e.StartExchange(w.now, source.name))
		w.run(time.Second)
		w.send(receiver, receiver.e.StartExchange(w.now, source.name)) // ends the first one

		// The source starts the exchange in which it makes its offer. Each value takes 1.8 seconds
		// to cross between the zones.
		w.limit(size*10/18, route.crossesZones)
		crossed := w.countBytesInto("b")
		w.cutRoutes(func(r route) bool { return r.crossesZones() && !r.involves(source) })
		w.send(source, source.e.StartExchange(w.now, receiver.name))
		w.until(time.Second, "the catch-up has begun", receiver.e.IsCatchingUp)
		w.heal()
		w.converge(time.Minute)

		if copies := float64(*crossed) / (values * size); copies > 1.2 {
			t.Errorf("%.2f copies crossed between the zones, want at most 1.2", copies)
		}
	})
}

// A second bridge with a slightly faster connection gets a large value before the first bridge can
// show any progress. That does not make it twice as fast, so it must not keep fetching copies.
func TestSlightlyFasterBridgeBacksOff(t *testing.T) {
	t.Parallel()
	forEachSeed(t, engine.Config{}, func(t *testing.T, w *zonedWorld) {
		const values, size = 5, 100 * kB
		writer := w.addZone("a", 1)[0]
		w.addZone("b", 2)
		w.openLinks()
		w.run(5 * time.Second)
		first := w.firstBridge("b", writer)
		w.rate = func(r route) int {
			switch {
			case !r.crossesZones():
				return 0
			case r.to == first:
				return size / 10
			}
			return size / 6
		}

		crossed := w.countBytesInto("b")
		for range values {
			w.insert(writer, 1, size)
			w.run(25 * time.Second)
		}
		w.converge(time.Minute)

		if copies := float64(*crossed) / (values * size); copies > 1.6 {
			t.Errorf("%.2f copies crossed between the zones, want at most 1.6", copies)
		}
	})
}

// On a shared line, a race holds up the first bridge's link, which then seems slow. The second
// bridge is no faster than that link was before the race, so it must stop after one window.
func TestRaceThatHoldsUpBridgeIsLost(t *testing.T) {
	t.Parallel()
	forEachSeed(t, engine.Config{}, func(t *testing.T, w *zonedWorld) {
		const rate, size = 100 * kB, 2 * kB
		const maxFetched = 100 * kB // one window, and the message that overfills it
		writer := w.addZone("a", 1)[0]
		far := w.addZone("b", 2)
		w.openLinks()
		w.run(5 * time.Second)
		first := w.firstBridge("b", writer)
		second := far[1-slices.Index(far, first)]

		// The link runs at the line's full rate until the second bridge starts a race.
		w.limit(rate, route.crossesZones)
		for i := 0; !second.e.IsCatchingUp(); i++ {
			if i == 1000 {
				t.Fatal("the second bridge has not started a race")
			}
			w.insert(writer, 1, size)
			w.run(time.Second * size / (2 * rate))
		}

		// The race takes the line, so the link's messages wait behind it.
		w.delayInFlight(route{writer, first}, 3*time.Second)
		fetched := 0
		w.onSend = func(r route, d *delivery) {
			if r == (route{writer, second}) {
				fetched += len(d.bytes)
			}
		}
		w.run(1500 * time.Millisecond)

		if fetched == 0 || fetched > maxFetched {
			t.Errorf("the second bridge has fetched %d bytes, want 1 to %d", fetched, maxFetched)
		}
	})
}

// A second bridge wins a race for small values. The larger ones that follow arrive at fewer
// versions per second than the first bridge's small ones did. The second bridge is still ten times
// as fast, so it must continue.
func TestWinnerContinuesWithLargerValues(t *testing.T) {
	t.Parallel()
	forEachSeed(t, engine.Config{}, func(t *testing.T, w *zonedWorld) {
		writer := w.addZone("a", 1)[0]
		far := w.addZone("b", 2)
		w.openLinks()
		w.run(5 * time.Second)
		first := w.firstBridge("b", writer)
		second := far[1-slices.Index(far, first)]
		w.rate = func(r route) int {
			switch {
			case !r.crossesZones():
				return 0
			case r.to == first:
				return 20 * kB
			}
			return 200 * kB
		}

		for range 10 {
			w.insert(writer, 2000, 10)
			w.run(time.Second)
		}
		w.insert(writer, 500, 2*kB) // the second bridge needs 5 s, and the first one 50 s

		w.until(10*time.Second, "the second bridge has all values", func() bool { return second.lacks(writer) == 0 })
	})
}

// The other zone's bridge is too slow for the writes, and only this zone's first bridge can bypass
// it. That node must keep asking, because a zone seldom contacts a given node by chance.
func TestFirstBridgeKeepsBypassingSlowBridge(t *testing.T) {
	t.Parallel()
	forEachSeed(t, engine.Config{}, func(t *testing.T, w *zonedWorld) {
		const perSecond, size = 5, 20 * kB
		near := w.addZone("a", 2)
		far := w.addZone("b", 2)
		w.openLinks()
		w.run(5 * time.Second)
		slow := w.firstBridge("a", far[0])
		writer := near[1-slices.Index(near, slow)]
		first := w.firstBridge("b", writer)
		second := far[1-slices.Index(far, first)]
		isSlow := func(r route) bool { return r.from == slow || r.to == second }
		w.limit(size/100, func(r route) bool { return r.crossesZones() && isSlow(r) })

		// The first bridge finds the fast node.
		w.insert(writer, perSecond, size)
		w.run(3 * time.Second)
		w.send(first, first.e.StartExchange(w.now, writer.name))
		w.until(3*time.Second, "the first bridge has caught up", func() bool { return first.lacks(writer) == 0 })

		worst := 0
		for range 30 * perSecond {
			w.insert(writer, 1, size)
			w.run(time.Second / perSecond)
			worst = max(worst, first.lacks(writer))
		}
		if limit := 3 * perSecond; worst > limit {
			t.Errorf("the first bridge lacked up to %d values, want at most %d", worst, limit)
		}
	})
}

// A zone has missed a collection. Its bridge stays dirty while the writer overwrites keys faster
// than the line carries them. The rest of the zone must still get what the bridge has fetched.
func TestZoneResyncsFromDirtyBridge(t *testing.T) {
	t.Parallel()
	forEachSeed(t, forgetting, func(t *testing.T, w *zonedWorld) {
		const keys, size = 100, 2 * kB
		writer := w.addZone("a", 3)[0]
		far := w.addZone("b", 2)
		w.run(3 * time.Second)
		w.insert(writer, 1, size)
		w.converge(time.Minute)

		w.partition()
		w.openLinks()
		w.insert(writer, keys, size)
		w.collectDelete(writer)
		backlog := writer.e.Vector().Version(writer.e.Self())

		w.limit(10*size, route.crossesZones)
		w.heal()
		for range 25 { // the line carries the backlog in 10 s
			w.overwrite(writer, 15, size)
			w.run(time.Second)
		}

		for _, n := range far {
			if got := n.e.Vector().Version(writer.e.Self()); got < backlog {
				t.Errorf("%s has %d of the writer's versions, want at least %d", n.name, got, backlog)
			}
		}
	})
}
