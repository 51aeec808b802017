//go:build long || race

// CI runs these tests only with the race detector.

package virtual

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// attachRegistrants starts a node with both spaces for each letter of names.
func attachRegistrants(t *testing.T, names string, opts ...fixture.Option) (*memnet.Network, map[string]*registrant) {
	t.Helper()
	network := memnet.New(memnet.Config{DetectAfter: testDetect})
	nodes := map[string]*registrant{}
	for name := range strings.SplitSeq(names, "") {
		nodes[name] = startRegistrant(t, network, name, opts...).attach(gossip.SpaceConfig{})
	}
	return network, nodes
}

// written returns the number of updates that the node has issued.
func (r *registrant) written() int {
	status := r.Status()
	return int(status.Vector.Version(status.Self))
}

// If the first node does not use the spaces, exactly one other node frees the values.
func TestPresenceIsFreedWithoutFirstNode(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, n := attachRegistrants(t, "bc")
		startRegistrant(t, network, "a")
		for _, name := range []string{"d", "e"} {
			gone := startRegistrant(t, network, name).attach(gossip.SpaceConfig{})
			gone.set("1", "k")
			time.Sleep(settleTime)
			before := n["c"].written()
			fixture.Must(t, gone.Close())
			time.Sleep(3 * testRemoveAfter)
			n["c"].retains(0)
			if got := n["c"].written() - before; got != 0 {
				t.Errorf("c wrote %d updates after %s failed, want 0", got, name)
			}
		}
	})
}

func TestPresenceSuccessorFitsInQuota(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		quota := gossip.SpaceConfig{MaxKeys: 2}
		network, a, b, _ := startRegistrants(t, quota)
		a.set("old", "i", "j")
		time.Sleep(settleTime)
		fixture.Must(t, a.Close())
		a = startRegistrant(t, network, "a")
		time.Sleep(settleTime)
		a.attach(quota).set("new", "j", "k")
		time.Sleep(settleTime)
		b.shows("a=new j@a=new k@a=new")
	})
}

// tendRecorder calls a function in each maintenance pass.
type tendRecorder struct {
	model.Map[string]
	tended func()
}

func (r *tendRecorder) Tend(context.Context) error {
	r.tended()
	return nil
}

// Other spaces are maintained while many entries are freed or restored.
func TestPresenceSharesMaintenance(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const entries = 3000
		network, n := attachRegistrants(t, "abc", func(c *gossip.Config) { c.Budget = 8 << 10 })
		n["a"].set("1", nodeNames(entries)...)
		time.Sleep(settleTime)
		for _, r := range []*registrant{n["a"], n["b"]} {
			last := r.written()
			fixture.Must(t, r.Attach("other", &tendRecorder{tended: func() {
				written := r.written()
				if written-last >= entries {
					t.Errorf("%s wrote %d updates between two passes, want fewer than %d", r.name, written-last, entries)
				}
				last = written
			}}))
		}
		network.Partition([]string{"a"})
		time.Sleep(testRemoveAfter + 2*settleTime)
		n["c"].retains(0)
		network.Heal()
		time.Sleep(2 * settleTime)
		n["c"].retains(entries + 1)
	})
}

// A delete holds whenever it was made, and whether or not the majority has freed the entry.
func TestPresenceDeletedInPartition(t *testing.T) {
	for _, retire := range []bool{false, true} {
		for _, length := range []time.Duration{settleTime, 4 * testRemoveAfter} {
			for _, freed := range []bool{false, true} {
				t.Run(fmt.Sprintf("retire=%t,length=%v,freed=%t", retire, length, freed), func(t *testing.T) {
					bubble.Test(t, func(t *testing.T) { testDeletedInPartition(t, retire, length, freed) })
				})
			}
		}
	}
}

func testDeletedInPartition(t *testing.T, retire bool, length time.Duration, freed bool) {
	network, n := attachRegistrants(t, "a", fixture.Signed)
	a := n["a"]
	b := startRegistrant(t, network, "b", fixture.Signed)
	c := fixture.Start(t, network, "c", fixture.Signed, func(c *gossip.Config) { c.RemoveAfter = testRemoveAfter })
	if freed {
		b.attach(gossip.SpaceConfig{})
	}
	a.set("1", "early", "late", "changed", "kept")
	time.Sleep(settleTime)
	network.Partition([]string{"a"})
	fixture.Must(t, a.entries.Delete(t.Context(), "early"))
	fixture.Must(t, a.entries.Set(t.Context(), "changed", "2"))
	fixture.Must(t, a.role.Delete(t.Context()))
	time.Sleep(settleTime)
	c.Set(t, "k", "v")
	c.Delete(t, "k") // moves the majority's horizon past those writes
	if retire {
		fixture.Must(t, b.Retire(t.Context(), "a"))
	}
	time.Sleep(length)
	fixture.Must(t, a.entries.Delete(t.Context(), "late"))
	network.Heal()
	time.Sleep(testRemoveAfter)
	if !freed {
		b.attach(gossip.SpaceConfig{})
	}
	a.shows("changed@a=2 kept@a=1")
	b.shows("changed@a=2 kept@a=1")
}

