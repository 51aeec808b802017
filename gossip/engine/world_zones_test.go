//go:build long

package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

const (
	kB = 1000

	localDelay  = time.Millisecond      // one way, within a zone
	remoteDelay = 20 * time.Millisecond // one way, between zones
)

// A route is one direction between two nodes.
type route struct{ from, to *node }

func (r route) crossesZones() bool { return r.from.cfg.Zone != r.to.cfg.Zone }

func (r route) involves(n *node) bool { return r.from == n || r.to == n }

// A zonedWorld is a world whose nodes have zones, and whose connections may be slow. A connection
// transmits live and stream messages in order. Datagrams overtake them. Use only the methods of
// zonedWorld to pass time, because those of world ignore the rates.
type zonedWorld struct {
	*world
	rate   func(route) int // in bytes per second, or 0 for no limit
	onSend func(route, *delivery)

	idleAt    map[route]time.Time // when each connection will have transmitted its queue
	senders   map[int]*node       // by delivery.seq
	datagrams map[int]bool        // by delivery.seq
	scheduled int                 // deliveries with a lower seq have their arrival times

	keys       int // the number of keys that insert has written
	overwrites int // the number of writes by overwrite
}

// forEachSeed runs f in a subtest for each seed, with an empty world.
func forEachSeed(t *testing.T, cfg engine.Config, f func(*testing.T, *zonedWorld)) {
	for seed := range randomSeeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { f(t, newZonedWorld(t, seed, cfg)) })
	}
}

func newZonedWorld(t *testing.T, seed int64, cfg engine.Config) *zonedWorld {
	cfg.Window = 1 << 20
	w := &zonedWorld{
		world:     newWorld(t, seed, 0, cfg),
		rate:      func(route) int { return 0 },
		onSend:    func(route, *delivery) {},
		idleAt:    map[route]time.Time{},
		senders:   map[int]*node{},
		datagrams: map[int]bool{},
	}
	w.skipChecks = true // they would hash all values after each event
	w.pipes = map[[2]string]*pipe{}
	w.lag = func(from, _ string, stream bool) time.Duration {
		w.senders[w.seq] = w.named(from)
		w.datagrams[w.seq] = !stream
		return 0
	}
	return w
}

func (w *zonedWorld) named(name string) *node {
	return w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == name })]
}

// addZone adds n nodes to a zone, and reports all nodes to each other. It creates no links.
func (w *zonedWorld) addZone(zone string, n int) (added []*node) {
	w.cfg.Zone = zone
	for range n {
		added = append(added, w.add(fmt.Sprint(zone, len(w.nodes))))
	}
	w.introduce()
	return added
}

// introduce reports every node to every other as alive, along with its zone.
func (w *zonedWorld) introduce() {
	w.announce()
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			a.e.SetZone(b.name, b.cfg.Zone)
		}
	}
}

// openLinks creates the missing links that the nodes ask for, except across a cut.
func (w *zonedWorld) openLinks() {
	for _, a := range w.nodes {
		for _, name := range a.e.Neighbours() {
			b := w.named(name)
			if w.pipe(a, b) != nil || w.cut != nil && w.cut(a.name, b.name) {
				continue
			}
			w.pipes[[2]string{a.name, b.name}] = &pipe{from: a.name, to: b.name}
			w.pipes[[2]string{b.name, a.name}] = &pipe{from: b.name, to: a.name}
			w.link(a, b, true)
			w.link(b, a, true)
		}
	}
}

// cutRoutes drops all later messages on the matching routes, which must have no links.
func (w *zonedWorld) cutRoutes(isCut func(route) bool) {
	w.cut = func(from, to string) bool { return isCut(route{w.named(from), w.named(to)}) }
}

// partition cuts the zones off from each other, and reports the nodes of other zones as failed.
func (w *zonedWorld) partition() {
	w.cutRoutes(route.crossesZones)
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if w.cut(a.name, b.name) {
				w.setPeerState(a, engine.PeerFailed, b)
			}
		}
	}
}

// heal ends all cuts, and creates the missing links.
func (w *zonedWorld) heal() {
	w.cut = nil
	w.introduce()
	w.openLinks()
}

// replaceLink replaces the link between a and b. All messages between them are lost.
func (w *zonedWorld) replaceLink(a, b *node) {
	w.schedule()
	for _, r := range []route{{a, b}, {b, a}} {
		isLost := func(d delivery) bool { return d.seq >= 0 && w.routeOf(d) == r }
		w.queue = slices.DeleteFunc(w.queue, isLost)
		delete(w.idleAt, r)
	}
	w.reconnect(a, b)
}

