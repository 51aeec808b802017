package gossip

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// kill stops a node without telling the others.
func kill(t *testing.T, p *peer) {
	t.Helper()
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
}

func deleteKey(t *testing.T, p *peer, key string) {
	t.Helper()
	if err := p.m.Delete(t.Context(), key); err != nil {
		t.Fatalf("%s: Delete(%q): %v", p.cfg.Name, key, err)
	}
}

// waitsFor returns a condition: collection at p waits for exactly these nodes.
func waitsFor(p *peer, names ...string) func() bool {
	return func() bool { return slices.Equal(p.Status().WaitingFor, names) }
}

// stallLog keeps the warnings about blocked collection.
type stallLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *stallLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := string(line); strings.Contains(s, `level=WARN msg="collection of deleted keys is blocked"`) {
		l.lines = append(l.lines, s)
	}
	return len(line), nil
}

func (l *stallLog) use(c *Config) { c.Logger = slog.New(slog.NewTextHandler(l, nil)) }

func (l *stallLog) warnings() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.lines)
}

// checkVisible checks that the status, the view, the metric, and the latest warning of p all name
// exactly these nodes.
func checkVisible(t *testing.T, p *peer, registry *prometheus.Registry, log *stallLog, names ...string) {
	t.Helper()
	s := p.Status()
	if !slices.Equal(s.WaitingFor, names) {
		t.Fatalf("WaitingFor = %q, want %q; reasons: %q", s.WaitingFor, names, s.Waiting)
	}
	if got := ownView(p.Node).WaitingFor; !slices.Equal(got, names) {
		t.Errorf("View.WaitingFor = %q, want %q", got, names)
	}
	var got, want []string
	for series, value := range scrape(t, registry) {
		if labels, ok := strings.CutPrefix(series, "scuttlebutt_collection_waiting_for"); ok {
			got = append(got, fmt.Sprint(labels, value))
		}
	}
	for _, name := range names {
		want = append(want, fmt.Sprintf("{node=%q,peer=%q}1", p.cfg.Name, name))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("series = %q, want %q", got, want)
	}
	if len(names) == 0 {
		return
	}
	warnings := log.warnings()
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
		net, registry, log := memnet.New(memnet.Config{}), prometheus.NewPedanticRegistry(), new(stallLog)
		patient := func(c *Config) { c.ReportInterval, c.RemoveAfter = time.Second, time.Hour }
		a := startOn(t, net, "a", patient, log.use, func(c *Config) { c.Metrics = registry })
		b, victim := startOn(t, net, "b", patient), startOn(t, net, "victim", patient)
		set(t, &a.m, "first", "v")
		set(t, &a.m, "second", "v")
		deleteKey(t, a, "first")
		eventually(t, time.Minute, "the victim has the writes", has(&victim.m, "second", "v"))
		awaitCollection(t, a, b, victim)

		kill(t, victim)
		time.Sleep(10 * time.Second)
		deleteKey(t, a, "second")
		time.Sleep(5 * time.Second)
		if got := log.warnings(); len(got) > 0 {
			t.Errorf("warned within 5 report intervals of the delete: %q", got)
		}
		time.Sleep(15 * time.Second)
		checkVisible(t, a, registry, log, "victim")
		if got := log.warnings(); len(got) != 1 {
			t.Errorf("warnings = %q, want one", got)
		}

		if err := a.Retire(t.Context(), "victim"); err != nil {
			t.Fatal(err)
		}
		awaitCollection(t, a, b)
		eventually(t, time.Minute, "a waits for no node", waitsFor(a))
		checkVisible(t, a, registry, log)
	})
}

// While a member has failed, the stable time goes on advancing, RemoveAfter behind. That is not progress.
func TestWarningWithoutEarlierCollection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, registry, log := memnet.New(memnet.Config{}), prometheus.NewPedanticRegistry(), new(stallLog)
		patient := func(c *Config) { c.ReportInterval, c.RemoveAfter = time.Second, time.Hour }
		a := startOn(t, net, "a", patient, log.use, func(c *Config) { c.Metrics = registry })
		startOn(t, net, "b", patient)
		victim := startOn(t, net, "victim", patient)
		set(t, &a.m, "k", "v")
		eventually(t, time.Minute, "the victim has the write", has(&victim.m, "k", "v"))
		kill(t, victim)
		time.Sleep(10 * time.Second)
		deleteKey(t, a, "k")
		time.Sleep(20 * time.Second)
		checkVisible(t, a, registry, log, "victim")
	})
}

