package processes

import (
	"context"
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/scale/processes/node"
)

// maxLeftoverWait is how long a cluster may postpone the collection of leftovers. It adds to
// -timeout.
const maxLeftoverWait = 10 * time.Minute

// leftovers describes a phase that lasts until the leftovers of ended processes are collected.
type leftovers struct {
	Collected   report.Number `json:"collected_s"` // from the start of the window; missing for memberlist
	ExcessCPU   report.Number `json:"excess_cpu_s"`
	ExcessBytes report.Number `json:"excess_bytes"`
}

// measureUntilCollected is like measure, but extends the window until the leftovers are collected.
// A phase without steps begins where the previous window ended, so that no cost goes uncounted.
func (o options) measureUntilCollected(ctx context.Context, f *fleet, p phase, r *result) error {
	begin := f.lastWindow.end
	if err := o.measure(ctx, f, p, r); err != nil {
		return err
	}
	if !r.Settled {
		return nil
	}
	if p.steps > 0 {
		begin = f.lastWindow.begin
	}

	collected := report.Missing
	if f.hasData {
		at, err := f.awaitCollection(ctx, maxLeftoverWait+o.timeout)
		if err != nil {
			return err
		}
		collected = seconds(at.Sub(begin.at))

		// The nodes still announce their collection to each other.
		m := meter{fleet: f, windowEnd: at.Add(o.window), samples: []sample{begin}}
		for !m.windowIsOver() {
			if err := m.sampleAt(ctx, time.Now().Add(pollInterval)); err != nil {
				return err
			}
		}
		f.lastWindow = m.setCosts(r)

		failures, accused := f.views.takeFailures()
		r.FalseFailures += failures
		r.Accused = max(r.Accused, accused)
	}

	cpu, bytes := f.lastWindow.excessOver(f.idleWindow)
	r.Leftovers = &leftovers{Collected: collected, ExcessCPU: cpu, ExcessBytes: bytes}
	return nil
}

// awaitCollection waits until some observers have no leftovers, and returns that time. All nodes
// must know each other.
func (f *fleet) awaitCollection(ctx context.Context, timeout time.Duration) (time.Time, error) {
	observers := spread(f.processes(f.members()), maxObservers)
	earlier := map[*process]int{}
	for _, p := range observers {
		earlier[p] = len(p.reported(node.Collected))
		if err := p.send(node.Await, 0); err != nil {
			return time.Time{}, err
		}
	}

	collected, err := f.await(ctx, timeout, func() bool {
		for p, count := range earlier {
			if len(p.reported(node.Collected)) == count {
				return false
			}
		}
		return true
	})
	if err != nil {
		return time.Time{}, err
	}
	if !collected {
		return time.Time{}, fmt.Errorf("the leftovers were not collected within %v", timeout)
	}
	return time.Now(), nil
}

// excessOver returns the CPU seconds and the bytes of w, minus those of idling for the same time.
func (w window) excessOver(idle window) (cpu, bytes report.Number) {
	scale := seconds(w.end.at.Sub(w.begin.at)) / seconds(idle.end.at.Sub(idle.begin.at))
	cpu = seconds(w.end.cpu-w.begin.cpu) - scale*seconds(idle.end.cpu-idle.begin.cpu)
	bytes = w.bytes() - scale*idle.bytes()
	return cpu, bytes
}

func (w window) bytes() report.Number {
	return report.Number(w.end.traffic.bytes - w.begin.traffic.bytes)
}
