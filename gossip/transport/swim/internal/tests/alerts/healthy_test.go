//go:build system

package alerts

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// healthy lists the deployments that the manual recommends. The slowest come first, so that they
// overlap with the others.
var healthy = []scenario{
	{name: "offline device", play: offlineDevice},
	{name: "polling devices", play: pollingDevices},
	{name: "checklist", play: checklistWithRollout},
	{name: "autoscaler", play: autoscaler},
	{name: "canary", play: canary},
	{name: "zones", play: zones},
	{name: "groups", play: groupsWithLongAbsence},
	{name: "blobs", play: blobsWithRestart},
	{name: "followers", play: followers},
	{name: "sessions", play: sessionsWithOfflineDevice},
	{name: "long RemoveAfter", play: longRemoveAfter},
}

// slowHealthy lists the deployments that run only with -full.
var slowHealthy = []scenario{
	{name: "large cluster", play: largeCluster},
}

const (
	// warmUp is long enough for the rules to learn the size of a cluster.
	warmUp = 22 * time.Minute
	// usualPause is the time between a node's writes. It is not in step with the scrapes.
	usualPause = 77 * time.Second
)

// ordinary starts the nodes a, b, and c on a memnet, of which a writes.
func (w *world) ordinary(cfg gossip.Config) *cluster {
	c := w.memnetCluster("app", cfg, "a", "b", "c")
	c.serve("a", usualPause)
	return c
}

// single is like ordinary, but starts only the node a, which is cheaper to run.
func (w *world) single(cfg gossip.Config) *cluster {
	c := w.memnetCluster("app", cfg, "a")
	c.serve("a", usualPause)
	return c
}

func checklistWithRollout(w *world) {
	c := w.swimCluster("a", "b", "c")
	c.start("a", "b", "c")
	c.serve("a", usualPause)
	c.serveSessions("b")
	time.Sleep(warmUp)

	c.restart("c", "a")
	time.Sleep(20 * time.Minute)
}

// The cluster grows from three nodes to six, and shrinks again. Then a pod is killed and replaced.
func autoscaler(w *world) {
	c := w.ordinary(defaults)
	c.start("d", "e", "f")
	time.Sleep(warmUp)

	c.leave("b", "d", "f")
	time.Sleep(20 * time.Minute)

	c.destroy("e")
	time.Sleep(time.Minute)
	c.start("g")
	time.Sleep(75 * time.Minute)
}

func canary(w *world) {
	c := w.ordinary(defaults)
	time.Sleep(warmUp)

	c.start("canary")
	time.Sleep(25 * time.Minute)
	c.leave("canary")
	time.Sleep(25 * time.Minute)
}

func zones(w *world) {
	cfg := defaults
	cfg.MaxLag = 2 * time.Second
	c := w.memnetCluster("app", cfg)
	east, west := []string{"east-1", "east-2"}, []string{"west-1", "west-2"}
	distant := memnet.Faults{MinDelay: 40 * time.Millisecond, MaxDelay: 50 * time.Millisecond, Loss: 0.001}
	for _, a := range east {
		for _, b := range west {
			c.memnet.SetLink(a, b, distant)
			c.memnet.SetLink(b, a, distant)
		}
	}
	c.memnet.SetBandwidthBetween(east, west, 10_000_000)

	for zone, names := range map[string][]string{"east": east, "west": west} {
		for _, name := range names {
			c.launch(name, func(cfg *gossip.Config) { cfg.Zone = zone }).awaitSynced()
		}
		c.serve(names[0], 7*time.Second)
	}
	time.Sleep(warmUp)
}

// A large cluster postpones the collection of what ended processes leave behind. Nothing else is
// deleted, which would end that wait.
func largeCluster(w *world) {
	c := w.memnetCluster("app", gossip.Config{Tags: map[string]string{"role": "web"}})
	for i := range 40 {
		c.start(fmt.Sprint("node-", i))
	}
	p := c.process("node-0")
	w.must(c.data.change(w.ctx, p.node, &p.data, c.data.newKey(), true))
	time.Sleep(brief)

	c.restart("node-1")
	c.leave("node-2")
	c.start("node-40")
	time.Sleep(recovery)
}

// A server keeps all tombstones for a device, for longer than the rules otherwise allow.
func longRemoveAfter(w *world) {
	c := w.single(gossip.Config{RemoveAfter: 75 * time.Minute})
	c.newClient("lost-device", "a")
	time.Sleep(100 * time.Minute)
}

