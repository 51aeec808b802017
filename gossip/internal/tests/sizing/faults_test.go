//go:build long

package sizing

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// outage is how long a fault lasts. A node that collects nothing breaks the rule within that time.
const outage = 5 * time.Minute

// slowLine is a bandwidth in bits per second. It carries two values per second.
const slowLine = 2 * valueSize * 8

func TestHeapWithFaults(t *testing.T) {
	for _, test := range []struct {
		name string
		play func(*cluster)
	}{
		{"healthy", healthy},
		{"crash", func(c *cluster) { crash(c, busy, outage) }},
		{"crash with large data", func(c *cluster) { crash(c, large, 2*outage) }},
		{"crash loop", func(c *cluster) { crashLoop(c, func(int) string { return "sick" }) }},
		{"crash loop with new names", func(c *cluster) { crashLoop(c, func(i int) string { return fmt.Sprint("sick", i) }) }},
		{"frozen", func(c *cluster) { silence(c, "a", "b") }},
		{"partly reachable", func(c *cluster) { silence(c, "a") }},
		{"slow reader", slowReader},
		{"slow snapshot", slowSnapshot},
		{"slow writer", slowWriter},
		{"slow overwriter", slowOverwriter},
		{"flapping", flapping},
		{"hung disk", hungDisk},
		{"sleeping stream peer", func(c *cluster) { sleepingPeer(c, gossip.SyncConfig{Live: true}) }},
		{"sleeping follower", func(c *cluster) { sleepingPeer(c, gossip.SyncConfig{Live: true, ReadOnly: true}) }},
		{"follower", follower},
		{"unattached", unattached},
		{"joins", joins},
		{"returning", returning},
		{"lost majority", lostMajority},
	} {
		runCluster(t, test.name, test.play)
	}
}

// beginWithThree runs a cluster of the nodes a, b, and sick until it has collected some data.
func (c *cluster) beginWithThree(l load, sickOpts ...fixture.Option) {
	c.begin(l)
	c.start("sick", sickOpts...)
	c.run(90 * time.Second)
}

// allowOneCopy tightens the rule for a cluster without faults, in which a node holds the data once.
func (c *cluster) allowOneCopy() { c.rule.DataFactor = 1 }

func healthy(c *cluster) {
	c.allowOneCopy()
	c.beginWithThree(busy)
	c.run(time.Minute)
	c.checkEachHeap()
}

func crash(c *cluster, l load, d time.Duration) {
	c.beginWithThree(l)
	c.crash("sick")
	c.run(d)
	c.start("sick")
	c.run(30 * time.Second)
	c.checkEachHeap()
}

func crashLoop(c *cluster, name func(int) string) {
	c.beginWithThree(busy)
	c.crash("sick")
	for i := range int(outage / (20 * time.Second)) {
		c.start(name(i))
		c.run(5 * time.Second)
		c.crash(name(i))
		c.run(15 * time.Second)
	}
	c.checkEachHeap()
}

// silence drops all messages between the sick node and some peers, which still list it as alive.
func silence(c *cluster, peers ...string) {
	c.beginWithThree(busy)
	for _, peer := range peers {
		c.nodes[peer].endpoint.muted.Store("sick", true)
		c.nodes["sick"].endpoint.muted.Store(peer, true)
	}
	c.run(outage)
	c.checkEachHeap()
}

// slowDown puts the sick node behind a slow line.
func (c *cluster) slowDown(bitsPerSecond int64) {
	c.exempt = "sick"
	c.net.SetBandwidth("sick", bitsPerSecond)
}

func slowReader(c *cluster) {
	c.beginWithThree(busy)
	c.startBare(c.net, "relay") // it must not depend on the slow node either
	c.slowDown(slowLine)
	c.run(outage)
	c.checkEachHeap()
}

// slowSnapshot is the worst case for one slow peer. Half of its snapshot is dead data. The serving
// node then replaces all of its live data, and accumulates as much dead data again.
func slowSnapshot(c *cluster) {
	c.beginWithThree(large)
	c.crash("sick")
	c.run(8 * time.Minute)
	c.slowDown(slowLine / 2)
	c.start("sick")
	c.run(10 * time.Minute)
	c.rule.DataFactor += c.rule.SnapshotFactor
	c.checkEachHeap()
}

func slowWriter(c *cluster) {
	c.beginWithThree(busy)
	c.slowDown(slowLine)
	c.addWriter("sick", 4)
	c.run(2 * outage)
	c.checkEachHeap()
}

// slowOverwriter also rewrites a key, so that any backlog has holes, which make the other nodes dirty.
func slowOverwriter(c *cluster) {
	c.beginWithThree(busy)
	c.slowDown(slowLine)
	c.addWriter("sick", 3)
	others := c.workload
	c.workload = func() {
		others()
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Millisecond)
		defer cancel()
		if err := c.mapOf("sick").Set(ctx, "progress", nil); !errors.Is(err, gossip.ErrThrottled) {
			fixture.Must(c.t, err)
		}
	}
	c.run(2 * outage)
	c.checkEachHeap()
}

// flapping changes the live members more often than a round of reports can complete.
func flapping(c *cluster) {
	c.beginWithThree(busy)
	for range outage / (15 * time.Second) {
		c.net.Partition([]string{"sick"})
		c.run(9 * time.Second)
		c.net.Heal()
		c.run(6 * time.Second)
	}
	c.checkEachHeap()
}

