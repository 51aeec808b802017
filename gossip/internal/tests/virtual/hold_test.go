//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A holdCluster has synced nodes without directories, on which tests check for how long tombstones are held.
type holdCluster struct {
	t     *testing.T
	net   *memnet.Network
	opts  []fixture.Option
	nodes map[string]*fixture.Node
}

// newHoldCluster starts one node for each letter of names.
func newHoldCluster(t *testing.T, names string, opts ...fixture.Option) *holdCluster {
	net := memnet.New(memnet.Config{DetectAfter: 5 * time.Second, Faults: memnet.Faults{MinDelay: time.Millisecond}})
	c := &holdCluster{t: t, net: net, opts: opts, nodes: map[string]*fixture.Node{}}
	for name := range strings.SplitSeq(names, "") {
		c.start(name)
	}
	return c
}

func (c *holdCluster) start(name string) *fixture.Node {
	n := fixture.Start(c.t, c.net, name, c.opts...)
	fixture.Must(c.t, n.Synced(c.t.Context()))
	c.nodes[name] = n
	time.Sleep(5 * time.Second)
	return n
}

// deploy restarts the named nodes one at a time, so that they forget what they have seen.
func (c *holdCluster) deploy(names ...string) {
	for _, name := range names {
		fixture.Must(c.t, c.nodes[name].Leave(c.t.Context()))
		time.Sleep(time.Second)
		c.start(name)
	}
}

// writeThenDelete writes a key on a node that is cut off, and then deletes it on another one.
func (c *holdCluster) writeThenDelete(writer, deleter string) {
	c.nodes[writer].Set(c.t, "job", "running")
	time.Sleep(20 * time.Second)
	c.nodes[deleter].Delete(c.t, "job")
}

// mustStayDeletedAfter ends the partition after d, and checks that the delete has won.
func (c *holdCluster) mustStayDeletedAfter(d time.Duration) {
	c.t.Helper()
	time.Sleep(d)
	c.net.Heal()
	time.Sleep(time.Minute)
	c.mustStayDeleted()
}

func (c *holdCluster) mustStayDeleted() {
	c.t.Helper()
	for name, n := range c.nodes {
		if value, ok := n.Map.Get("job"); ok {
			c.t.Errorf("%s has the deleted key again, with the value %q", name, value)
		}
	}
}

// mustCollectSoon checks that nothing holds back a new tombstone, and then calls
// mustOnlyReserveFor.
func (c *holdCluster) mustCollectSoon(name string, away ...string) {
	c.t.Helper()
	c.nodes[name].Delete(c.t, "probe")
	time.Sleep(time.Minute)
	c.mustOnlyReserveFor(name, away...)
}

// mustOnlyReserveFor checks that a node has tombstones only in its reserve, and only if some nodes
// are away.
func (c *holdCluster) mustOnlyReserveFor(name string, away ...string) {
	c.t.Helper()
	n := c.nodes[name]
	s := n.Status()
	if !collected(n) {
		c.t.Errorf("%s still has %d tombstones, of which %d are in the reserve: %q", name, tombstones(n), s.Reserve.Tombstones, s.Waiting)
	}
	if !slices.Equal(s.Reserve.Nodes, away) || (s.Reserve.Tombstones > 0) != (len(away) > 0) {
		c.t.Errorf("%s has the reserve %+v, want tombstones for %q", name, s.Reserve, away)
	}
}

const manyDeletes = 2000

// fillWithTombstones makes the data of the cluster mostly dead.
func (c *holdCluster) fillWithTombstones(name string) {
	for i := range manyDeletes {
		c.nodes[name].Delete(c.t, fmt.Sprintf("%01000d", i))
	}
}

