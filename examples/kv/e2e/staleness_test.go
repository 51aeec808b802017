//go:build soak && long && unix

package e2e

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

// A killed and a suspended daemon do not delay replication among the other three. This test
// measures real processes in real time, so it is not parallel.
func TestStalenessDuringFaults(t *testing.T) {
	others, killed, stopped := startFive(t)
	w := startWriters(others)
	defer w.stop(t)
	before := w.p99Staleness(t, time.Second)
	killed.kill()
	stopped.suspend()
	time.Sleep(time.Second) // give the others time to notice
	during := w.p99Staleness(t, 2*time.Second)
	// The limit allows for a busy machine. A daemon that waits for a victim takes seconds,
	// until a timeout fires or the membership changes.
	if limit := max(1, 10*before); during > limit {
		t.Errorf("p99 of staleness up to %v s, %v s before; want at most %v s", during, before, limit)
	}
}

// p99Staleness returns an upper bound, in seconds, on the 99th percentile of the age of the updates
// that arrive during the next d.
func (w *writers) p99Staleness(t *testing.T, d time.Duration) float64 {
	t.Helper()
	from := w.staleness()
	time.Sleep(d)
	to := w.staleness()
	count := to[math.Inf(1)] - from[math.Inf(1)]
	if count == 0 {
		t.Fatalf("no update arrived in %v", d)
	}
	for _, le := range slices.Sorted(maps.Keys(to)) {
		if to[le]-from[le] >= 0.99*count {
			return le
		}
	}
	return math.Inf(1)
}

// staleness returns the sum of the daemons' staleness histograms, as cumulative counts by upper
// bound in seconds.
func (w *writers) staleness() map[float64]float64 {
	all := map[float64]float64{}
	for _, p := range w.procs {
		for line := range bytes.Lines(p.mustDo("GET", "/metrics", nil)) {
			var le, n float64
			name, rest, ok := strings.Cut(string(line), `le="`)
			if !ok || !strings.HasPrefix(name, "scuttlebutt_staleness_seconds_bucket") {
				continue
			}
			if _, err := fmt.Sscanf(strings.Replace(rest, `"}`, " ", 1), "%g %g", &le, &n); err != nil {
				p.t.Fatalf("%s: %q: %v", p.name, line, err)
			}
			all[le] += n
		}
	}
	return all
}
