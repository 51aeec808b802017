//go:build long || race

package scenarios

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A skewedClock is a wall clock that is ahead by a fixed amount.
type skewedClock time.Duration

func (c skewedClock) Shows(now time.Time) time.Time { return now.Add(time.Duration(c)) }

// A clockNode is a node with its own wall clock.
type clockNode struct {
	*gossip.Node
	t        *testing.T
	sessions model.Map[string] // values with a TTL
	notes    model.Map[string] // values without one
}

const clockSessions = 20

func joinWithClock(t *testing.T, c *gossiptest.Cluster, cfg gossip.Config, ahead time.Duration) *clockNode {
	testhook.SetClock(&cfg, skewedClock(ahead))
	n := &clockNode{Node: c.JoinWith(cfg), t: t}
	fixture.Must(t, n.Attach("sessions", &n.sessions))
	fixture.Must(t, n.Attach("notes", &n.notes))
	return n
}

// startRightServers starts a cluster whose clocks are right.
func startRightServers(t *testing.T, count int) (c *gossiptest.Cluster, all []*clockNode) {
	c = gossiptest.Start(t)
	for i := range count {
		all = append(all, joinWithClock(t, c, gossip.Config{Name: fmt.Sprint("server", i)}, 0))
	}
	return c, all
}

// startSkewedDevice starts a lone node. It writes a note, which commits it to its own time.
func startSkewedDevice(t *testing.T, cfg gossip.Config, ahead time.Duration) *clockNode {
	n := joinWithClock(t, gossiptest.Start(t), cfg, ahead)
	fixture.Must(t, n.notes.Set(t.Context(), cfg.Name, "note"))
	return n
}

func (n *clockNode) addSessions(ttl time.Duration) {
	for i := range clockSessions {
		fixture.Must(n.t, n.sessions.SetTTL(n.t.Context(), fmt.Sprint(i), "session", ttl))
	}
}

func (n *clockNode) wantSessions(want int) {
	n.t.Helper()
	if got := n.sessions.Len(); got != want {
		n.t.Errorf("%s has %d sessions, want %d", n.Status().Self.Node, got, want)
	}
}

func (n *clockNode) wantCollected(want uint64) {
	n.t.Helper()
	if s := n.Status(); s.Stats.Collected < want {
		n.t.Errorf("%s has collected %d updates, want %d: %v", s.Self.Node, s.Stats.Collected, want, s.Waiting)
	}
}

// stayConnected opens a live stream to a server, and returns a function that ends it.
func (n *clockNode) stayConnected(server *gossip.Node, asClient bool) (stop func()) {
	ctx, stop := context.WithCancel(n.t.Context())
	near, far := net.Pipe()

	// A canceled Sync may wait briefly to send its last frame, and virtual time stops with the test.
	var calls sync.WaitGroup
	n.t.Cleanup(calls.Wait)
	calls.Go(func() { server.Sync(ctx, far, gossip.SyncConfig{Live: true, Client: asClient}) })
	calls.Go(func() { n.Sync(ctx, near, gossip.SyncConfig{Live: true}) })
	return stop
}

// syncOnce syncs with a server as its client.
func (n *clockNode) syncOnce(server *gossip.Node, cfg gossip.SyncConfig, limit time.Duration) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), limit)
	defer cancel()

	near, far := net.Pipe()
	served := make(chan error, 1)
	go func() { served <- server.Sync(ctx, far, gossip.SyncConfig{Client: true}) }()
	fixture.Must(n.t, n.Sync(ctx, near, cfg))
	fixture.Must(n.t, <-served)
}

