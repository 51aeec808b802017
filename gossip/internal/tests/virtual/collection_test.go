//go:build long || race

package virtual

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// waitsFor returns the condition that collection on p waits for exactly these nodes.
func waitsFor(p *fixture.Node, names ...string) func() bool {
	return func() bool { return slices.Equal(p.Status().WaitingFor, names) }
}

const blockedWarning = `level=WARN msg="collection of deleted keys is blocked"`

const holdNotice = `level=INFO msg="keeping deleted keys for`

// checkVisible checks that the status, the view, the metric, and the latest such log line of p all name
// exactly these nodes.
func checkVisible(t *testing.T, p *fixture.Node, registry *prometheus.Registry, log *fixture.Log, line string, names ...string) {
	t.Helper()
	s := p.Status()
	if !slices.Equal(s.WaitingFor, names) {
		t.Fatalf("WaitingFor = %q, want %q; reasons: %q", s.WaitingFor, names, s.Waiting)
	}
	views := p.Views(t.Context())
	own := slices.IndexFunc(views, func(v gossip.View) bool { return v.Name == p.Name })
	if got := views[own].WaitingFor; !slices.Equal(got, names) {
		t.Errorf("View.WaitingFor = %q, want %q", got, names)
	}
	var got, want []string
	for series, value := range fixture.Scrape(t, registry) {
		if labels, ok := strings.CutPrefix(series, "scuttlebutt_collection_waiting_for"); ok {
			got = append(got, fmt.Sprint(labels, value))
		}
	}
	for _, name := range names {
		want = append(want, fmt.Sprintf("{node=%q,peer=%q}1", p.Name, name))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("series = %q, want %q", got, want)
	}
	if len(names) == 0 {
		return
	}
	warnings := log.Lines(line)
	if len(warnings) == 0 {
		t.Fatal("no warning was logged")
	}
	last := warnings[len(warnings)-1]
	for _, text := range append([]string{fmt.Sprint(names)}, s.Waiting...) {
		if !strings.Contains(last, text) {
			t.Errorf("warning %q lacks %q", last, text)
		}
	}
	for _, name := range names {
		if !slices.ContainsFunc(s.Waiting, func(reason string) bool { return strings.Contains(reason, name) }) {
			t.Errorf("no reason names %s: %q", name, s.Waiting)
		}
	}
}

// A failed member is named, even if its last report agrees with everyone else's.
func TestWaitingForFailedMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, registry, log := memnet.New(memnet.Config{}), prometheus.NewPedanticRegistry(), new(fixture.Log)
		slowRemoval := func(c *gossip.Config) { c.ReportInterval, c.RemoveAfter = time.Second, time.Hour }
		a := fixture.Start(t, net, "a", slowRemoval, log.Use, fixture.Metrics(registry))
		b, victim := fixture.Start(t, net, "b", slowRemoval), fixture.Start(t, net, "victim", slowRemoval)
		a.Set(t, "first", "v")
		a.Set(t, "second", "v")
		a.Delete(t, "first")
		fixture.Eventually(t, time.Minute, "the victim has the writes", victim.Has("second", "v"))
		awaitCollection(t, a, b, victim)

		fixture.Must(t, victim.Close())
		time.Sleep(10 * time.Second)
		a.Delete(t, "second")
		time.Sleep(5 * time.Second)
		if got := log.Lines("deleted keys"); len(got) > 0 {
			t.Errorf("warned within 5 report intervals of the delete: %q", got)
		}
		time.Sleep(15 * time.Second)
		checkVisible(t, a, registry, log, holdNotice, "victim")
		if got := log.Lines("deleted keys"); len(got) != 1 {
			t.Errorf("warnings = %q, want one", got)
		}

		fixture.Must(t, a.Retire(t.Context(), "victim"))
		awaitCollection(t, a, b)
		fixture.Eventually(t, time.Minute, "a waits for no node", waitsFor(a))
		checkVisible(t, a, registry, log, holdNotice)
	})
}