// A minority that has found a majority again, but not yet every member, frees nothing.
func TestPresenceOutlivesReturningMinority(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, n := attachRegistrants(t, "abcde")
		n["e"].set("1", "k")
		time.Sleep(settleTime)
		before := n["e"].written()
		network.Partition([]string{"a", "b"})
		time.Sleep(4 * testRemoveAfter)
		network.Partition([]string{"e"})
		time.Sleep(settleTime)
		network.Heal()
		time.Sleep(settleTime)
		n["a"].shows("e=1 k@e=1")
		if got := n["e"].written() - before; got != 0 {
			t.Errorf("e restored %d values, want 0", got)
		}
	})
}

func TestPresenceEndsWithDeparture(t *testing.T) {
	for name, depart := range map[string]func(*gossip.Node, context.Context) error{
		"Leave": (*gossip.Node).Leave, "Decommission": (*gossip.Node).Decommission,
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				_, n := attachRegistrants(t, "abc", func(c *gossip.Config) { c.Dir = t.TempDir() })
				a, b := n["a"], n["b"]
				time.Sleep(settleTime)
				a.set("1", "k")
				fixture.Must(t, depart(a.Node.Node, within(t, time.Minute)))
				time.Sleep(time.Second)
				b.shows("")
				time.Sleep(2 * testRemoveAfter)
				b.retains(0)
			})
		})
	}
}

func TestPresenceIsNotRestoredFromBackup(t *testing.T) {
	// In the same cluster, the restored node has no majority, and frees only its own earlier values.
	for cluster, kept := range map[string]int{"": 2, "other": 0} {
		t.Run("cluster="+cluster, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				_, a, b, _ := startRegistrants(t, gossip.SpaceConfig{})
				a.set("1", "k")
				b.set("1", "k")
				time.Sleep(settleTime)
				cfg := gossip.Config{Name: "a", Cluster: cluster, Dir: t.TempDir()}
				fixture.Must(t, gossip.Restore(t.Context(), cfg, bytes.NewReader(fixture.Backup(t, a.Node))))
				_, n := attachRegistrants(t, "a", fixture.Dir(cfg.Dir), inCluster(cluster))
				n["a"].shows("")
				time.Sleep(4 * testRemoveAfter)
				n["a"].retains(kept)
			})
		})
	}
}

// Clusters that sync over a stream neither show nor free each other's values.
func TestPresenceOfStreamPeer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		_, n := attachRegistrants(t, "ab")
		_, far := attachRegistrants(t, "z")
		b, z := n["b"], far["z"]
		b.set("1", "k")
		z.set("1", "k")
		left, right := net.Pipe()
		go n["a"].Sync(t.Context(), left, gossip.SyncConfig{Live: true})
		go z.Sync(t.Context(), right, gossip.SyncConfig{Live: true})
		time.Sleep(settleTime)
		z.retains(4)
		before := b.written() + z.written()
		time.Sleep(5 * testRemoveAfter)
		b.shows("b=1 k@b=1")
		z.shows("z=1 k@z=1")
		if got := b.written() + z.written() - before; got != 0 {
			t.Errorf("the idle nodes wrote %d updates, want 0", got)
		}
	})
}

// The changes that a slow watch yields add up to the state, although a node keeps failing and returning.
func TestPresenceWatchWhileFlapping(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, a, b, _ := startRegistrants(t, gossip.SpaceConfig{})
		keys := nodeNames(300)
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			defer cancel()
			for round := range 10 {
				a.set(fmt.Sprint(round), keys[round*20:]...)
				fixture.Must(t, a.entries.Delete(ctx, keys[round]))
				network.Partition([]string{"a"})
				time.Sleep(time.Duration(round) * 10 * time.Second)
				network.Heal()
				time.Sleep(3 * time.Second)
			}
			time.Sleep(2 * testRemoveAfter)
		}()
		watched := map[string]string{}
		for c := range b.entries.Watch(ctx, model.WatchConfig{State: true}) {
			if old, existed := watched[c.Key]; c.Old != old || c.Existed != existed {
				t.Errorf("got %+v, want the old value %q", c, old)
			}
			watched[c.Key] = c.Value
			if c.Gone {
				delete(watched, c.Key)
			}
			time.Sleep(50 * time.Millisecond)
		}
		if want := maps.Collect(a.entries.Node("a")); len(want) != 290 || !maps.Equal(watched, want) {
			t.Errorf("the watch has %v, want the 290 entries %v", watched, want)
		}
	})
}