// A delete beats the earlier write of a node that is cut off, although no remaining process saw that node fail.
func TestHoldOutlastsDeploy(t *testing.T) {
	for _, tt := range []struct {
		name   string
		nodes  string
		cutOff []string
		before func(*holdCluster)
	}{
		{name: "never wrote", nodes: "abc", cutOff: []string{"c"}, before: func(*holdCluster) {}},
		{name: "no majority", nodes: "abcd", cutOff: []string{"c", "d"}, before: func(*holdCluster) {}},
		{name: "silent since a restart", nodes: "abc", cutOff: []string{"c"}, before: func(c *holdCluster) {
			c.deploy("c")
			time.Sleep(2 * defaultRemoveAfter)
		}},
		{name: "failed again before its readmission", nodes: "abc", cutOff: []string{"c"}, before: func(c *holdCluster) {
			c.net.Partition([]string{"c"})
			time.Sleep(2 * defaultRemoveAfter)
			c.net.SetLink("a", "c", memnet.Faults{Loss: 1, Streams: true}) // so that it cannot catch up
			c.net.SetLink("b", "c", memnet.Faults{Loss: 1, Streams: true})
			c.net.Heal()
			time.Sleep(20 * time.Second)
			c.net.Partition([]string{"c"})
			c.net.SetLink("a", "c", memnet.Faults{})
			c.net.SetLink("b", "c", memnet.Faults{})
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newHoldCluster(t, tt.nodes)
				tt.before(c)
				c.net.Partition(tt.cutOff)
				c.writeThenDelete("c", "a")
				c.deploy("a", "b")
				c.mustStayDeletedAfter(defaultRemoveAfter - 2*time.Minute)
			})
		})
	}
}

// Only the stores show that the absent node has run since it left, because it has not written, and reports are not stored.
func TestHoldOutlastsRestartOfAllOthers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dirs := t.TempDir()
		c := newHoldCluster(t, "abc", func(cfg *gossip.Config) { cfg.Dir = filepath.Join(dirs, cfg.Name) })
		c.deploy("c")
		time.Sleep(time.Hour)
		c.net.Partition([]string{"c"})
		c.writeThenDelete("c", "a")
		fixture.Must(t, c.nodes["a"].Confirm(t.Context(), 2))
		fixture.Must(t, errors.Join(c.nodes["a"].Close(), c.nodes["b"].Close()))
		for _, name := range []string{"a", "b", "d"} {
			c.start(name)
		}
		c.mustStayDeletedAfter(5 * time.Minute)
	})
}

// The hold ends on a process that knows of the failure only from others. The reserve takes over,
// unless the node is retired.
func TestHoldEnds(t *testing.T) {
	for name, end := range map[string]func(*holdCluster){
		"after RemoveAfter": func(c *holdCluster) {
			c.deploy("a", "b")
			time.Sleep(defaultRemoveAfter)
			c.mustCollectSoon("a", "c")
			fixture.Must(c.t, c.nodes["a"].Retire(c.t.Context(), "c"))
		},
		"retired before the deploy": func(c *holdCluster) {
			fixture.Must(c.t, c.nodes["a"].Retire(c.t.Context(), "c"))
			c.deploy("a", "b")
		},
		"retired after the deploy": func(c *holdCluster) {
			c.deploy("a", "b")
			fixture.Must(c.t, c.nodes["a"].Retire(c.t.Context(), "c"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newHoldCluster(t, "abc")
				c.deploy("c")
				c.net.Crash("c")
				time.Sleep(20 * time.Second)
				end(c)
				c.mustCollectSoon("a")
			})
		})
	}
}

// ExcludeAfter has waited for longer than RemoveAfter, so no hold follows it, not even on a later process.
func TestNoHoldAfterForcedExclusion(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newHoldCluster(t, "abc", func(cfg *gossip.Config) { cfg.ExcludeAfter = defaultRemoveAfter })
		c.net.Crash("b")
		c.net.Crash("c")
		time.Sleep(defaultRemoveAfter + time.Minute)
		c.start("d")
		c.mustCollectSoon("d", "b", "c")
	})
}

func TestNoHoldForNodeThatLeftWithoutHandoff(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newHoldCluster(t, "ab")
		endpoint, err := c.net.Join("c")
		fixture.Must(t, err)
		n, err := gossip.Start(t.Context(), gossip.Config{Name: "c", Transport: endpoint})
		fixture.Must(t, err)
		defer n.Close()
		fixture.Must(t, n.Synced(t.Context()))
		fixture.Must(t, endpoint.Close(t.Context())) // announces the departure, but retires nothing
		c.mustCollectSoon("a", "c")
	})
}

// A node that never synced cannot make the others keep more than their reserves.
func TestNoHoldForNodeThatNeverSynced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newHoldCluster(t, "ab")
		for i := range 20 {
			c.nodes["a"].Set(t, fmt.Sprint("file", i), strings.Repeat("v", 10_000))
		}
		c.net.SetBandwidth("c", 200_000)
		for range 3 {
			fixture.Start(t, c.net, "c")
			time.Sleep(2 * time.Second)
			c.net.Crash("c")
			time.Sleep(10 * time.Second)
		}
		c.fillWithTombstones("a")
		time.Sleep(time.Minute)
		c.mustOnlyReserveFor("a", "c")
	})
}