// While a member has failed, the stable time goes on advancing, RemoveAfter behind. That is not progress.
func TestWarningWithoutEarlierCollection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, registry, log := memnet.New(memnet.Config{}), prometheus.NewPedanticRegistry(), new(fixture.Log)
		slowRemoval := func(c *gossip.Config) { c.ReportInterval, c.RemoveAfter = time.Second, time.Hour }
		a := fixture.Start(t, net, "a", slowRemoval, log.Use, fixture.Metrics(registry))
		fixture.Start(t, net, "b", slowRemoval)
		victim := fixture.Start(t, net, "victim", slowRemoval)
		a.Set(t, "k", "v")
		fixture.Eventually(t, time.Minute, "the victim has the write", victim.Has("k", "v"))
		fixture.Must(t, victim.Close())
		time.Sleep(10 * time.Second)
		a.Delete(t, "k")
		time.Sleep(20 * time.Second)
		checkVisible(t, a, registry, log, holdNotice, "victim")
	})
}

// Without a majority, the dead nodes are named, though they never wrote and membership has forgotten
// them. Those names are enough to unblock collection.
func TestWaitingForDeadReaders(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{RemoveAfter: 5 * time.Second})
		registry, log := prometheus.NewPedanticRegistry(), new(fixture.Log)
		a := fixture.Start(t, net, "a", collectQuickly, log.Use, fixture.Metrics(registry))
		readers := []*fixture.Node{fixture.Start(t, net, "reader-1", collectQuickly), fixture.Start(t, net, "reader-2", collectQuickly)}
		a.Set(t, "first", "v")
		a.Set(t, "second", "v")
		a.Delete(t, "first")
		time.Sleep(time.Second)
		awaitCollection(t, a, readers[0], readers[1])
		for _, p := range readers {
			fixture.Must(t, p.Close())
		}
		fixture.Eventually(t, time.Minute, "membership forgets the readers", func() bool { return len(a.Members()) == 1 })
		a.Delete(t, "second")
		time.Sleep(20 * time.Second)
		if collected(a) {
			t.Fatal("a collected without a majority")
		}
		checkVisible(t, a, registry, log, blockedWarning, "reader-1", "reader-2")

		for _, name := range a.Status().WaitingFor {
			if err := a.Retire(t.Context(), name); err != nil {
				t.Fatalf("Retire(%q): %v", name, err)
			}
		}
		awaitCollection(t, a)
	})
}

func TestHealthyCollectionDoesNotWarn(t *testing.T) {
	for _, interval := range []time.Duration{200 * time.Millisecond, time.Second, 3 * time.Second} {
		t.Run(interval.String(), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, log := delayedNetwork(1), new(fixture.Log)
				var all []*fixture.Node
				for i := range fixture.Size(3, 8) {
					all = append(all, fixture.Start(t, net, fmt.Sprint("n", i), log.Use, func(c *gossip.Config) { c.ReportInterval = interval }))
				}
				for i := range fixture.Size(300, 3000) {
					p, key := all[i%len(all)], fmt.Sprint("k", i)
					p.Set(t, key, "v")
					p.Delete(t, key)
					time.Sleep(130 * time.Millisecond)
				}
				awaitCollection(t, all...)
				time.Sleep(30 * time.Second)
				if got := log.Lines(blockedWarning); len(got) > 0 {
					t.Errorf("warnings = %q, want none", got)
				}
			})
		})
	}
}

// delayedNetwork returns a network with latency, whose RemoveAfter matches collectQuickly.
func delayedNetwork(seed int64) *memnet.Network {
	return memnet.New(memnet.Config{
		Seed: seed, RemoveAfter: 5 * time.Second,
		Faults: memnet.Faults{MinDelay: 2 * time.Millisecond, MaxDelay: 20 * time.Millisecond},
	})
}

