//go:build long || race

package virtual

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A voterCluster is a network on which tests check who has a majority.
type voterCluster struct {
	t       *testing.T
	net     *memnet.Network
	started int
}

func newVoterCluster(t *testing.T) *voterCluster {
	cfg := memnet.Config{DetectAfter: 5 * time.Second, RemoveAfter: time.Minute, Faults: memnet.Faults{MinDelay: 10 * time.Millisecond}}
	return &voterCluster{t: t, net: memnet.New(cfg)}
}

func (c *voterCluster) start(name string, opts ...fixture.Option) *fixture.Node {
	removeSoon := func(cfg *gossip.Config) { cfg.RemoveAfter = time.Minute }
	return fixture.Start(c.t, c.net, name, append(opts, removeSoon)...)
}

func (c *voterCluster) startSynced(name string, opts ...fixture.Option) *fixture.Node {
	n := c.start(name, opts...)
	fixture.Must(c.t, n.Synced(c.t.Context()))
	return n
}

// fill writes more than a canary can fetch in its lifetime.
func (c *voterCluster) fill(n *fixture.Node) {
	for i := range 20 {
		n.Set(c.t, fmt.Sprint("kept", i), strings.Repeat("v", 10_000))
	}
}

// crashCanaries starts processes under new names on slow lines, and crashes them together.
func (c *voterCluster) crashCanaries(count int, lifetime time.Duration, opts ...fixture.Option) {
	var names []string
	for range count {
		c.started++
		name := fmt.Sprint("canary", c.started)
		names = append(names, name)
		c.net.SetBandwidth(name, 200_000)
		c.start(name, opts...)
	}
	time.Sleep(lifetime)
	synctest.Wait()
	for _, name := range names {
		c.net.Crash(name)
	}
}

// collects reports whether n drops a new tombstone, or moves it to its reserve, within three
// minutes.
func (c *voterCluster) collects(n *fixture.Node) bool {
	n.Set(c.t, "probe", "v")
	n.Delete(c.t, "probe")
	time.Sleep(3 * time.Minute)
	return collected(n)
}

// Processes that crash before they have synced don't cost the majority, not even that of nodes that start later.
func TestUnsyncedProcessesDoNotVote(t *testing.T) {
	for _, tt := range []struct {
		name     string
		lifetime time.Duration
		tags     map[string]string
		hasDir   bool
	}{
		{name: "before any message"},
		{name: "during the catch-up", lifetime: 2 * time.Second},
		{name: "after a write", lifetime: 4 * time.Second, tags: map[string]string{"track": "canary"}},
		{name: "with an empty directory", lifetime: 2 * time.Second, hasDir: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newVoterCluster(t)
				a := c.startSynced("a")
				c.fill(a)
				c.crashCanaries(3, tt.lifetime, func(cfg *gossip.Config) {
					cfg.Tags = tt.tags
					if tt.hasDir {
						cfg.Dir = t.TempDir()
					}
				})
				if !c.collects(a) {
					t.Fatalf("a does not collect: %q", a.Status().Waiting)
				}
				b := c.startSynced("b")
				fixture.Must(t, a.Leave(t.Context()))
				if !c.collects(b) {
					t.Errorf("b does not collect: %q", b.Status().Waiting)
				}
			})
		})
	}
}

// A process that restarts from its directory has still never synced.
func TestUnsyncedRestartsDoNotVote(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newVoterCluster(t)
		a := c.startSynced("a")
		c.fill(a)
		dir := fixture.Dir(t.TempDir())
		for range 2 {
			c.net.SetBandwidth("canary", 200_000)
			canary := c.start("canary", dir, func(cfg *gossip.Config) { cfg.Tags = map[string]string{"track": "canary"} })
			time.Sleep(2 * time.Second)
			c.net.Crash("canary")
			_ = canary.Close() // its transport has failed
		}
		if !c.collects(a) {
			t.Errorf("a does not collect: %q", a.Status().Waiting)
		}
	})
}

// When Synced returns, the members count the node. A partition at that moment leaves only one majority.
func TestSyncedProcessVotes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newVoterCluster(t)
		a := c.startSynced("a")
		c.fill(a)
		b := c.start("b")
		c.startSynced("c")
		fixture.Must(t, b.Synced(t.Context()))
		c.net.Partition([]string{"a"}, []string{"b", "c"})
		if c.collects(a) {
			t.Error("a collects with one of three voters")
		}
		if !c.collects(b) {
			t.Errorf("b does not collect with two of three voters: %q", b.Status().Waiting)
		}
	})
}

func excludeAfterFiveMinutes(cfg *gossip.Config) { cfg.ExcludeAfter = 5 * time.Minute }

// Crashing processes look like a majority until their failures are detected. That does not restart ExcludeAfter.
func TestExcludeAfterOutlastsCrashLoop(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newVoterCluster(t)
		a := c.startSynced("a", excludeAfterFiveMinutes)
		c.startSynced("b")
		c.net.Crash("b")
		for range 5 {
			time.Sleep(time.Minute)
			c.crashCanaries(1, 0)
		}
		if !c.collects(a) {
			t.Errorf("a does not collect: %q", a.Status().Waiting)
		}
	})
}

// Partitions that are each shorter than ExcludeAfter don't add up.
func TestExcludeAfterRestartsWithMajority(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newVoterCluster(t)
		a := c.startSynced("a", excludeAfterFiveMinutes)
		c.startSynced("b")
		for i := range 3 {
			c.net.Partition([]string{"a"}, []string{"b"})
			time.Sleep(time.Minute)
			if c.collects(a) {
				t.Fatalf("a collects in partition %d, after four minutes", i)
			}
			c.net.Heal()
			time.Sleep(10 * time.Second)
		}
	})
}
