//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

const seedRemoveAfter = 5 * time.Minute

// A seedList holds the seeds that a transport reports as missing.
type seedList struct {
	missing atomic.Pointer[[]string]
	checks  atomic.Int64
}

func newSeedList(missing ...string) *seedList {
	l := new(seedList)
	l.set(missing...)
	return l
}

func (l *seedList) set(missing ...string) { l.missing.Store(&missing) }

func (l *seedList) use(c *gossip.Config) {
	c.Transport = seedChecker{c.Transport.(*memnet.Endpoint), l}
	c.ReportInterval = time.Second
	c.RemoveAfter = seedRemoveAfter
}

type seedChecker struct {
	*memnet.Endpoint
	list *seedList
}

func (seedChecker) AwaitSeeds(ctx context.Context) <-chan struct{} { return ctx.Done() }

// CheckFounding allows a new cluster, as for a first seed whose other seeds refuse connections.
func (seedChecker) CheckFounding() error { return nil }

func (s seedChecker) MissingSeeds() []string { return *s.list.missing.Load() }

func (s seedChecker) MissesSeeds() bool {
	s.list.checks.Add(1)
	return len(s.MissingSeeds()) > 0
}

func hasReason(n *fixture.Node, text string) bool {
	return slices.ContainsFunc(n.Status().Waiting, func(reason string) bool { return strings.Contains(reason, text) })
}

// wantHold deletes a key, and checks whether the nodes keep its tombstone.
func wantHold(t *testing.T, want bool, nodes ...*fixture.Node) {
	t.Helper()
	nodes[len(nodes)-1].Delete(t, "key")
	time.Sleep(20 * time.Second)
	for _, n := range nodes {
		if got := !collected(n); got != want {
			t.Fatalf("%s keeps the tombstone: %t, want %t; it waits for %q", n.Name, got, want, n.Status().Waiting)
		}
	}
}

// A node that has synced alone, and one that has synced from it, keep their tombstones for the
// first one's missing seeds. The status says why, and each remedy ends the hold.
func TestHoldForMissingSeeds(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *fixture.Node, *seedList){
		"the seeds answer in turn": func(t *testing.T, a *fixture.Node, seeds *seedList) {
			seeds.set("two:7946")
			wantHold(t, true, a)
			seeds.set("one:7946") // a seed that has answered is a member from then on
		},
		"RemoveAfter passes": func(*testing.T, *fixture.Node, *seedList) { time.Sleep(seedRemoveAfter) },
		"Retire": func(t *testing.T, a *fixture.Node, _ *seedList) {
			fixture.Must(t, a.Retire(t.Context(), "one:7946"))
			wantHold(t, true, a)
			if err := a.Retire(t.Context(), "three:7946"); !errors.Is(err, gossip.ErrUnknownNode) {
				t.Errorf("Retire of an unknown seed = %v, want ErrUnknownNode", err)
			}
			fixture.Must(t, a.Retire(t.Context(), "two:7946"))
		},
		"RetireUnreachable": func(t *testing.T, a *fixture.Node, _ *seedList) {
			if retired, err := a.RetireUnreachable(t.Context()); err != nil || len(retired) > 0 {
				t.Errorf("RetireUnreachable = %q, %v; want no nodes, and no error", retired, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				network, log := memnet.New(memnet.Config{}), new(fixture.Log)
				seeds := newSeedList("one:7946", "two:7946")
				a := fixture.Start(t, network, "a", seeds.use, log.Use)
				fixture.Must(t, a.Synced(t.Context()))
				b := fixture.Start(t, network, "b", newSeedList("one:7946").use, log.Use)
				fixture.Must(t, b.Synced(t.Context()))

				wantHold(t, true, a, b)
				if !hasReason(a, "seed one:7946") || !hasReason(a, "seed two:7946") || !hasReason(b, "a has not released deleted keys") {
					t.Errorf("a waits for %q, and b for %q; want both seeds, and a", a.Status().Waiting, b.Status().Waiting)
				}

				end(t, a, seeds)
				wantHold(t, false, a, b)
				checks := seeds.checks.Load()
				time.Sleep(10 * time.Second)
				if more := seeds.checks.Load() - checks; more > 0 {
					t.Errorf("the node has checked its seeds %d times after the hold, want 0", more)
				}
				if got := log.Lines("level=WARN"); len(got) > 0 || len(log.Lines("until all seeds have answered")) != 1 {
					t.Errorf("the log is %q, want one line about the hold, and no warning", log)
				}
			})
		})
	}
}

// A node can have tombstones before it is synced. Until then, discovery may yet find a seed.
func TestHoldBeginsBeforeSync(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		slowJoin := func(c *gossip.Config) { c.JoinTimeout = time.Minute }
		wantHold(t, true, fixture.StartAlone(t, "a", newSeedList("seed:7946").use, slowJoin))

		single := fixture.StartAlone(t, "a", newSeedList().use, slowJoin)
		wantHold(t, true, single)
		fixture.Must(t, single.Synced(t.Context()))
		wantHold(t, false, single)
	})
}

// A node that misses a stored member already holds tombstones for it. The member is probably the
// missing seed, so retiring it must be enough.
func TestNoSeedHoldBesideStoredMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := fixture.Dir(t.TempDir())
		network := memnet.New(memnet.Config{})
		a := startPod(t, network, "a", "key", dir)
		b := startPod(t, network, "b", "key")
		fixture.Must(t, a.Crash())
		fixture.Must(t, b.Crash())

		a = fixture.StartAlone(t, "a", dir, newSeedList("b:7946").use)
		fixture.Must(t, a.Synced(t.Context()))
		wantHold(t, true, a)
		fixture.Must(t, a.Retire(t.Context(), "b"))
		wantHold(t, false, a)
	})
}

// Nodes that all hold tombstones for a seed still free the expired values beyond DeadMargin.
func TestSeedHoldFreesExpiredValues(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})
		network.Partition([]string{"a"}, []string{"b"}, []string{"c"})
		smallMargin := func(c *gossip.Config) { c.DeadMargin = 1000 }
		var nodes []*fixture.Node
		for _, name := range []string{"a", "b", "c"} {
			n := fixture.Start(t, network, name, newSeedList("seed:7946").use, smallMargin)
			fixture.Must(t, n.Synced(t.Context()))
			nodes = append(nodes, n)
		}
		network.Heal()

		for i := range 100 {
			fixture.Must(t, nodes[0].Map.SetTTL(t.Context(), fmt.Sprint(i), strings.Repeat("x", 500), time.Second))
			time.Sleep(time.Second)
		}
		for _, n := range nodes {
			if got := n.Status().Stats.Collected; got < 30 || !hasReason(n, "seed:7946") {
				t.Errorf("%s has collected %d of 100 values, and waits for %q; want 30 or more, and the seed", n.Name, got, n.Status().Waiting)
			}
		}
	})
}

// The first report after a quiet period has an old safe time, as if its author missed a seed.
func TestHealthyClusterBlamesNoSeed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})
		nodes := []*fixture.Node{fixture.Start(t, network, "a"), fixture.Start(t, network, "b"), fixture.Start(t, network, "c")}
		for range 2 {
			nodes[0].Delete(t, "key")
			for range 60 {
				time.Sleep(time.Second)
				for _, n := range nodes {
					if hasReason(n, "seed") {
						t.Fatalf("%s waits for %q, but has no seeds", n.Name, n.Status().Waiting)
					}
				}
			}
			time.Sleep(15 * time.Minute)
		}
	})
}