// A member closes its copies of two stored groups. The others keep a reserve for it in one group,
// and all their tombstones in the other, which has a long RemoveAfter.
func groupsWithLongAbsence(w *world) {
	c := w.ordinary(defaults)
	l := w.newLedger()
	a, b, away := c.process("a").joinGroup("orders"), c.process("b").joinGroup("orders"), c.process("c").joinGroup("orders")
	a.serve(w, l)
	patient := gossip.Config{RemoveAfter: week}
	archive := c.process("a").joinGroupWith("archive", patient)
	c.process("b").joinGroupWith("archive", patient)
	awayArchive := c.process("c").joinGroupWith("archive", patient)
	time.Sleep(5 * time.Minute)

	w.must(away.group.Close())
	w.must(awayArchive.group.Close())
	w.must(archive.data.Delete(w.ctx, l.newKey()))
	time.Sleep(85 * time.Minute)

	back := c.process("c").joinGroup("orders")
	time.Sleep(5 * time.Minute)
	l.copies["a"], l.copies["b"], l.copies["c"] = &a.data, &b.data, &back.data
}

func blobsWithRestart(w *world) {
	c := w.ordinary(defaults)
	store := c.process("a").openBlobs()
	c.process("b").openBlobs()
	c.process("c").openBlobs()
	time.Sleep(time.Minute)
	ref := w.putBlob(store, 2)

	c.restart("b")
	restarted := c.process("b").openBlobs()
	time.Sleep(warmUp)
	w.checkBlob(restarted, ref)
}

// busyUpstream starts a cluster that deletes keys too often for the members of a following cluster
// to report the same versions. The keys are large, so that tombstones soon outweigh the live data.
func (w *world) busyUpstream() *process {
	c := w.memnetCluster("upstream", defaults, "a", "b", "c")
	c.serve("b", usualPause)
	writer := c.process("b")
	padding := strings.Repeat("k", 8000)
	w.every(700*time.Millisecond, func(ctx context.Context) { writer.data.Delete(ctx, c.data.newKey()+padding) })
	return c.process("a")
}

func followers(w *world) {
	replicas := w.memnetCluster("replicas", defaults, "f", "g", "h")
	replicas.follow(w.busyUpstream(), "f", "g", "h")
	time.Sleep(15 * time.Minute)

	for _, p := range replicas.running() {
		if oldest := p.node.Status().Oldest; !oldest.IsZero() && time.Since(oldest) > 5*time.Minute {
			w.t.Errorf("%s has collected nothing for %v", p.cfg.Name, time.Since(oldest))
		}
	}
}

// Five devices write while they are offline, and sync every 15 minutes. Another never returns.
func pollingDevices(w *world) {
	c := w.ordinary(defaults)
	c.newClient("lost-device", "a")
	for i := range 5 {
		name := fmt.Sprint("device-", i)
		server := []string{"a", "b", "c"}[i%3]
		device := c.newClient(name, server)
		w.every(2*time.Minute, func(ctx context.Context) { device.data.Set(ctx, c.data.newKey(), "offline") })
		w.every(15*time.Minute, func(ctx context.Context) {
			if err := device.visit(ctx, c.process(server)); err != nil && ctx.Err() == nil {
				w.t.Errorf("%s cannot sync: %v", name, err)
			}
		})
		time.Sleep(3 * time.Minute)
	}
	time.Sleep(85 * time.Minute)
}

func offlineDevice(w *world) {
	c := w.memnetCluster("app", defaults, "a", "b", "c")
	c.serve("a", time.Hour)
	device := c.newClient("device", "a")
	c.overrule(device, "b")
	device.cluster.crash("device") // it is switched off
	time.Sleep(fixture.Size(2*time.Hour, 3*24*time.Hour))

	device.cluster.start("device")
	w.must(device.cluster.process("device").visit(w.ctx, c.process("c")))
	time.Sleep(15 * time.Minute)
}

// The offline device also delays collection for the other devices, and in a following cluster.
func sessionsWithOfflineDevice(w *world) {
	c := w.ordinary(defaults)
	device := c.newClient("device", "a")
	c.overrule(device, "b")
	w.memnetCluster("replicas", defaults, "f", "g").follow(c.process("a"), "f", "g")

	polling, connected := c.newClient("polling", "b"), c.newClient("connected", "c")
	w.every(200*time.Second, func(ctx context.Context) { polling.visit(ctx, c.process("b")) })
	w.every(time.Second, func(ctx context.Context) {
		stream(ctx, connected, gossip.SyncConfig{Live: true}, c.process("c"), gossip.SyncConfig{Live: true, Client: true})
	})
	c.serveSessions("b")
	time.Sleep(25 * time.Minute)

	w.must(device.visit(w.ctx, c.process("c")))
	time.Sleep(5 * time.Minute)
}
