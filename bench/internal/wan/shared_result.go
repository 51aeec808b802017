package wan

import (
	"math"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// recoveredStaleness is the staleness within which a zone must stay to count as recovered.
const recoveredStaleness = time.Second

// Targets of the shared case.
const (
	maxRecoveryRatio = 3 // to the time of the ideal queue
	maxSharedCopies  = 1.3
	minSharedGoodput = 85 // percent
)

// A sharedResult compares the nodes with an ideal queue through one event.
type sharedResult struct {
	Case  string   `json:"case"`
	Event string   `json:"event"`
	Nodes recovery `json:"scuttlebutt"`
	Ideal recovery `json:"ideal"`

	scenario sharedCase
}

// A recovery summarizes a timeline.
type recovery struct {
	Seconds report.Number `json:"recovery_seconds"` // infinite if the run ends first
	Peak    report.Number `json:"peak_staleness_seconds"`
	Copies  report.Number `json:"copies"`
	Goodput report.Number `json:"goodput_percent"` // missing for an outage

	staleness []float64 // of each sample, in seconds
}

func (c sharedCase) summarize(t timeline) recovery {
	r := recovery{Seconds: report.Number(math.Inf(1)), Goodput: report.Missing}
	recoveredAt := c.eventEnd()
	for i, s := range t {
		r.staleness = append(r.staleness, s.staleness.Seconds())
		if s.staleness > recoveredStaleness {
			recoveredAt = max(recoveredAt, time.Duration(i+1)*sampleInterval)
		}
	}
	r.Peak = report.Number(slices.Max(r.staleness))
	if recoveredAt <= c.duration {
		r.Seconds = report.Number((recoveredAt - c.eventEnd()).Seconds())
	}

	before := t.at(eventStart)
	after := t.at(c.eventEnd())
	if c.event == overload {
		useful := time.Duration(after.delivered-before.delivered) * recordTime
		r.Goodput = report.Number(100 * useful.Seconds() / c.length.Seconds())
	}

	// Copies count only while the line has a backlog to carry. Later writes would dilute them.
	first := before
	if c.event == outage {
		first = after
	}
	last := t.at(min(recoveredAt, c.duration))
	deliveredBytes := (last.delivered - first.delivered) * sharedRecord
	r.Copies = report.Number(last.sent-first.sent) / report.Number(deliveredBytes)
	return r
}

const sharedSetup = "Two zones of four nodes share a line of 2 Mbit/s, and steady writes use 40% of it"

var sharedTable = report.Table{
	Title: sharedSetup + "\n" +
		"The outage lasts 20 s. The overload lasts 30 s, at twice the line's rate. Recovery runs from the end of the event until\n" +
		"the far zone stays at most 1 s behind; ∞ means that the run ended first. The ideal queue sends one copy at the line's rate.",
	Header: []string{"event", "recovery (s)", "ideal", "peak staleness (s)", "ideal", "copies", "goodput (% of line)"},
}

func (r sharedResult) row() []string {
	return []string{
		r.Event,
		report.Fixed(r.Nodes.Seconds, 1), report.Fixed(r.Ideal.Seconds, 1),
		report.Fixed(r.Nodes.Peak, 1), report.Fixed(r.Ideal.Peak, 1),
		report.Fixed(r.Nodes.Copies, 2), report.Fixed(r.Nodes.Goodput, 0),
	}
}

func sharedTargets(results []sharedResult) (targets []report.Target) {
	for _, r := range results {
		name := r.scenario.String()
		limit := maxRecoveryRatio * float64(r.Ideal.Seconds)
		targets = append(targets,
			report.AtMost(name+", time to recover", float64(r.Nodes.Seconds), limit, 1, " s"),
			report.AtMost(name+", copies", float64(r.Nodes.Copies), maxSharedCopies, 2, ""))

		if r.Event == overload {
			targets = append(targets, report.AtLeast(name+", goodput", float64(r.Nodes.Goodput), minSharedGoodput, 0, " %"))
		}
	}
	return targets
}