// A node that returns just in time may need much longer to deliver its writes.
func TestHoldForReturningMember(t *testing.T) {
	t.Run("excluded", func(t *testing.T) { testHoldForReturningMember(t, "abc", "c") })
	t.Run("no majority", func(t *testing.T) { testHoldForReturningMember(t, "abcd", "c", "d") })
}

func testHoldForReturningMember(t *testing.T, names string, cutOff ...string) {
	bubble.Test(t, func(t *testing.T) {
		c := newHoldCluster(t, names)
		c.net.Partition(cutOff[:1], cutOff[1:])
		for i := range 200 {
			c.nodes["c"].Set(t, fmt.Sprint("result", i), strings.Repeat("v", 2000))
		}
		c.fillWithTombstones("a") // first, so that c also receives the delete late
		c.writeThenDelete("c", "a")
		time.Sleep(defaultRemoveAfter - 30*time.Second)
		c.net.SetBandwidth("c", 16_000)
		c.net.Heal()
		time.Sleep(2 * time.Minute)
		if left := tombstones(c.nodes["a"]); left <= manyDeletes {
			t.Errorf("while c is catching up, a has %d tombstones, want all %d", left, manyDeletes+1)
		}
		c.net.SetBandwidth("c", 0)
		time.Sleep(time.Minute)
		c.mustStayDeleted()
	})
}

// A follower repeats the collections of its upstream, but not while one of its own members is away.
func TestFollowerHoldsTombstones(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		there, here := newHoldCluster(t, "uvwx"), newHoldCluster(t, "abc")
		end := startOneWay(t, there.nodes["u"], here.nodes["a"])
		defer end()
		here.net.Partition([]string{"c"})
		here.nodes["c"].Set(t, "job", "running")
		time.Sleep(20 * time.Second)
		there.nodes["u"].Delete(t, "job")
		there.fillWithTombstones("u")
		time.Sleep(5 * time.Minute)
		if left := tombstones(here.nodes["a"]); left <= manyDeletes {
			t.Errorf("during the outage, the follower has %d tombstones, want all %d", left, manyDeletes+1)
		}
		here.net.Heal()
		time.Sleep(time.Minute)
		here.mustStayDeleted()
		if left := tombstones(here.nodes["a"]); left > 0 {
			t.Errorf("after the outage, the follower still has %d tombstones: %q", left, here.nodes["a"].Status().Waiting)
		}
	})
}

// Followers exclude the upstream's writers like failed members, but hold no tombstones for them.
func TestNoHoldForWritersOfUpstream(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		there, here := newHoldCluster(t, "uvw"), newHoldCluster(t, "abcd")
		end := startOneWay(t, there.nodes["u"], here.nodes["a"])
		defer end()
		there.nodes["v"].Delete(t, "job")
		time.Sleep(2 * time.Minute)
		for name, n := range here.nodes {
			if left := tombstones(n); left > 0 {
				t.Errorf("%s still has %d tombstones: %q", name, left, n.Status().Waiting)
			}
		}
	})
}

