//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

func limitOfTen(c *gossip.Config) { testhook.LimitsOf(c).MaxReplicas = 10 }

func used(p *fixture.Node, name string) int {
	limits := p.Status().Limits
	return limits[slices.IndexFunc(limits, func(l gossip.Limit) bool { return l.Name == name })].Used
}

func isIncomplete(p *fixture.Node) bool {
	return slices.ContainsFunc(p.Status().Problems, func(p transport.Problem) bool { return p.Kind == transport.ProblemIncomplete })
}

// startPod starts a node that writes a key twice, so that its updates have a hole.
func startPod(t *testing.T, network *memnet.Network, name, key string, opts ...fixture.Option) *fixture.Node {
	t.Helper()
	p := fixture.Start(t, network, name, opts...)
	fixture.Must(t, p.Synced(within(t, time.Minute)))
	p.Set(t, key, "old")
	p.Set(t, key, "v")
	time.Sleep(2 * time.Second)
	return p
}

func TestNameLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, registry, log := delayedNetwork(1), prometheus.NewPedanticRegistry(), new(fixture.Log)
		a := fixture.Start(t, network, "a", limitOfTen, collectQuickly, log.Use, fixture.Metrics(registry))
		for names := 1; names <= 10; names++ {
			p := startPod(t, network, fmt.Sprint("pod", names), "k", limitOfTen, collectQuickly)
			fixture.Must(t, p.Leave(t.Context()))
			time.Sleep(20 * time.Second)
			problem := slices.ContainsFunc(a.Status().Problems, func(p transport.Problem) bool { return p.Kind == transport.ProblemLimit })
			warned := len(log.Lines("a limit is near")) == 1
			if want := names >= 8; problem != want || warned != want {
				t.Errorf("with %d of 10 names: problem = %v, warned once = %v; want %v", names, problem, warned, want)
			}
			got := fixture.Scrape(t, registry)[`scuttlebutt_limit_used_ratio{limit="names",node="a"}`]
			if want := float64(names) / 10; got != want {
				t.Errorf("the metric is %v, want %v", got, want)
			}
		}
		last := startPod(t, network, "last", "k", limitOfTen, collectQuickly, log.Use)
		fixture.Must(t, last.Leave(within(t, 3*time.Second)))
		fixture.Eventually(t, time.Minute, "the limit is logged", log.Has("a limit has been reached"))
		fixture.Eventually(t, time.Minute, "Leave warns", log.Has("treat this departure as a crash"))
		time.Sleep(20 * time.Second)
		_, errOfAll := a.RetireUnreachable(t.Context())
		for _, err := range []error{a.Retire(t.Context(), "last"), errOfAll} {
			if err == nil || !strings.Contains(err.Error(), "limit of 10 node names") {
				t.Errorf("retiring = %v, want an error that names the limit", err)
			}
		}
	})
}

// Waits fail at the limit on replicas, and the remedy in gossip/docs/limits.md ends that.
func TestReplicaLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, log := delayedNetwork(1), new(fixture.Log)
		a := startPod(t, network, "a", "a", limitOfTen, collectQuickly, log.Use)
		startPod(t, network, "b", "b", limitOfTen, collectQuickly)
		for _, name := range nodeNames(10)[2:] {
			fixture.Must(t, startPod(t, network, name, name, limitOfTen, collectQuickly).Close())
			time.Sleep(20 * time.Second)
		}
		fixture.Eventually(t, time.Minute, "a warns", log.Has("8 of 10 replicas"))

		late := fixture.Start(t, network, "late", limitOfTen, collectQuickly)
		err := late.Synced(within(t, 2*time.Minute))
		if !errors.Is(err, gossip.ErrStalled) || !strings.Contains(err.Error(), "limit on replicas") {
			t.Errorf("Synced = %v with %d keys, want ErrStalled that names the limit", err, late.Map.Len())
		}
		if !isIncomplete(late) {
			t.Errorf("the problems are %q, want one of the kind incomplete", late.Status().Problems)
		}
		fixture.Must(t, late.Close())

		near, far := net.Pipe()
		go a.Sync(t.Context(), far, gossip.SyncConfig{})
		err = fixture.StartAlone(t, "stream", limitOfTen).Sync(within(t, 2*time.Minute), near, gossip.SyncConfig{})
		if !errors.Is(err, gossip.ErrStalled) {
			t.Errorf("Sync = %v, want ErrStalled", err)
		}

		time.Sleep(20 * time.Second)
		_, err = a.RetireUnreachable(t.Context())
		fixture.Must(t, err)
		for _, key := range nodeNames(10) {
			a.Set(t, key, "v")
		}
		fixture.Eventually(t, time.Minute, "the past replicas are pruned", func() bool { return used(a, "replicas") == 2 })
		fixture.Eventually(t, time.Minute, "a is complete", func() bool { return !isIncomplete(a) })
		if got := startPod(t, network, "late", "a", limitOfTen, collectQuickly).Map.Len(); got != 10 {
			t.Errorf("a new node has %d keys, want 10", got)
		}
	})
}

func TestOrdinaryCrashDoesNotWarn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, log := memnet.New(memnet.Config{}), new(fixture.Log)
		a, b := startPod(t, network, "a", "a", log.Use), startPod(t, network, "b", "b", log.Use)
		startPod(t, network, "c", "c")
		network.Crash("c")
		a.Delete(t, "c")
		time.Sleep(defaultRemoveAfter + time.Minute)
		awaitCollection(t, a, b)
		if got := append(log.Lines("level=WARN"), log.Lines("level=ERROR")...); len(got) > 0 {
			t.Errorf("logged %q, want no warning", got)
		}
	})
}

// One call restores the majority while no tombstone waits, and later incarnations are pruned again.
func TestRetireUnreachable(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, log := delayedNetwork(1), new(fixture.Log)
		a := startPod(t, network, "a", "k", collectQuickly, log.Use)
		startPod(t, network, "b", "k", collectQuickly, log.Use)
		dead := []string{"c", "d", "e"}
		for _, name := range dead {
			startPod(t, network, name, "k", collectQuickly)
		}
		_, err := network.Join("mute") // no node ever learns its incarnation
		fixture.Must(t, err)
		time.Sleep(time.Second)
		dead = append(dead, "mute")
		for _, name := range dead {
			network.Crash(name)
		}
		loggedByBoth := func(text string) func() bool { return func() bool { return len(log.Lines(text)) == 2 } }
		fixture.Eventually(t, time.Minute, "the log names the remedy", loggedByBoth("use RetireUnreachable"))
		if got, err := a.RetireUnreachable(t.Context()); err != nil || !slices.Equal(got, dead) {
			t.Fatalf("RetireUnreachable = %q, %v; want %q", got, err, dead)
		}
		fixture.Eventually(t, time.Minute, "the recovery is logged", loggedByBoth("the majority is back"))

		pinned := used(a, "replicas")
		for _, name := range []string{"new", "c", "c"} {
			fixture.Must(t, startPod(t, network, name, "k", collectQuickly).Leave(t.Context()))
		}
		a.Set(t, "k", "last")
		fixture.Eventually(t, time.Minute, "only the later incarnations are pruned", func() bool { return used(a, "replicas") == pinned })
		c := startPod(t, network, "c", "k", collectQuickly)
		if got := used(c, "incarnations"); got != 2 {
			t.Errorf("the record of c lists %d incarnations, want 2", got)
		}
	})
}
