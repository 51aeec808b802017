//go:build long || race

package gossiptest_test

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func attachPresence(t *testing.T, n *gossip.Node) *model.Presence[bool] {
	t.Helper()
	p := new(model.Presence[bool])
	must(t, n.Attach("present", p))
	return p
}

func TestAgreeWaitsForPresence(t *testing.T) {
	for how, stop := range stops {
		t.Run(how, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := gossiptest.Start(t, "a", "b")
				a := attachPresence(t, c.Node("a"))
				check := func(after string, want bool) {
					t.Helper()
					c.Agree()
					if _, got := a.Get("b"); got != want {
						t.Errorf("after %s, a shows b's value: %t, want %t", after, got, want)
					}
				}
				must(t, attachPresence(t, c.Node("b")).Set(t.Context(), true))
				check("Set", true)
				c.Partition([]string{"b"})
				check("Partition", false)
				c.Heal()
				check("Heal", true)
				stop(t, c, "b")
				check(how, false)
				c.Join("b")
				c.Agree()
				attachPresence(t, c.Node("b"))
				check("a restart", false)
			})
		})
	}
}

// manyEntries is large enough that a node hides, shows, and restores the entries in several steps.
const manyEntries = 2000

func attachServices(t *testing.T, n *gossip.Node, entries int) *model.PresenceMap[bool] {
	t.Helper()
	m := new(model.PresenceMap[bool])
	must(t, n.Attach("services", m))
	for i := range entries {
		must(t, m.Set(t.Context(), fmt.Sprint(i), true))
	}
	return m
}

func TestAgreeWaitsForPresenceMap(t *testing.T) {
	for how, stop := range stops {
		t.Run(how, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := gossiptest.Start(t, "a", "b")
				a := attachServices(t, c.Node("a"), 0)
				check := func(after string, want int) {
					t.Helper()
					c.Agree()
					if n, all := a.Len(), maps.Collect(a.All()); n != want || len(all) != want {
						t.Errorf("after %s, Len = %d and All yields %d entries, want %d", after, n, len(all), want)
					}
				}
				attachServices(t, c.Node("b"), manyEntries)
				check("Set", manyEntries)
				c.Partition([]string{"b"})
				check("Partition", 0)
				c.Heal()
				check("Heal", manyEntries)
				stop(t, c, "b")
				check(how, 0)
				c.Join("b")
				check("a restart", 0)
				attachServices(t, c.Node("b"), 1)
				check("a Set of the new process", 1)
			})
		})
	}
}

// Agree treats the sides of a partition made through Network as one, but cannot expect them to list each other.
func TestAgreeAcrossPartitionOfNetwork(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b")
		a, b := attach(t, c.Node("a")), attach(t, c.Node("b"))
		c.Network.Partition([]string{"b"})
		c.Agree()
		must(t, a.Set(t.Context(), "k", true))
		time.AfterFunc(time.Second, c.Network.Heal)
		c.Agree()
		if _, ok := b.Get("k"); !ok {
			t.Error("Agree returned before the write arrived")
		}
	})
}

// In a long partition, the majority collects its deletes, and withdraws the values of the other side. Each
// kind of data has its own cluster, because the wait for one repair would hide an early return for another.
func TestAgreeWaitsForRepairs(t *testing.T) {
	kinds := map[string]func(t *testing.T, c *gossiptest.Cluster, partition, heal func()){
		"deletes": func(t *testing.T, c *gossiptest.Cluster, partition, heal func()) {
			all := []*model.Map[bool]{attach(t, c.Node("a")), attach(t, c.Node("b")), attach(t, c.Node("c"))}
			want := map[string]bool{"a": true, "c": true}
			for i := range 100 {
				want[fmt.Sprint(i)] = true
				must(t, all[0].Set(t.Context(), fmt.Sprint(i), true))
			}
			must(t, all[0].Set(t.Context(), "deleted", true))
			partition()
			must(t, all[0].Delete(t.Context(), "deleted"))
			must(t, all[0].Set(t.Context(), "a", true))
			must(t, all[2].Set(t.Context(), "c", true))
			heal()
			for i, m := range all {
				if got := maps.Collect(m.All()); !maps.Equal(got, want) {
					t.Errorf("node %d has %v, want %v", i, got, want)
				}
			}
		},
		"presence": func(t *testing.T, c *gossiptest.Cluster, partition, heal func()) {
			all := []*model.Presence[bool]{attachPresence(t, c.Node("a")), attachPresence(t, c.Node("b")), attachPresence(t, c.Node("c"))}
			for _, p := range all {
				must(t, p.Set(t.Context(), true))
			}
			partition()
			heal()
			for i, p := range all {
				if p.Len() != len(all) {
					t.Errorf("node %d shows %d values, want %d", i, p.Len(), len(all))
				}
			}
		},
		"presence map": func(t *testing.T, c *gossiptest.Cluster, partition, heal func()) {
			all := []*model.PresenceMap[bool]{attachServices(t, c.Node("a"), 1), attachServices(t, c.Node("b"), 1), attachServices(t, c.Node("c"), manyEntries)}
			partition()
			heal()
			for i, m := range all {
				if got, want := m.Len(), manyEntries+2; got != want {
					t.Errorf("node %d shows %d entries, want %d", i, got, want)
				}
			}
		},
		"tags": func(t *testing.T, c *gossiptest.Cluster, partition, heal func()) {
			want := map[string]string{"role": "cache"}
			must(t, c.Node("c").SetTags(t.Context(), want))
			partition()
			heal()
			if got := c.Node("a").Members()[2].Tags; !maps.Equal(got, want) {
				t.Errorf("a shows c with tags %v, want %v", got, want)
			}
		},
	}
	for kind, test := range kinds {
		for _, outage := range []time.Duration{12 * time.Minute, 13 * time.Minute, 14 * time.Minute} {
			t.Run(fmt.Sprint(kind, "/", outage), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					c := gossiptest.Start(t, "a", "b", "c")
					c.Network.SetFaults(memnet.Faults{MinDelay: 20 * time.Millisecond})
					partition := func() {
						c.Agree()
						c.Partition([]string{"c"})
					}
					test(t, c, partition, func() {
						time.Sleep(outage)
						c.Agree()
						c.Heal()
						c.Agree()
					})
				})
			})
		}
	}
}