// The tombstones that are held for a failed member don't fill a quota that suits the healthy cluster.
func TestHoldLeavesRoomInQuota(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newHoldCluster(t, "abc")
		var jobs model.Map[string]
		fixture.Must(t, c.nodes["a"].AttachWith("jobs", &jobs, gossip.SpaceConfig{MaxBytes: 2 << 20}))
		c.net.Crash("c")
		for i := range 3000 {
			key := fmt.Sprintf("%01000d", i)
			fixture.Must(t, errors.Join(jobs.Set(t.Context(), key, "queued"), jobs.Delete(t.Context(), key)))
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// Held tombstones must not start to count toward the quota again, whatever happens later in the outage.
func TestHeldTombstonesStayOutOfQuota(t *testing.T) {
	quota := gossip.SpaceConfig{MaxBytes: 2 << 20}
	reattach := func(c *holdCluster, n *fixture.Node) *model.Map[string] {
		jobs := new(model.Map[string])
		fixture.Must(c.t, n.AttachWith("jobs", jobs, quota))
		return jobs
	}
	addLiveData := func(c *holdCluster) {
		for i := range 40 {
			c.nodes["a"].Set(c.t, fmt.Sprint(i), strings.Repeat("v", 100_000))
		}
		time.Sleep(30 * time.Second)
	}
	for name, event := range map[string]func(c *holdCluster, jobs *model.Map[string]) *model.Map[string]{
		"live data grows": func(c *holdCluster, jobs *model.Map[string]) *model.Map[string] {
			addLiveData(c)
			return jobs
		},
		"majority is lost": func(c *holdCluster, jobs *model.Map[string]) *model.Map[string] {
			c.net.Partition([]string{"a"})
			time.Sleep(30 * time.Second)
			return jobs
		},
		"space is attached later": func(c *holdCluster, _ *model.Map[string]) *model.Map[string] {
			return reattach(c, c.nodes["b"])
		},
		"new node gets the tombstones": func(c *holdCluster, _ *model.Map[string]) *model.Map[string] {
			addLiveData(c)
			jobs := reattach(c, fixture.Start(c.t, c.net, "d"))
			time.Sleep(30 * time.Second)
			return jobs
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newHoldCluster(t, "abc")
				jobs := reattach(c, c.nodes["a"])
				c.net.Crash("c")
				for i := range 600 {
					key := fmt.Sprintf("%04000d", i)
					fixture.Must(t, jobs.Delete(t.Context(), key))
					time.Sleep(100 * time.Millisecond)
				}
				jobs = event(c, jobs)
				fixture.Must(t, jobs.Set(t.Context(), "job", "queued"))
			})
		})
	}
}

// A member that returns receives the held tombstones at once, and can write before the next round of collection.
func TestReturningMemberHasRoomInQuota(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newHoldCluster(t, "abc")
		var jobs, returning model.Map[string]
		fixture.Must(t, c.nodes["a"].Attach("jobs", &jobs))
		fixture.Must(t, c.nodes["c"].AttachWith("jobs", &returning, gossip.SpaceConfig{MaxBytes: 2 << 20}))
		c.net.Partition([]string{"c"})
		for i := range 700 {
			fixture.Must(t, jobs.Delete(t.Context(), fmt.Sprintf("%04000d", i)))
			time.Sleep(100 * time.Millisecond)
		}
		c.net.Heal()
		fixture.Must(t, c.nodes["c"].Await(t.Context(), c.nodes["a"].Token()))
		fixture.Must(t, returning.Set(t.Context(), "job", "queued"))

		// Retiring a member would free nothing that counts, so the error must not suggest it.
		var err error
		for i := 0; err == nil; i++ {
			err = returning.Set(t.Context(), fmt.Sprint(i), strings.Repeat("v", 700_000))
		}
		if !errors.Is(err, gossip.ErrQuota) || strings.Contains(err.Error(), "retire") {
			t.Errorf("got %v, want ErrQuota without advice to retire a node", err)
		}
	})
}

// An expired value hides an earlier write until the dead data exceeds Config.DeadMargin. Tombstones stay in both cases.
func TestDeadMargin(t *testing.T) {
	for margin, wantsKept := range map[int64]bool{0: false, 1 << 30: true} {
		bubble.Test(t, func(t *testing.T) {
			c := newHoldCluster(t, "abc", func(cfg *gossip.Config) { cfg.DeadMargin = margin })
			a := c.nodes["a"]
			c.net.Partition([]string{"c"})
			c.writeThenDelete("c", "a")
			c.nodes["c"].Set(t, "session", "valid")
			time.Sleep(time.Second)
			fixture.Must(t, a.Map.SetTTL(t.Context(), "session", strings.Repeat("v", 600_000), time.Second))
			fixture.Must(t, a.Map.SetTTL(t.Context(), "page", strings.Repeat("v", 600_000), time.Second))
			time.Sleep(2 * time.Minute)
			if kept := a.Status().Spaces[0].Expired > 0; kept != wantsKept {
				t.Errorf("DeadMargin %d: expired values are kept = %t, want %t", margin, kept, wantsKept)
			}
			c.net.Heal()
			time.Sleep(time.Minute)
			c.mustStayDeleted()
			if _, isBack := a.Map.Get("session"); isBack && wantsKept {
				t.Errorf("DeadMargin %d: the earlier write has replaced the expired value", margin)
			}
		})
	}
}
