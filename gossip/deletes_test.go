package gossip

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// delayedNetwork returns a network with latency, which forgets failed nodes when quickly does.
func delayedNetwork(seed int64) *memnet.Network {
	return memnet.New(memnet.Config{
		Seed: seed, RemoveAfter: 5 * time.Second,
		Faults: memnet.Faults{MinDelay: 2 * time.Millisecond, MaxDelay: 20 * time.Millisecond},
	})
}

// awaitEach waits up to a minute of virtual time until problem returns "" for all nodes at once.
func awaitEach(t *testing.T, all []*peer, problem func(*peer) string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(250 * time.Millisecond) {
		var problems []string
		for _, p := range all {
			if text := problem(p); text != "" {
				s := p.Status()
				problems = append(problems, fmt.Sprintf("%s %s (clean: %v, waiting: %q)", p.cfg.Name, text, s.Clean, s.Waiting))
			}
		}
		if len(problems) == 0 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("after a minute:\n%s", strings.Join(problems, "\n"))
		}
	}
}

// awaitCollection waits until the nodes are clean and hold no tombstones.
func awaitCollection(t *testing.T, all ...*peer) {
	t.Helper()
	awaitEach(t, all, func(p *peer) string {
		if !p.Status().Clean || !p.collected() {
			return "is not clean, or holds tombstones"
		}
		return ""
	})
}

// keyLedger records which keys must exist. Each key is written once, and deleted at most once.
type keyLedger map[string]bool

func (l keyLedger) set(t *testing.T, p *peer, key string) {
	t.Helper()
	set(t, &p.m, key, "v")
	l[key] = true
}

func (l keyLedger) delete(t *testing.T, p *peer, key string) {
	t.Helper()
	if _, ok := p.m.Get(key); !ok {
		t.Fatalf("%s lost %q before it was deleted", p.cfg.Name, key)
	}
	deleteKey(t, p, key)
	l[key] = false
}

// diff describes how p differs from the ledger, or returns "" if it does not.
func (l keyLedger) diff(p *peer) string {
	var back, lost []string
	for key, want := range l {
		if _, got := p.m.Get(key); got && !want {
			back = append(back, key)
		} else if want && !got {
			lost = append(lost, key)
		}
	}
	if len(back)+len(lost) == 0 {
		return ""
	}
	slices.Sort(back)
	slices.Sort(lost)
	return fmt.Sprintf("shows deleted keys %q and lacks %q", back, lost)
}

// settle checks that the nodes collect everything, and end with exactly the keys in the ledger.
func (l keyLedger) settle(t *testing.T, all ...*peer) {
	t.Helper()
	awaitEach(t, all, l.diff)
	awaitCollection(t, all...)
	time.Sleep(20 * time.Second) // a late resync must not bring anything back
	for _, p := range all {
		if diff := l.diff(p); diff != "" {
			t.Errorf("%s %s", p.cfg.Name, diff)
		}
		if err := p.check(); err != nil {
			t.Error(err)
		}
	}
}

// Both sides write and delete while a partition shifts. Each phase outlasts RemoveAfter, so the
// majority collects tombstones that the minority has never seen.
func TestDeletesSurviveShiftingPartitions(t *testing.T) {
	minorities := [][]string{{"c"}, {"a", "c"}, {"a", "d"}, {"a", "c"}, {"b", "e"}}
	const steps = 50 // in each phase
	for seed := range Size[int64](2, 30) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, random, ledger := delayedNetwork(seed), rand.New(rand.NewSource(seed)), keyLedger{}
				var all []*peer
				for _, name := range []string{"a", "b", "c", "d", "e"} {
					all = append(all, startOn(t, net, name, quickly, func(c *Config) { c.Seed = random.Int63() }))
				}
				anyNode := func() *peer { return all[random.Intn(len(all))] }
				for i := range len(minorities)*steps + 20 {
					ledger.set(t, anyNode(), fmt.Sprint("old", i))
				}
				awaitEach(t, all, ledger.diff)
				for phase, minority := range minorities {
					net.Partition(minority)
					for step := range steps {
						i := phase*steps + step
						ledger.delete(t, anyNode(), fmt.Sprint("old", i))
						ledger.set(t, anyNode(), fmt.Sprint("new", i))
						set(t, &anyNode().m, fmt.Sprint("overwritten", random.Intn(8)), fmt.Sprint(i))
						time.Sleep(450 * time.Millisecond)
					}
					if phase == 0 && all[0].Status().Stats.Collected == 0 {
						t.Fatalf("the majority collected nothing: %q", all[0].Status().Waiting)
					}
				}
				net.Heal()
				ledger.settle(t, all...)
			})
		})
	}
}

