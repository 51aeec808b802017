//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

const strandedKeys = 30

// A strandedCluster has lost the node "source" while the nodes "a" and "b" were fetching its data.
type strandedCluster struct {
	t      *testing.T
	net    *memnet.Network
	option fixture.Option
	nodes  []*fixture.Node
}

func removeAfterMinute(c *gossip.Config) { c.RemoveAfter = time.Minute }

func excludeAfterThreeMinutes(c *gossip.Config) { c.ExcludeAfter = 3 * time.Minute }

func neverExclude(*gossip.Config) {}

func cutOffSource(net *memnet.Network, _ *fixture.Node) { net.Partition([]string{"source"}) }

func strand(t *testing.T, option fixture.Option, lose func(*memnet.Network, *fixture.Node)) *strandedCluster {
	c := &strandedCluster{t: t, net: memnet.New(memnet.Config{DetectAfter: time.Second}), option: option}
	source := fixture.Start(t, c.net, "source", removeAfterMinute, option)
	for i := range strandedKeys {
		source.Set(t, fmt.Sprint(i), strings.Repeat("x", 20_000))
	}
	for _, name := range []string{"a", "b"} {
		c.net.SetBandwidth(name, 500_000)
		c.start(name)
	}
	time.Sleep(3 * time.Second)
	lose(c.net, source)
	return c
}

func (c *strandedCluster) start(name string) *fixture.Node {
	n := fixture.Start(c.t, c.net, name, removeAfterMinute, c.option)
	c.nodes = append(c.nodes, n)
	return n
}

func (c *strandedCluster) wantSynced(timeout time.Duration) {
	c.t.Helper()
	for _, n := range c.nodes {
		if err := n.Synced(within(c.t, timeout)); err != nil {
			c.t.Fatalf("Synced on %s: %v", n.Name, err)
		}
		if got := n.Status().Problems; len(got) > 0 {
			c.t.Errorf("%s has the problems %v; want none", n.Name, got)
		}
	}
	isClean := func(n *fixture.Node) bool { return n.Status().Clean }
	fixture.Eventually(c.t, 10*time.Minute, "all nodes are clean", fixture.All(c.nodes, isClean))
}

func wantStalled(t *testing.T, n *fixture.Node, words ...string) {
	t.Helper()
	err := n.Synced(within(t, 10*time.Minute))
	for _, word := range words {
		if !errors.Is(err, gossip.ErrStalled) || !strings.Contains(err.Error(), word) {
			t.Fatalf("Synced on %s returned %v; want ErrStalled with %q", n.Name, err, word)
		}
	}
}

func wantWaiting(t *testing.T, n *fixture.Node, d time.Duration) {
	t.Helper()
	if err := n.Synced(within(t, d)); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("Synced on %s returned %v; want it to wait for %v", n.Name, err, d)
	}
}

// Each remedy that the error names works on any one node, and heals all of them.
func TestStrandedRemedies(t *testing.T) {
	t.Parallel()
	for _, remedy := range []string{"bring one back", "Retire", "RetireUnreachable"} {
		for _, node := range []int{0, 2} {
			t.Run(fmt.Sprint(remedy, node), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := strand(t, neverExclude, cutOffSource)
					wantWaiting(t, c.nodes[0], 80*time.Second)
					c.start("later")
					for _, n := range c.nodes {
						wantStalled(t, n, remedy, "ExcludeAfter", "(source)")
					}
					n := c.nodes[node]
					switch remedy {
					case "Retire":
						fixture.Must(t, n.Retire(t.Context(), "source"))
					case "RetireUnreachable":
						_, err := n.RetireUnreachable(t.Context())
						fixture.Must(t, err)
					default:
						c.net.Heal()
						fixture.Must(t, n.Synced(within(t, time.Minute)))
						if got := n.Map.Len(); got != strandedKeys {
							t.Fatalf("synced with %d keys; want %d", got, strandedKeys)
						}
					}
					c.wantSynced(time.Minute)
				})
			})
		}
	}
}

func TestStrandedByDeparture(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := strand(t, neverExclude, func(_ *memnet.Network, source *fixture.Node) {
			_ = source.Leave(within(t, time.Second)) // too short for the handoff
		})
		later := c.start("later")
		wantStalled(t, later, "RetireUnreachable")
		if got := later.Status().Problems; len(got) != 1 || got[0].Kind != "source" {
			t.Errorf("the problems are %v; want one of the kind source", got)
		}
		_, err := later.RetireUnreachable(t.Context())
		fixture.Must(t, err)
		c.wantSynced(time.Minute)
	})
}

