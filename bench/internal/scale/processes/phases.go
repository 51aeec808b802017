package processes

import (
	"cmp"
	"context"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const (
	maxRestarts     = 10
	restartInterval = 2 * time.Second
	pollInterval    = 500 * time.Millisecond
	finalPeriod     = 5 * time.Second // see result.FinalCPU
)

// A phase is an action on a cluster, made of evenly spaced steps, and the recovery from it.
type phase struct {
	name   string
	pause  time.Duration // before the phase; not measured
	window time.Duration // from the start of the phase; costs are counted for this long

	steps    int
	interval time.Duration
	step     func(ctx context.Context, i int) error

	load load // nil if the data does not change

	awaitsCollection bool // the window extends until the leftovers of ended processes are collected
}

// plan returns the selected phases. The start phase is always included, because the others need it.
func (o options) plan(f *fleet) []phase {
	start := phase{name: "start", steps: o.nodes, step: f.start}
	start.interval = time.Duration(float64(time.Second) / o.rate)
	start.window = start.due(start.steps-1) + o.window

	idle := phase{name: "idle", pause: o.settle, window: o.rest}

	// The restarted nodes are spread evenly over the start order, and never include the seed.
	restart := phase{name: "restart", steps: min(maxRestarts, o.nodes-1), interval: restartInterval}
	restart.window = restart.due(restart.steps-1) + o.window
	target := func(i int) int { return 1 + i*(o.nodes-1)/restart.steps }
	restart.step = func(ctx context.Context, i int) error {
		f.kill(target(i))
		return f.start(ctx, target(i))
	}

	starvation := cmp.Or(o.overload, defaultStarvation)
	starve := phase{name: "starve", steps: 1, window: starvation + o.window}
	starve.step = func(ctx context.Context, _ int) error { return f.starve(ctx, starvation) }

	// A deploy replaces the nodes that the restart phase kills, on the same schedule.
	deploy := restart
	deploy.name = "deploy"
	deploy.pause = o.settle
	deploy.step = func(ctx context.Context, i int) error { return f.replace(ctx, target(i)) }

	// The seed goes first, so that the new nodes join its successor, and don't retry a dead seed.
	rollout := phase{name: "rollout", pause: o.settle, steps: o.nodes, interval: restartInterval, awaitsCollection: true}
	rollout.window = rollout.due(rollout.steps-1) + o.window
	var old []int
	rollout.step = func(ctx context.Context, i int) error {
		if i == 0 {
			old = f.members()
		}
		return f.replace(ctx, old[i])
	}

	tail := phase{name: "tail", awaitsCollection: true}

	// The order matters: deletes needs an empty map, and a silent node would delay collection.
	phases := []phase{start}
	for _, p := range []phase{idle, restart, tail, starve, deploy, rollout, o.deletesPhase(f), o.silencePhase(f)} {
		needsData := p.load != nil || p.name == "tail"
		possible := !needsData || f.hasData
		if o.selected(p.name) && possible {
			phases = append(phases, p)
		}
	}
	return phases
}

// due returns the time of a step, from the start of the phase.
func (p phase) due(step int) time.Duration { return time.Duration(step) * p.interval }

// measure runs a phase, and fills in the figures of r.
func (o options) measure(ctx context.Context, f *fleet, p phase, r *result) error {
	if err := cluster.Sleep(ctx, p.pause); err != nil {
		return err
	}
	f.views.takeFailures() // discard the failures during the pause
	first, err := f.sample()
	if err != nil {
		return err
	}
	m := meter{fleet: f, windowEnd: first.at.Add(p.window), samples: []sample{first}}

	for i := range p.steps {
		if err := m.sampleAt(ctx, first.at.Add(p.due(i))); err != nil {
			return err
		}
		if err := p.step(ctx, i); err != nil {
			return err
		}
	}
	acted := time.Now()

	for done := false; !done; {
		if err := m.sampleAt(ctx, time.Now().Add(pollInterval)); err != nil {
			return err
		}
		since, complete := f.views.completeSince()
		known := max(0, since.Sub(acted))
		settled, decided := o.judge(complete, known, time.Since(acted))
		done = decided && m.windowIsOver()

		r.Settled = settled
		r.Known = report.Missing
		if settled {
			r.Known = seconds(known)
		}
	}

	r.Action = seconds(acted.Sub(first.at))
	r.FalseFailures, r.Accused = f.views.takeFailures()
	f.lastWindow = m.setCosts(r)
	return nil
}

// judge reports whether a cluster has settled, and whether there is no more reason to wait. If
// complete is set, all nodes have known each other since known. Times count from the action's end.
func (o options) judge(complete bool, known, now time.Duration) (settled, decided bool) {
	if complete && known <= o.timeout {
		held := now-known >= o.hold
		return held, held
	}
	return false, now >= o.timeout
}

// A meter samples the costs of a fleet during one phase.
type meter struct {
	fleet     *fleet
	windowEnd time.Time
	samples   []sample // in order of time; never empty
}

// sampleAt takes a sample at the given time, or at the end of the window if that comes first. No
// step is due after the window.
func (m *meter) sampleAt(ctx context.Context, at time.Time) error {
	if !m.windowIsOver() && m.windowEnd.Before(at) {
		at = m.windowEnd
	}
	if err := cluster.Sleep(ctx, time.Until(at)); err != nil {
		return err
	}

	s, err := m.fleet.sample()
	if err != nil {
		return err
	}
	m.samples = append(m.samples, s)
	return nil
}

func (m *meter) last() sample { return m.samples[len(m.samples)-1] }

func (m *meter) windowIsOver() bool { return !m.last().at.Before(m.windowEnd) }

// firstFrom returns the first sample at or after t, or else the last one.
func (m *meter) firstFrom(t time.Time) sample {
	for _, s := range m.samples {
		if !s.at.Before(t) {
			return s
		}
	}
	return m.last()
}

// setCosts fills in the costs of r, and returns the window that they cover.
func (m *meter) setCosts(r *result) window {
	begin := m.samples[0]
	end := m.firstFrom(m.windowEnd)
	r.Window = seconds(end.at.Sub(begin.at))
	r.CPU = seconds(end.cpu - begin.cpu)
	r.MeanCPU = end.coresSince(begin) / report.Number(r.Nodes)
	r.Bytes = end.traffic.bytes - begin.traffic.bytes
	r.ByteRate = report.Number(r.Bytes) / r.Window / report.Number(r.Nodes)
	r.Packets = end.traffic.packets - begin.traffic.packets
	r.Connections = end.traffic.connections - begin.traffic.connections

	last := m.last()
	recent := m.firstFrom(last.at.Add(-finalPeriod))
	r.FinalCPU = last.coresSince(recent) / report.Number(r.Nodes)
	return window{begin, end}
}

// A window is the time for which a phase's costs are counted.
type window struct{ begin, end sample }

// A sample holds the kernel's running totals for a fleet.
type sample struct {
	at      time.Time
	cpu     time.Duration
	traffic traffic
}

// coresSince returns the mean number of busy cores since an earlier sample.
func (s sample) coresSince(earlier sample) report.Number {
	return seconds(s.cpu-earlier.cpu) / seconds(s.at.Sub(earlier.at))
}

func seconds(d time.Duration) report.Number { return report.Number(d.Seconds()) }