// Durable nodes leave one by one, and return in another order. The last to leave and the first two to
// return each delete a key that the other side still holds.
func TestDeletesSurviveOrderlyRestart(t *testing.T) {
	for _, busy := range []bool{false, true} {
		for seed := range Size[int64](2, 16) {
			t.Run(fmt.Sprintf("busy=%v/seed=%d", busy, seed), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) { restartOutOfOrder(t, seed, busy) })
			})
		}
	}
}

// restartOutOfOrder runs one such restart. If busy is set, all running nodes write all the time.
func restartOutOfOrder(t *testing.T, seed int64, busy bool) {
	net, random, ledger := delayedNetwork(seed), rand.New(rand.NewSource(seed)), keyLedger{}
	dirs := map[string]string{"a": t.TempDir(), "b": t.TempDir(), "c": t.TempDir()}
	var running []*peer
	run := func(d time.Duration) {
		const pause = 200 * time.Millisecond
		for range d / pause {
			for _, p := range running {
				if busy {
					set(t, &p.m, "busy-"+p.cfg.Name, time.Now().String())
				}
			}
			time.Sleep(pause)
		}
	}
	open := func(name string) *peer {
		p := startOn(t, net, name, quickly, storedIn(dirs[name]), func(c *Config) { c.Seed = random.Int63() })
		running = append(running, p)
		return p
	}
	leave := func(p *peer) {
		running = slices.DeleteFunc(running, func(q *peer) bool { return q == p })
		if err := p.Leave(t.Context()); err != nil {
			t.Fatalf("%s: Leave: %v", p.cfg.Name, err)
		}
	}

	a, b, c := open("a"), open("b"), open("c")
	ledger.set(t, a, "deleted-by-c")
	ledger.set(t, b, "deleted-by-a")
	ledger.set(t, c, "kept")
	run(2 * time.Second)
	leave(c)
	leave(b)
	ledger.set(t, a, "only-a")
	ledger.delete(t, a, "deleted-by-a")
	run(8 * time.Second)
	leave(a)

	if seed%2 == 0 {
		b, c = open("b"), open("c")
	} else {
		c, b = open("c"), open("b")
	}
	ledger.set(t, c, "only-b-and-c")
	ledger.delete(t, c, "deleted-by-c")
	run(8 * time.Second)
	a = open("a")

	// Recovery and collection must not need a pause in the writes.
	ledger.delete(t, b, "only-b-and-c")
	ledger.set(t, b, "after")
	awaitEach(t, running, func(p *peer) string {
		run(200 * time.Millisecond)
		if !p.Status().Clean || !p.collected() {
			return "is not clean, or holds tombstones"
		}
		return ledger.diff(p)
	})
	ledger.settle(t, a, b, c)
}

// Nodes are killed and replaced under new names, so that one has always failed less than RemoveAfter
// ago. Collection must keep up without an operator.
func TestCollectionUnderChurn(t *testing.T) {
	const (
		report = time.Second
		pause  = 500 * time.Millisecond // between deletes
	)
	for _, tt := range []struct {
		nodes              int
		every, removeAfter time.Duration
	}{
		{5, 12 * report, 15 * report},
		{5, 6 * report, 8 * report},
		{3, 12 * report, 15 * report},
		{3, 6 * report, 8 * report},
		{3, 12 * report, 5 * report}, // each failed node is removed before the next one fails
	} {
		t.Run(fmt.Sprintf("nodes=%d/every=%v/removeAfter=%v", tt.nodes, tt.every, tt.removeAfter), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, ledger := memnet.New(memnet.Config{RemoveAfter: tt.removeAfter}), keyLedger{}
				configure := func(c *Config) { c.ReportInterval, c.RemoveAfter = report, tt.removeAfter }
				var all []*peer
				for i := range tt.nodes {
					all = append(all, startOn(t, net, fmt.Sprint("first-", i), configure))
				}
				// A tombstone may wait for a failed node to be removed, and then for agreement on that.
				maxAge := 2*tt.removeAfter + tt.every + 6*report
				for round := range Size(12, 60) {
					ledger.set(t, all[len(all)-1], fmt.Sprint("kept", round))
					for step := range int(tt.every / pause) {
						p, key := all[step%len(all)], fmt.Sprint("k", round, "-", step)
						ledger.set(t, p, key)
						ledger.delete(t, p, key)
						time.Sleep(pause)
					}
					for _, p := range all {
						if s := p.Status(); !s.Oldest.IsZero() && time.Since(s.Oldest) > maxAge {
							t.Fatalf("after %d replacements, %s holds a tombstone that is %v old, want at most %v; waiting: %q",
								round, p.cfg.Name, time.Since(s.Oldest), maxAge, s.Waiting)
						}
					}
					kill(t, all[0])
					all = append(all[1:], startOn(t, net, fmt.Sprint("pod-", round), configure))
				}
				ledger.settle(t, all...)
			})
		})
	}
}