func hungDisk(c *cluster) {
	var disk fixture.Disk
	c.beginWithThree(busy, fixture.Dir(c.t.TempDir()), disk.Use)
	c.exempt = "sick"
	disk.Hang()
	defer disk.Resume()
	c.run(outage)
	c.checkEachHeap()
}

// A sleepyConn is a connection that stops reading and writing when asleep is closed, until ended is.
type sleepyConn struct {
	net.Conn
	asleep, ended chan struct{}
}

func (s sleepyConn) wait() {
	select {
	case <-s.asleep:
		<-s.ended
	default:
	}
}

func (s sleepyConn) Read(b []byte) (int, error) {
	s.wait()
	return s.Conn.Read(b)
}

func (s sleepyConn) Write(b []byte) (int, error) {
	s.wait()
	return s.Conn.Write(b)
}

// startStreamPeer starts a node outside the cluster, with a stream to node a.
func (c *cluster) startStreamPeer(cfg gossip.SyncConfig) (sleep, disconnect func()) {
	c.startBare(memnet.New(memnet.Config{}), "peer")
	c.attach("peer")
	near, far := net.Pipe()
	conn := sleepyConn{Conn: far, asleep: make(chan struct{}), ended: make(chan struct{})}
	a, peer := c.nodes["a"], c.nodes["peer"]
	var streams sync.WaitGroup
	streams.Go(func() { a.Sync(c.t.Context(), near, gossip.SyncConfig{Live: true}) })
	streams.Go(func() { peer.Sync(c.t.Context(), conn, cfg) })
	sleep = func() { close(conn.asleep) }
	disconnect = sync.OnceFunc(func() {
		close(conn.ended)
		near.Close()
		far.Close()
		streams.Wait()
	})
	return sleep, disconnect
}

// checkCaughtUp checks that a node shows a key from a few seconds ago. A node that receives nothing is small too.
func (c *cluster) checkCaughtUp(name string) {
	key := fmt.Sprint("probe/", c.seconds)
	fixture.Must(c.t, c.mapOf("a").Set(c.t.Context(), key, nil))
	c.run(5 * time.Second)
	if _, ok := c.mapOf(name).Get(key); !ok {
		c.t.Fatalf("%s does not show the key %s", name, key)
	}
}

func sleepingPeer(c *cluster, cfg gossip.SyncConfig) {
	c.begin(busy)
	sleep, disconnect := c.startStreamPeer(cfg)
	defer disconnect()
	c.run(90 * time.Second)
	c.checkCaughtUp("peer")
	sleep()
	c.run(outage)
	disconnect()
	c.checkEachHeap()
}

func follower(c *cluster) {
	c.begin(busy)
	_, disconnect := c.startStreamPeer(gossip.SyncConfig{Live: true, ReadOnly: true})
	defer disconnect()
	c.run(outage)
	c.checkCaughtUp("peer")
	disconnect()
	c.checkEachHeap()
}

func unattached(c *cluster) {
	c.begin(overwriting)
	for i := range 4 {
		c.startBare(c.net, fmt.Sprint("relay", i))
	}
	c.run(outage)
	c.checkEachHeap()
}

// joins adds nodes that fetch snapshots, and then overwrites every key in those snapshots.
func joins(c *cluster) {
	c.begin(large)
	for i := range 2 {
		c.run(time.Minute)
		c.start(fmt.Sprint("new", i))
	}
	c.run(time.Duration(large.keys/large.overwrites) * time.Second)
	c.allowOneCopy()
	c.checkEachHeap()
}

// returning replaces all keys with others while a node with a directory is down.
func returning(c *cluster) {
	dir := fixture.Dir(c.t.TempDir())
	c.beginWithThree(load{keys: large.keys}, dir)
	c.crash("sick")
	for i := range large.keys {
		key := permanentKey(large.keys + i)
		fixture.Must(c.t, c.mapOf("a").Delete(c.t.Context(), permanentKey(i)))
		fixture.Must(c.t, c.mapOf("a").Set(c.t.Context(), key, value))
		c.ledger.Write(c.sizeOf(key))
		if i%2 == 0 {
			c.run(time.Second)
		}
	}
	c.run(10 * time.Minute)                 // the default RemoveAfter
	c.net.SetBandwidth("sick", 10*slowLine) // so that measurements fall within the resync
	c.start("sick", dir)
	c.run(2 * time.Minute)
	c.checkCaughtUp("sick")
	c.checkEachHeap()
}

func lostMajority(c *cluster) {
	const excludeAfter = 4 * time.Minute
	exclude := func(cfg *gossip.Config) {
		cfg.RemoveAfter = excludeAfter
		cfg.ExcludeAfter = excludeAfter
	}
	c.begin(busy, exclude)
	c.start("sick1", exclude)
	c.start("sick2", exclude)
	c.run(90 * time.Second)
	c.crash("sick1")
	c.crash("sick2")

	// The manual adds the writes of the time without a majority.
	usual := c.rule
	c.rule.WritesFactor += int(excludeAfter / time.Minute)
	c.run(excludeAfter + time.Minute)
	c.rule = usual
	c.run(outage / 2)
	c.checkEachHeap()
}