// delayInFlight makes the live messages that are in flight on a route arrive later.
func (w *zonedWorld) delayInFlight(r route, delay time.Duration) {
	w.schedule()
	for i, d := range w.queue {
		if d.pipe != nil && w.routeOf(d) == r {
			w.queue[i].at = d.at.Add(delay)
		}
	}
	w.idleAt[r] = w.idleAt[r].Add(delay)
}

// limit gives each matching connection a rate in bytes per second. The others have no limit.
func (w *zonedWorld) limit(rate int, matches func(route) bool) {
	w.rate = func(r route) int {
		if matches(r) {
			return rate
		}
		return 0
	}
}

// countBytesInto returns a counter of the bytes that other zones send to a zone from now on.
func (w *zonedWorld) countBytesInto(zone string) *int {
	total := new(int)
	w.onSend = func(r route, d *delivery) {
		if r.crossesZones() && r.to.cfg.Zone == zone {
			*total += len(d.bytes)
		}
	}
	return total
}

// insert makes n write count new keys, with values of the given size.
func (w *zonedWorld) insert(n *node, count, size int) {
	for range count {
		w.keys++
		w.mustWrite(n, "s", fmt.Sprint("k", w.keys), strings.Repeat("v", size))
	}
}

// overwrite makes n write count of the keys that insert has written, in rotation.
func (w *zonedWorld) overwrite(n *node, count, size int) {
	for range count {
		key := fmt.Sprint("k", 1+w.overwrites%w.keys)
		w.overwrites++
		w.mustWrite(n, "s", key, strings.Repeat("v", size))
	}
}

// collectDelete makes n write and delete a key, and runs until the tombstone is collected. A node
// that lacks those updates then needs a resync.
func (w *zonedWorld) collectDelete(n *node) {
	w.t.Helper()
	w.mustWrite(n, "s", "deleted", "v")
	w.mustWrite(n, "s", "deleted", "")
	w.run(time.Second)
	w.until(2*time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })
}

// firstBridge returns the node of a zone that receives the live updates of a writer in another.
func (w *zonedWorld) firstBridge(zone string, writer *node) (bridge *node) {
	w.t.Helper()
	w.onSend = func(r route, d *delivery) {
		isLive := d.pipe != nil
		if isLive && r.crossesZones() && r.to.cfg.Zone == zone {
			bridge = r.to
		}
	}
	w.insert(writer, 1, 1)
	w.converge(time.Minute)
	return bridge
}

func (w *zonedWorld) routeOf(d delivery) route {
	if d.pipe != nil {
		return route{w.named(d.pipe.from), w.named(d.to)}
	}
	return route{w.senders[d.seq], w.named(d.to)}
}

// schedule sets the arrival times of the messages that were sent since its last call.
func (w *zonedWorld) schedule() {
	for i := range w.queue {
		d := &w.queue[i]
		if d.seq < w.scheduled {
			continue
		}
		r := w.routeOf(*d)
		w.onSend(r, d)

		if rate := w.rate(r); rate > 0 && !w.datagrams[d.seq] {
			if w.idleAt[r].After(d.at) {
				d.at = w.idleAt[r]
			}
			d.at = d.at.Add(time.Duration(len(d.bytes)) * time.Second / time.Duration(rate))
			w.idleAt[r] = d.at
		}
		if r.crossesZones() {
			d.at = d.at.Add(remoteDelay)
		} else {
			d.at = d.at.Add(localDelay)
		}
	}
	w.scheduled = w.seq
}

// until is like [world.until], but delays the messages.
func (w *zonedWorld) until(limit time.Duration, desc string, holds func() bool) time.Duration {
	w.t.Helper()
	return w.world.until(limit, desc, func() bool {
		w.schedule()
		return holds()
	})
}

// run is like [world.run], but delays the messages.
func (w *zonedWorld) run(d time.Duration) {
	end := w.now.Add(d)
	w.queue = append(w.queue, delivery{at: end, seq: -1}) // an event at the end, for no node
	w.until(d, "the time has passed", func() bool { return !w.now.Before(end) })
}

// converge is like [world.converge], but delays the messages.
func (w *zonedWorld) converge(limit time.Duration) time.Duration {
	w.t.Helper()
	return w.until(limit, "all nodes are clean and have the same vector", w.equal)
}

// lacks returns how many of the writer's versions n lacks.
func (n *node) lacks(writer *node) int {
	id := writer.e.Self()
	return int(writer.e.Vector().Version(id) - n.e.Vector().Version(id))
}