func TestStrandedUntilExcludeAfter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := strand(t, excludeAfterThreeMinutes, cutOffSource)
		wantWaiting(t, c.nodes[0], 2*time.Minute)
		wantWaiting(t, c.start("later"), 55*time.Second)
		c.wantSynced(30 * time.Second)
	})
}

// The wait ends on time, although each node is killed after 40 seconds.
func TestStrandedNodesAreReplaced(t *testing.T) {
	t.Parallel()
	replaceWhileWaiting := func(c *strandedCluster) (time.Duration, error) {
		began := time.Now()
		err := context.DeadlineExceeded
		for i := 0; i < 20 && errors.Is(err, context.DeadlineExceeded); i++ {
			n := c.start(fmt.Sprint("pod", i))
			time.Sleep(2 * time.Second)
			c.net.Crash(c.nodes[0].Name)
			c.nodes = c.nodes[1:]
			err = n.Synced(within(c.t, 18*time.Second))
		}
		return time.Since(began), err
	}
	synctest.Test(t, func(t *testing.T) {
		c := strand(t, excludeAfterThreeMinutes, cutOffSource)
		if took, err := replaceWhileWaiting(c); err != nil || took < 3*time.Minute || took > 4*time.Minute {
			t.Fatalf("Synced returned %v after %v; want nil after three to four minutes", err, took)
		}
		c.wantSynced(time.Minute)
	})
	synctest.Test(t, func(t *testing.T) {
		c := strand(t, neverExclude, cutOffSource)
		if took, err := replaceWhileWaiting(c); !errors.Is(err, gossip.ErrStalled) {
			t.Fatalf("Synced returned %v after %v; want ErrStalled", err, took)
		}
		_, err := c.nodes[1].RetireUnreachable(t.Context())
		fixture.Must(t, err)
		c.wantSynced(time.Minute)
	})
}

// A source that has returned gets the whole timeout again.
func TestStrandedTwice(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := strand(t, excludeAfterThreeMinutes, cutOffSource)
		wantWaiting(t, c.nodes[0], 2*time.Minute)
		c.net.Heal()
		time.Sleep(3 * time.Second)
		c.net.Crash("source")
		wantWaiting(t, c.nodes[0], 170*time.Second)
		c.wantSynced(time.Minute)
	})
}

// A member crashes before it has answered. The wait ends with its removal, or else with an error.
func TestStrandedBySilentMember(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T, detectAfter time.Duration) *fixture.Node {
		net := memnet.New(memnet.Config{DetectAfter: detectAfter, Faults: memnet.Faults{MinDelay: time.Second}})
		_, err := net.Join("silent")
		fixture.Must(t, err)
		n := fixture.Start(t, net, "a", removeAfterMinute)
		net.Crash("silent")
		return n
	}
	synctest.Test(t, func(t *testing.T) {
		fixture.Must(t, start(t, 50*time.Second).Synced(within(t, 2*time.Minute)))
	})
	synctest.Test(t, func(t *testing.T) {
		n := start(t, time.Hour)
		wantWaiting(t, n, 9*time.Minute) // a member that is listed as alive may only be slow
		wantStalled(t, n, "(silent)")
	})
}

// ExcludeAfter does not override Refill.
func TestStrandedRefill(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		dir := t.TempDir()
		fixture.Must(t, os.WriteFile(filepath.Join(dir, "bare"), nil, 0o600))
		refill := func(c *gossip.Config) { c.Refill = true }
		emptied := fixture.Start(t, net, "emptied", removeAfterMinute, excludeAfterThreeMinutes, fixture.Dir(dir), refill)
		later := fixture.Start(t, net, "later", removeAfterMinute, excludeAfterThreeMinutes)
		wantWaiting(t, emptied, time.Minute)
		time.Sleep(3 * time.Minute)
		wantStalled(t, emptied, "restore a backup")
		wantStalled(t, later, "(emptied)")
	})
}

type holderlessEndpoint struct{ *memnet.Endpoint }

func (holderlessEndpoint) AwaitsHolder() bool { return true }

func TestStrandedWithoutHolder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		wrap := func(c *gossip.Config) { c.Transport = holderlessEndpoint{c.Transport.(*memnet.Endpoint)} }
		n := fixture.StartAlone(t, "a", removeAfterMinute, excludeAfterThreeMinutes, wrap)
		wantWaiting(t, n, 4*time.Minute)
		wantStalled(t, n, "Forget")
	})
}