// The writer has left, so a device that collected the sessions would also prune their replica.
func TestFastDeviceErasesNothing(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, tc := range map[string]struct {
		servers    int
		ahead      time.Duration
		asClient   bool
		viaRelay   bool
		deadMargin int64
	}{
		"client":      {servers: 3, ahead: 8 * time.Minute, asClient: true},
		"stream peer": {servers: 3, ahead: 8 * time.Minute},
		"lone server": {servers: 1, ahead: 24 * time.Hour, asClient: true},
		"relay":       {servers: 2, ahead: time.Hour, asClient: true, viaRelay: true},
		"poll":        {servers: 2, ahead: 8 * time.Minute, asClient: true, deadMargin: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, servers := startRightServers(t, tc.servers)
				writer := joinWithClock(t, c, gossip.Config{Name: "writer"}, 0)
				writer.addSessions(5 * time.Minute)
				fixture.Must(t, writer.Leave(t.Context()))

				entry := servers[0].Node
				if tc.viaRelay {
					entry = c.Join("relay")
				}
				cfg := gossip.Config{Name: "device", DeadMargin: tc.deadMargin}
				startSkewedDevice(t, cfg, tc.ahead).stayConnected(entry, tc.asClient)

				time.Sleep(4*time.Minute + 50*time.Second)
				for _, s := range servers {
					s.wantSessions(clockSessions)
				}

				time.Sleep(90 * time.Second)
				for _, s := range servers {
					s.wantSessions(0)
					s.wantCollected(clockSessions)
				}
			})
		})
	}
}

// A member expires the sessions while it is alone. It gets them back once its clock is right.
func TestFastMemberErasesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, servers := startRightServers(t, 3)
		cfg := gossip.Config{Name: "fast", Dir: t.TempDir()}
		fast := joinWithClock(t, c, cfg, 8*time.Minute)
		servers[2].addSessions(6 * time.Minute)
		c.Agree()
		fixture.Must(t, servers[2].Leave(t.Context()))

		c.Partition([]string{"server0", "server1"}, []string{"fast"})
		fixture.Must(t, fast.Close())
		fast = joinWithClock(t, c, cfg, 8*time.Minute)
		time.Sleep(30 * time.Second)
		fast.wantSessions(0)

		c.Heal()
		time.Sleep(4 * time.Minute)
		servers[0].wantSessions(clockSessions)

		fixture.Must(t, fast.Close())
		joinWithClock(t, c, cfg, 0).wantSessions(clockSessions)
	})
}

// The servers never write, so the device's data does not show that they exist.
func TestRestartedDeviceRemembersServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, servers := startRightServers(t, 3)
		cfg := gossip.Config{Name: "device", Dir: t.TempDir()}
		device := startSkewedDevice(t, cfg, 0)
		device.addSessions(5 * time.Minute)
		device.syncOnce(servers[0].Node, gossip.SyncConfig{}, time.Minute)
		fixture.Must(t, device.Close())

		device = startSkewedDevice(t, cfg, 8*time.Minute)
		time.Sleep(time.Minute)
		device.stayConnected(servers[0].Node, true)
		time.Sleep(2 * time.Minute)
		servers[0].wantSessions(clockSessions)
	})
}

// After a power failure, the member with the wrong clock starts first, and one member stays down.
// The next member to start adopts the wrong time.
func TestRestartBesideWrongClock(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, ahead := range []time.Duration{time.Hour, -time.Hour} {
		t.Run(ahead.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { restartBesideWrongClock(t, ahead) })
		})
	}
}

func restartBesideWrongClock(t *testing.T, ahead time.Duration) {
	c := gossiptest.Start(t)
	dirs := map[string]string{"a": t.TempDir(), "b": t.TempDir(), "wrong": t.TempDir()}
	join := func(name string, ahead time.Duration) *clockNode {
		return joinWithClock(t, c, gossip.Config{Name: name, Dir: dirs[name]}, ahead)
	}
	before := []*clockNode{join("a", 0), join("b", 0), join("wrong", 0)}
	before[0].addSessions(10 * time.Minute)
	c.Agree()
	for _, n := range before {
		fixture.Must(t, n.Close())
	}

	wrong := join("wrong", ahead)
	fixture.Must(t, wrong.notes.Set(t.Context(), "wrong", "note"))
	a := join("a", 0)
	time.Sleep(2 * time.Minute)
	a.wantSessions(clockSessions)
	fixture.Must(t, a.sessions.SetTTL(t.Context(), "new", "session", 3*time.Minute))

	b := join("b", 0)
	time.Sleep(2 * time.Minute)
	a.wantSessions(clockSessions + 1)
	b.wantSessions(clockSessions + 1)
}

