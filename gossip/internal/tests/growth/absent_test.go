//go:build soak && unix

package growth

import (
	"flag"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var (
	manyAbsent = flag.Int("absent", 500, "the larger number of absent nodes, at least 100")
	shortGap   = flag.Duration("gap", 10*time.Second, "the time between frequent crashes")
)

const (
	fewAbsent = 50
	longGap   = 15 * time.Minute // longer than Config.RemoveAfter
)

// TestCostOfAbsentNodes is a benchmark, which must be a test to run in virtual time. It prints the
// CPU time of three nodes with default settings, beside few and many pods that have crashed and
// were never retired. A crash includes the start of its replacement, and the time until the next
// crash.
//
//	go test -tags soak -cpu 1 -v ./gossip/internal/tests/growth -run TestCostOfAbsentNodes
func TestCostOfAbsentNodes(t *testing.T) {
	fixture.SilenceDefaultLog()
	for _, pods := range []string{"silent", "writing"} {
		t.Run(pods, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				a := startAutoscaler(t, pods == "writing")
				few := a.measureAt(fewAbsent)
				many := a.measureAt(*manyAbsent)
				t.Log("\n" + table(few, many))
			})
		})
	}
}

// A figure is the CPU time and the traffic that one event costs all nodes together.
type figure struct {
	name                    string
	milliseconds, kilobytes float64
}

// table returns the figures for few and many absent nodes in Markdown.
func table(few, many []figure) string {
	var b strings.Builder
	fmt.Fprintf(&b, "| Event | CPU, %d absent (ms) | %d absent | Ratio | Traffic, %[1]d absent (kB) | %d absent |\n", fewAbsent, *manyAbsent)
	b.WriteString("|---|--:|--:|--:|--:|--:|\n")
	for i, f := range few {
		m := many[i]
		ratio := m.milliseconds / f.milliseconds
		fmt.Fprintf(&b, "| %s | %.3f | %.3f | %.1f | %.0f | %.0f |\n", f.name, f.milliseconds, m.milliseconds, ratio, f.kilobytes, m.kilobytes)
	}
	return b.String()
}

// An autoscaler runs two stable nodes and a pod, which it replaces under a new name after each
// crash.
type autoscaler struct {
	t         *testing.T
	network   *memnet.Network
	stable    *fixture.Node
	pod       *gossip.Node
	podsWrite bool
	crashes   int
}

func startAutoscaler(t *testing.T, podsWrite bool) *autoscaler {
	// Each crash must be detected before the next, or the crashed pods would outvote the others.
	network := memnet.New(memnet.Config{DetectAfter: *shortGap * 6 / 10})

	a := &autoscaler{t: t, network: network, podsWrite: podsWrite}
	a.stable = fixture.Start(t, a.network, "a")
	fixture.Start(t, a.network, "b")
	a.startPod()
	t.Cleanup(func() { fixture.Must(t, fixture.Crash(a.pod)) })
	time.Sleep(time.Minute)
	return a
}

// startPod avoids fixture.Start, whose cleanup would keep every crashed pod in the heap.
func (a *autoscaler) startPod() {
	name := fmt.Sprintf("pod-%05d", a.crashes)
	endpoint, err := a.network.Join(name)
	fixture.Must(a.t, err)
	a.pod, err = gossip.Start(a.t.Context(), gossip.Config{Name: name, Transport: endpoint})
	fixture.Must(a.t, err)

	var data model.Map[string]
	fixture.Must(a.t, a.pod.Attach("s", &data))
	fixture.Must(a.t, a.pod.Synced(a.t.Context()))
	if a.podsWrite {
		fixture.Must(a.t, data.Set(a.t.Context(), name, "started"))
	}
}

// replacePod crashes the pod, starts another, and lets the cluster run for a while.
func (a *autoscaler) replacePod(gap time.Duration) {
	fixture.Must(a.t, fixture.Crash(a.pod))
	a.crashes++
	a.startPod()
	time.Sleep(gap)
}

// measureAt crashes pods until the given number is absent, and returns the costs at that size.
func (a *autoscaler) measureAt(absent int) (all []figure) {
	const fastCrashes, slowCrashes, statusCalls, idleMinutes = 20, 4, 5000, 30
	crashSoon := func() { a.replacePod(*shortGap) }
	status := func() { a.stable.Status() }

	for a.crashes < absent-fastCrashes {
		crashSoon()
	}
	all = append(all, a.measure(fmt.Sprintf("A crash every %v, without a pause", *shortGap), fastCrashes, crashSoon))
	all = append(all, a.measure("Status meanwhile", statusCalls, status))

	// From here on, only the reserve remembers the pods that have crashed so far.
	time.Sleep(longGap)
	if got := len(a.stable.Status().Reserve.Nodes); got != absent {
		a.t.Fatalf("the reserve serves %d nodes, want %d", got, absent)
	}
	all = append(all, a.measure("Status when idle", statusCalls, status))
	all = append(all, a.measure("An idle minute", idleMinutes, func() { time.Sleep(time.Minute) }))
	all = append(all, a.measure("A crash every 15 minutes", slowCrashes, func() { a.replacePod(longGap) }))
	all = append(all, a.measure(fmt.Sprintf("A crash every %v, after a pause", *shortGap), fastCrashes, crashSoon))
	return all
}

// measure returns the average cost of a call of f.
func (a *autoscaler) measure(name string, calls int, f func()) figure {
	cpu := a.cpuTime()
	sent := a.network.Counters().SentBytes
	for range calls {
		f()
	}

	return figure{
		name:         name,
		milliseconds: 1000 * (a.cpuTime() - cpu).Seconds() / float64(calls),
		kilobytes:    float64(a.network.Counters().SentBytes-sent) / 1000 / float64(calls),
	}
}

func (a *autoscaler) cpuTime() time.Duration {
	var usage syscall.Rusage
	fixture.Must(a.t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
