//go:build long || race

package scenarios

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A settableClock is a wall clock that can be set while its node runs.
type settableClock struct{ ahead atomic.Int64 }

func (c *settableClock) Shows(now time.Time) time.Time { return now.Add(time.Duration(c.ahead.Load())) }
func (c *settableClock) set(ahead time.Duration)       { c.ahead.Store(int64(ahead)) }

// A clockPair is a cluster of two, in which neither clock can be outvoted.
type clockPair struct {
	t            *testing.T
	cluster      *gossiptest.Cluster
	right, wrong *clockNode
	rightConfig  gossip.Config
	wrongConfig  gossip.Config
	clock        settableClock // of the wrong node
}

// newClockPair starts the node whose clock is right.
func newClockPair(t *testing.T) *clockPair {
	p := &clockPair{t: t, cluster: gossiptest.Start(t)}
	p.rightConfig = gossip.Config{Name: "right", Dir: t.TempDir()}
	p.wrongConfig = gossip.Config{Name: "wrong", Dir: t.TempDir()}
	p.startRight()
	return p
}

func (p *clockPair) startRight() { p.right = joinWithClock(p.t, p.cluster, p.rightConfig, 0) }

func (p *clockPair) startWrong(ahead time.Duration) {
	p.clock.set(ahead)
	testhook.SetClock(&p.wrongConfig, &p.clock)
	p.wrong = &clockNode{Node: p.cluster.JoinWith(p.wrongConfig), t: p.t}
	fixture.Must(p.t, p.wrong.Attach("sessions", &p.wrong.sessions))
	fixture.Must(p.t, p.wrong.Attach("notes", &p.wrong.notes))
}

// split starts the wrong node, which writes by its own clock before it meets the other.
func (p *clockPair) split(ahead time.Duration) {
	p.cluster.Partition([]string{"right"})
	p.startWrong(ahead)
	fixture.Must(p.t, p.wrong.notes.Set(p.t.Context(), "wrong", "note"))
	p.cluster.Heal()
	time.Sleep(time.Minute)
}

// restartRight stops the right node for a minute.
func (p *clockPair) restartRight(stop func() error) {
	fixture.Must(p.t, stop())
	time.Sleep(time.Minute)
	p.startRight()
}

func (p *clockPair) leaveRight() error { return p.right.Leave(p.t.Context()) }

// wantFreed checks that the node retains no session, and no tombstone.
func (n *clockNode) wantFreed() {
	n.t.Helper()
	s := n.Status()
	for _, space := range s.Spaces {
		if space.Tombstones > 0 || (space.Space == "sessions" && space.Updates > 0) {
			n.t.Errorf("%s retains dead updates: %+v, %v", s.Self.Node, space, s.Waiting)
		}
	}
}

func TestFastMemberOfTwoErasesNothing(t *testing.T) {
	const ahead = time.Hour
	for name, disturb := range map[string]func(*clockPair){
		"it has written": func(p *clockPair) { p.split(ahead) },
		"it jumps": func(p *clockPair) {
			p.split(0)
			p.clock.set(ahead)
		},
		"it has a directory": func(p *clockPair) {
			p.split(0)
			fixture.Must(p.t, p.wrong.Close())
			p.split(ahead)
		},
		"it is renamed": func(p *clockPair) {
			for i := range 3 {
				p.wrongConfig = gossip.Config{Name: fmt.Sprint("wrong", i)}
				p.split(ahead)
				if i < 2 {
					fixture.Must(p.t, p.wrong.Close())
					defer func() { fixture.Must(p.t, p.right.Retire(p.t.Context(), fmt.Sprint("wrong", i))) }()
				}
			}
		},
		"the other restarts": func(p *clockPair) {
			p.split(ahead)
			p.restartRight(p.right.Close)
		},
		"the other leaves and returns": func(p *clockPair) {
			p.split(ahead)
			p.restartRight(p.leaveRight)
		},
		"it has adopted the time, and the other leaves and returns": func(p *clockPair) {
			p.startWrong(ahead)
			time.Sleep(time.Minute)
			p.restartRight(p.leaveRight)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newClockPair(t)
				fixture.Must(t, p.right.notes.Set(t.Context(), "old", "note"))
				p.right.addSessions(8 * time.Minute)
				end := time.Now().Add(8 * time.Minute)
				disturb(p)
				time.Sleep(time.Minute)

				// The hold of updates from the far future does not apply.
				fixture.Must(t, p.wrong.notes.Delete(t.Context(), "old"))
				time.Sleep(2 * time.Second)
				if _, ok := p.right.notes.Get("old"); ok {
					t.Error("a delete has not arrived after 2 seconds")
				}

				time.Sleep(time.Until(end) - 3*time.Second)
				p.right.wantSessions(clockSessions)
				p.right.wantCollected(1)
				time.Sleep(6 * time.Second)
				p.right.wantSessions(0)

				p.clock.set(0)
				time.Sleep(2 * time.Minute)
				p.cluster.Agree()
				p.right.wantFreed()
				p.wrong.wantFreed()
			})
		})
	}
}