// Slow clients cannot outvote a server. They adopt its time, even if it has never written.
func TestClientsAdoptServersTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, servers := startRightServers(t, 1)
		var device *clockNode
		for i := range 3 {
			device = startSkewedDevice(t, gossip.Config{Name: fmt.Sprint("device", i)}, -24*time.Hour)
			device.stayConnected(servers[0].Node, true)
		}
		time.Sleep(10 * time.Second)

		device.addSessions(time.Minute)
		time.Sleep(50 * time.Second)
		servers[0].wantSessions(clockSessions)
		if ahead := servers[0].Status().ClockAhead; ahead != 0 {
			t.Errorf("the server's ClockAhead = %v, want 0", ahead)
		}
	})
}

// After one write from a day ahead, all timestamps are that far ahead, so a new node holds them.
func TestSyncWaitsForFutureWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, servers := startRightServers(t, 1)
		server := servers[0]
		fast := startSkewedDevice(t, gossip.Config{Name: "fast"}, 24*time.Hour)
		fast.syncOnce(server.Node, gossip.SyncConfig{}, 2*time.Second) // a lone server holds nothing
		if server.notes.Len() != 1 {
			t.Fatal("the server lacks the fast device's write")
		}
		server.addSessions(time.Hour)

		for name, cfg := range map[string]gossip.SyncConfig{"client": {}, "follower": {ReadOnly: true}} {
			device := startSkewedDevice(t, gossip.Config{Name: name}, 0)
			device.syncOnce(server.Node, cfg, 15*time.Second)
			device.wantSessions(clockSessions)
		}

		var dump bytes.Buffer
		fixture.Must(t, server.Sync(t.Context(), &dump, gossip.SyncConfig{WriteOnly: true}))
		reader := startSkewedDevice(t, gossip.Config{Name: "reader"}, 0)
		fixture.Must(t, reader.Sync(t.Context(), &dump, gossip.SyncConfig{ReadOnly: true}))
		reader.wantSessions(clockSessions)

		joinWithClock(t, c, gossip.Config{Name: "member"}, 0).wantSessions(clockSessions)
	})
}

// By the device's clock, the servers' reports are stale once RemoveAfter has passed since its
// write.
func TestConnectedFastClientAllowsCollection(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		_, servers := startRightServers(t, 3)
		device := startSkewedDevice(t, gossip.Config{Name: "device"}, time.Hour)
		device.stayConnected(servers[0].Node, true)
		time.Sleep(12 * time.Minute)

		fixture.Must(t, servers[0].notes.Delete(t.Context(), "device"))
		time.Sleep(90 * time.Second)
		for _, s := range servers {
			s.wantCollected(1)
		}
	})
}

// The device's last report is later than its exclusion, and must not keep it a member.
func TestDepartedFastClientAllowsCollection(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		_, servers := startRightServers(t, 3)
		servers[0].addSessions(2 * time.Minute)
		device := startSkewedDevice(t, gossip.Config{Name: "device"}, time.Hour)

		// The second visit comes while the sessions are held for the absent device.
		stop := device.stayConnected(servers[0].Node, true)
		time.Sleep(time.Minute)
		stop()
		time.Sleep(8 * time.Minute)
		device.syncOnce(servers[1].Node, gossip.SyncConfig{}, time.Minute)

		time.Sleep(5 * time.Minute)
		for _, s := range servers {
			s.wantCollected(clockSessions)
		}
	})
}