// awaitEach waits up to a minute of virtual time until problem returns "" for all nodes at once.
func awaitEach(t *testing.T, all []*fixture.Node, problem func(*fixture.Node) string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(250 * time.Millisecond) {
		var problems []string
		for _, p := range all {
			if text := problem(p); text != "" {
				s := p.Status()
				problems = append(problems, fmt.Sprintf("%s %s (clean: %v, waiting: %q)", p.Name, text, s.Clean, s.Waiting))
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

// awaitCollection waits until the nodes are clean, and hold no tombstones except for absent nodes.
func awaitCollection(t *testing.T, all ...*fixture.Node) {
	t.Helper()
	awaitEach(t, all, func(p *fixture.Node) string {
		if !p.Status().Clean || !collected(p) {
			return "is not clean, or holds tombstones"
		}
		return ""
	})
}

// keyLedger records which keys must exist. Each key is written once, and deleted at most once.
type keyLedger map[string]bool

func (l keyLedger) set(t *testing.T, p *fixture.Node, key string) {
	t.Helper()
	p.Set(t, key, "v")
	l[key] = true
}

func (l keyLedger) delete(t *testing.T, p *fixture.Node, key string) {
	t.Helper()
	if _, ok := p.Map.Get(key); !ok {
		t.Fatalf("%s lost %q before it was deleted", p.Name, key)
	}
	p.Delete(t, key)
	l[key] = false
}

// diff describes how p differs from the ledger, or returns "" if it does not.
func (l keyLedger) diff(p *fixture.Node) string {
	var back, lost []string
	for key, want := range l {
		if _, got := p.Map.Get(key); got && !want {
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
func (l keyLedger) settle(t *testing.T, all ...*fixture.Node) {
	t.Helper()
	awaitEach(t, all, l.diff)
	awaitCollection(t, all...)
	time.Sleep(20 * time.Second) // a late resync must not bring anything back
	for _, p := range all {
		if diff := l.diff(p); diff != "" {
			t.Errorf("%s %s", p.Name, diff)
		}
		fixture.CheckInvariants(t, p)
	}
}

// Both sides write and delete while a partition shifts. Each phase outlasts RemoveAfter, so the
// majority collects tombstones that the minority has never seen.
func TestDeletesSurviveShiftingPartitions(t *testing.T) {
	minorities := [][]string{{"c"}, {"a", "c"}, {"a", "d"}, {"a", "c"}, {"b", "e"}}
	const steps = 50 // in each phase
	for seed := range fixture.Size[int64](2, 30) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, random, ledger := delayedNetwork(seed), rand.New(rand.NewSource(seed)), keyLedger{}
				var all []*fixture.Node
				for _, name := range []string{"a", "b", "c", "d", "e"} {
					all = append(all, fixture.Start(t, net, name, collectQuickly, fixture.NoReserve, func(c *gossip.Config) { c.Seed = random.Int63() }))
				}
				anyNode := func() *fixture.Node { return all[random.Intn(len(all))] }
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
						anyNode().Set(t, fmt.Sprint("overwritten", random.Intn(8)), fmt.Sprint(i))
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
		for seed := range fixture.Size[int64](2, 16) {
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
	var running []*fixture.Node
	run := func(d time.Duration) {
		const pause = 200 * time.Millisecond
		for range d / pause {
			for _, p := range running {
				if busy {
					p.Set(t, "busy-"+p.Name, time.Now().String())
				}
			}
			time.Sleep(pause)
		}
	}
	open := func(name string) *fixture.Node {
		p := fixture.Start(t, net, name, collectQuickly, fixture.NoReserve, fixture.Dir(dirs[name]), func(c *gossip.Config) { c.Seed = random.Int63() })
		running = append(running, p)
		return p
	}
	leave := func(p *fixture.Node) {
		running = slices.DeleteFunc(running, func(q *fixture.Node) bool { return q == p })
		if err := p.Leave(t.Context()); err != nil {
			t.Fatalf("%s: Leave: %v", p.Name, err)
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
	awaitEach(t, running, func(p *fixture.Node) string {
		run(200 * time.Millisecond)
		if !p.Status().Clean || !collected(p) {
			return "is not clean, or holds tombstones"
		}
		return ledger.diff(p)
	})
	ledger.settle(t, a, b, c)
}

// Collection waits for a failed node until it is retired.
func TestRetiredIsNotWaitedFor(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b, c := fixture.Start(t, net, "a"), fixture.Start(t, net, "b"), fixture.Start(t, net, "c")
		a.Set(t, "k", "v")
		fixture.Eventually(t, time.Minute, "b and c have the write", func() bool { return b.Has("k", "v")() && c.Has("k", "v")() })
		net.Crash("c")
		a.Delete(t, "k")
		time.Sleep(5 * time.Minute)
		if a.Status().Oldest.IsZero() {
			t.Fatal("the tombstone was collected, although c may return without it")
		}
		fixture.Must(t, a.Retire(t.Context(), "c"))
		fixture.Eventually(t, time.Minute, "the tombstone is collected", func() bool { return a.Status().Oldest.IsZero() && b.Status().Oldest.IsZero() })
	})
}

// Removed text is collected on all nodes, no matter which node wrote or removed it. That includes
// concurrent removals of overlapping parts, and text whose author has restarted or left.
func TestRemovedTextIsCollected(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: testDetect})
		ctx, nodes, texts := t.Context(), map[string]*fixture.Node{}, map[string]*model.Text{}
		start := func(name string) {
			nodes[name], texts[name] = fixture.StartBare(t, net, name, func(c *gossip.Config) { c.RemoveAfter = testRemoveAfter }), new(model.Text)
			fixture.Must(t, nodes[name].Attach("notes", texts[name]))
		}
		same := func(want string) {
			t.Helper()
			fixture.Eventually(t, 20*time.Second, fmt.Sprintf("all show %q", want), func() bool {
				for _, m := range texts {
					if m.Get("note") != want {
						return false
					}
				}
				return true
			})
		}
		nothing := func(name string) {
			t.Helper()
			fixture.Eventually(t, 3*testRemoveAfter, "no node retains the text of "+name, func() bool {
				for _, n := range nodes {
					if values, tombstones := retained(n, "notes"); values+tombstones > 0 {
						return false
					}
				}
				return true
			})
		}
		insert := func(name, text string) {
			t.Helper()
			fixture.Must(t, texts[name].Insert(ctx, "note", 0, text))
			same(text)
		}
		for _, name := range []string{"a", "b", "c", "d"} {
			start(name)
		}
		for _, name := range []string{"a", "c"} {
			insert(name, "written")
			fixture.Must(t, texts["b"].Delete(ctx, "note"))
			nothing(name)
		}

		for _, n := range []int{9, 256} { // c may still append to the shorter text
			insert("c", strings.Repeat("x", n))
			net.Partition([]string{"a", "b"}, []string{"c", "d"})
			fixture.Must(t, texts["a"].Remove(ctx, "note", 0, n-n%4)) // all of the longer text
			fixture.Must(t, texts["d"].Remove(ctx, "note", n-6, 6))
			net.Heal()
			nothing("c")
		}

		insert("c", "before a crash")
		net.Crash("c")
		<-nodes["c"].Done()
		start("c")
		same("before a crash")
		fixture.Must(t, texts["b"].Delete(ctx, "note"))
		insert("c", "after it") // tells all nodes that c's earlier incarnation has ended
		fixture.Must(t, texts["b"].Delete(ctx, "note"))
		nothing("c")

		insert("d", "by one who is gone")
		fixture.Must(t, nodes["d"].Leave(ctx))
		delete(nodes, "d")
		delete(texts, "d")
		fixture.Must(t, texts["b"].Delete(ctx, "note"))
		nothing("d")
	})
}