// The sessions outlast the correction of the slow clock, whichever node writes them.
func TestSlowMemberOfTwoErasesNothing(t *testing.T) {
	for name, chooseWriter := range map[string]func(*clockPair) *clockNode{
		"slow node writes":  func(p *clockPair) *clockNode { return p.wrong },
		"right node writes": func(p *clockPair) *clockNode { return p.right },
		"right node restarts and writes": func(p *clockPair) *clockNode {
			p.restartRight(p.right.Close)
			time.Sleep(10 * time.Second)
			return p.right
		},
		"both restart, and slow node writes": func(p *clockPair) *clockNode {
			fixture.Must(p.t, p.wrong.Close())
			p.restartRight(p.right.Close)
			p.startWrong(-time.Hour)
			time.Sleep(10 * time.Second)
			return p.wrong
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newClockPair(t)
				fixture.Must(t, p.right.notes.Set(t.Context(), "right", "note"))
				p.split(-time.Hour)
				chooseWriter(p).addSessions(2 * time.Minute)

				time.Sleep(time.Minute)
				p.clock.set(0)
				time.Sleep(57 * time.Second)
				p.right.wantSessions(clockSessions)
				p.wrong.wantSessions(clockSessions)

				time.Sleep(2 * time.Minute)
				p.right.wantFreed()
				p.wrong.wantFreed()
			})
		})
	}
}

// The server does not set SyncConfig.Client. The laptop has enough names to seem like a majority.
func TestFastStreamPeerErasesNothing(t *testing.T) {
	for count := 1; count <= 3; count++ {
		t.Run(fmt.Sprint(count, " servers"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, servers := startRightServers(t, count)
				servers[0].addSessions(3 * time.Minute)
				end := time.Now().Add(3 * time.Minute)

				for i := range count + 1 {
					laptop := startSkewedDevice(t, gossip.Config{Name: fmt.Sprint("laptop", i)}, time.Hour)
					stop := laptop.stayConnected(servers[0].Node, false)
					time.Sleep(15 * time.Second)
					stop()
					time.Sleep(5 * time.Second)
					laptop.stayConnected(servers[0].Node, false)
				}

				time.Sleep(time.Until(end) - 3*time.Second)
				for _, s := range servers {
					s.wantSessions(clockSessions)
				}
				time.Sleep(2 * time.Minute)
				for _, s := range servers {
					s.wantFreed()
				}
			})
		})
	}
}

// A slow device adopts the time of a server that sets SyncConfig.Client, or has a majority.
func TestSlowStreamPeerErasesNothing(t *testing.T) {
	for name, tc := range map[string]struct {
		servers  int
		asClient bool
		wantLate int // the sessions that the device shows after their TTL
	}{
		"lone server":   {servers: 1, wantLate: clockSessions},
		"client of two": {servers: 2, asClient: true},
		"three servers": {servers: 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, servers := startRightServers(t, tc.servers)
				fixture.Must(t, servers[0].notes.Set(t.Context(), "server", "note"))
				time.Sleep(10 * time.Second)
				device := startSkewedDevice(t, gossip.Config{Name: "device"}, -time.Hour)
				device.stayConnected(servers[0].Node, tc.asClient)
				time.Sleep(5 * time.Second)

				device.addSessions(time.Minute)
				time.Sleep(57 * time.Second)
				servers[0].wantSessions(clockSessions)
				time.Sleep(6 * time.Second)
				servers[0].wantSessions(0)
				device.wantSessions(tc.wantLate)
			})
		})
	}
}

// An empty node adopts the time of its first peer, but its sessions outlast that time.
func TestSlowFirstPeerErasesNothing(t *testing.T) {
	for count := 1; count <= 2; count++ {
		t.Run(fmt.Sprint(count, " stream peers"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, servers := startRightServers(t, 1)
				var stops []func()
				for i := range count {
					laptop := startSkewedDevice(t, gossip.Config{Name: fmt.Sprint("laptop", i)}, -time.Hour)
					fixture.Must(t, laptop.notes.Set(t.Context(), "laptop", "note"))
					stops = append(stops, laptop.stayConnected(servers[0].Node, false))
					time.Sleep(10 * time.Second)
				}

				servers[0].addSessions(2 * time.Minute)
				for _, stop := range stops {
					stop()
				}
				time.Sleep(117 * time.Second)
				servers[0].wantSessions(clockSessions)
				time.Sleep(6 * time.Second)
				servers[0].wantSessions(0)
			})
		})
	}

	t.Run("member", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			p := newClockPair(t)
			p.split(-time.Hour)
			p.right.addSessions(2 * time.Minute)
			p.clock.set(0)
			time.Sleep(117 * time.Second)
			p.right.wantSessions(clockSessions)
			time.Sleep(6 * time.Second)
			p.right.wantSessions(0)
		})
	})
}

// A device that excludes its server is a majority by itself, but remembers the server's time.
func TestFastDeviceWithExcludeAfterCollectsNoLiveValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, servers := startRightServers(t, 1)
		servers[0].addSessions(50 * time.Minute)
		device := startSkewedDevice(t, gossip.Config{Name: "device", ExcludeAfter: 10 * time.Minute}, time.Hour)
		stop := device.stayConnected(servers[0].Node, false)
		time.Sleep(30 * time.Second)
		stop()

		time.Sleep(40 * time.Minute)
		if n := device.Status().Stats.Collected; n >= clockSessions {
			t.Errorf("the device has collected %d updates before the sessions expired", n)
		}
		time.Sleep(25 * time.Minute)
		device.wantCollected(clockSessions)
	})
}

// The groups of a split cluster follow the rule of their nodes.
func TestGroupInSplitCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newClockPair(t)
		fixture.Must(t, p.right.notes.Set(t.Context(), "right", "note"))
		p.split(-time.Hour)
		reader := p.right.joinGroup()
		writer := p.wrong.joinGroup()
		time.Sleep(10 * time.Second)

		writer.addSessions(time.Minute)
		time.Sleep(57 * time.Second)
		reader.wantSessions(clockSessions)
		time.Sleep(6 * time.Second)
		reader.wantSessions(0)
	})
}