// Without a majority, the dead nodes are named, though they never wrote and membership has forgotten
// them. Those names are enough to unblock collection.
func TestWaitingForDeadReaders(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{RemoveAfter: 5 * time.Second})
		registry, log := prometheus.NewPedanticRegistry(), new(stallLog)
		a := startOn(t, net, "a", quickly, log.use, func(c *Config) { c.Metrics = registry })
		readers := []*peer{startOn(t, net, "reader-1", quickly), startOn(t, net, "reader-2", quickly)}
		set(t, &a.m, "first", "v")
		set(t, &a.m, "second", "v")
		deleteKey(t, a, "first")
		time.Sleep(time.Second)
		awaitCollection(t, a, readers[0], readers[1])
		for _, p := range readers {
			kill(t, p)
		}
		eventually(t, time.Minute, "membership forgets the readers", func() bool { return len(a.Members()) == 1 })
		deleteKey(t, a, "second")
		time.Sleep(20 * time.Second)
		if a.collected() {
			t.Fatal("a collected without a majority")
		}
		checkVisible(t, a, registry, log, "reader-1", "reader-2")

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
				net, log := delayedNetwork(1), new(stallLog)
				var all []*peer
				for i := range Size(3, 8) {
					all = append(all, startOn(t, net, fmt.Sprint("n", i), log.use, func(c *Config) { c.ReportInterval = interval }))
				}
				for i := range Size(300, 3000) {
					p, key := all[i%len(all)], fmt.Sprint("k", i)
					set(t, &p.m, key, "v")
					deleteKey(t, p, key)
					time.Sleep(130 * time.Millisecond)
				}
				awaitCollection(t, all...)
				time.Sleep(30 * time.Second)
				if got := log.warnings(); len(got) > 0 {
					t.Errorf("warnings = %q, want none", got)
				}
			})
		})
	}
}

func TestStallDetector(t *testing.T) {
	always := func(int) (clock.Timestamp, []string) { return 1, []string{"x"} }
	for _, tt := range []struct {
		name     string
		interval time.Duration
		sample   func(second int) (stable clock.Timestamp, awaited []string)
		want     []int // the seconds at which a warning is due
	}{
		{"six intervals", 10 * time.Second, always, []int{60, 660, 1260}},
		{"five seconds", time.Millisecond, always, []int{5, 605, 1205}},
		{"huge interval", 1 << 62, always, nil},
		{"different nodes", time.Second, func(s int) (clock.Timestamp, []string) {
			return 1, []string{fmt.Sprint(s / 6 % 2)}
		}, nil},
		{"stable time advances", time.Second, func(s int) (clock.Timestamp, []string) {
			return clock.Timestamp(s / 3), []string{"x"}
		}, nil},
		{"stable time advances rarely", time.Second, func(s int) (clock.Timestamp, []string) {
			return clock.Timestamp(s / 100), []string{"x"}
		}, []int{6, 606, 1206}},
		{"second node", time.Second, func(s int) (clock.Timestamp, []string) {
			return 1, []string{"x", "y"}[:min(1+s/100, 2)]
		}, []int{6, 106, 706}},
	} {
		d, start := stallDetector{reportInterval: tt.interval}, time.Unix(1, 0)
		var got []int
		for s := range 1300 {
			if stable, awaited := tt.sample(s); d.observe(start.Add(time.Duration(s)*time.Second), stable, awaited) {
				got = append(got, s)
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: warnings at seconds %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestWaitingForSeries(t *testing.T) {
	var many []string
	for i := range 150 {
		many = append(many, fmt.Sprint("n", i))
	}
	for _, tt := range []struct{ names, want []string }{
		{many, many[:100]},
		{[]string{"a", "\xff"}, []string{"a"}},
	} {
		var got []string
		collectWaitingFor(func(_ *prometheus.Desc, _ float64, labels ...string) { got = append(got, labels...) }, tt.names)
		if !slices.Equal(got, tt.want) {
			t.Errorf("series for %q = %q, want %q", tt.names, got, tt.want)
		}
	}
}
