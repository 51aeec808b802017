//go:build long

package compare

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"io"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

func TestMain(m *testing.M) {
	ServeTrial()
	flag.Set("test.parallel", "32") // the tests mostly wait; -parallel overrides this
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(cluster.ProbeGoroutine))
}

// A minimal run of each command has a complete and plausible result for each system.
func TestCommands(t *testing.T) {
	t.Parallel()
	all := []string{"scuttlebutt", "memberlist-tuned", "memberlist"}
	for _, tt := range []struct {
		command  Command
		args     string
		systems  []string
		measured []string // fields that must not be null
	}{
		{Catchup, "-n 200 -nodes 3 -runs 2", slices.Concat([]string{"machine"}, all, []string{"memberlist", "memberlist-tuned", "scuttlebutt", "machine"}), []string{"seconds", "rate", "bytes", "heap_bytes"}},
		{Latency, "-n 10 -nodes 2 -rate 100 -duration 300ms", all, []string{"asked_rate", "rate", "seconds", "p50_ms", "p99_ms", "bytes"}},
		{Catchup, "-n 200 -runs 1 -systems scuttlebutt -tls", []string{"machine", "scuttlebutt, TLS"}, []string{"seconds"}},
		{Latency, strings.TrimPrefix(OwnWorkload, "latency") + " -n 10 -duration 100ms", []string{"scuttlebutt, TLS", "scuttlebutt, TLS"}, []string{"rate", "delivered_rate", "total_keys"}},
		// The map exceeds the state that memberlist exchanges.
		{Catchup, "-n 170000 -runs 1 -systems memberlist-tuned", []string{"machine", "memberlist-tuned"}, []string{"seconds"}},
		{Idle, "-n 10 -nodes 2 -duration 200ms", all, []string{"seconds", "bytes", "payload_bytes"}},
	} {
		t.Run(tt.command.name, func(t *testing.T) {
			t.Parallel()
			var stdout, stderr bytes.Buffer
			if err := tt.command.Run(t.Context(), append(strings.Fields(tt.args), "-json"), &stdout, &stderr); err != nil {
				t.Fatalf("Run(%s): %v\n%s", tt.args, err, &stderr)
			}
			var got []string
			for line := range strings.Lines(stdout.String()) {
				var r map[string]any
				if err := json.Unmarshal([]byte(line), &r); err != nil {
					t.Fatalf("%s: %v", line, err)
				}
				for _, field := range []string{"case", "system", "nodes", "n", "rate", "seconds", "p50_ms", "p99_ms", "bytes", "cpu_s", "converged"} {
					if _, ok := r[field]; !ok {
						t.Errorf("missing field %q in %s", field, line)
					}
				}
				for _, field := range tt.measured {
					if v, ok := r[field].(float64); !ok || v < 0 {
						t.Errorf("%s = %v, want a number of at least 0, in %s", field, r[field], line)
					}
				}
				// memberlist's broadcasts may get lost.
				if r["converged"] != true && (r["system"] == "scuttlebutt" || r["case"] == "catchup") {
					t.Errorf("converged is not true in %s", line)
				}
				got = append(got, r["system"].(string))
			}
			if !slices.Equal(got, tt.systems) {
				t.Errorf("systems = %q, want %q", got, tt.systems)
			}
		})
	}
}

// A state that memberlist cannot exchange is reported at once, and does not count as converged.
func TestCatchupAboveLimit(t *testing.T) {
	systems, _ := cluster.Builtin().Parse("memberlist")
	for _, s := range systems {
		var progress strings.Builder
		s.Open = nil // no node may start
		r, err := measureCatchup(t.Context(), options{n: 1_000_000, nodes: 2, progress: &progress}, s)
		if err != nil || r.Converged || !strings.Contains(progress.String(), "at most 20 MiB") {
			t.Errorf("%s: converged = %t, error %v, message %q; want only a message with the limit", s.Name, r.Converged, err, &progress)
		}
	}
}

// The search returns the highest rate that it tried and that converged, even if any one attempt stalls.
func TestMaxrateSearch(t *testing.T) {
	for _, tt := range []struct {
		name         string
		start, limit float64 // rates above limit do not converge
		admitted     float64 // the system throttles writers to this rate
		p99          time.Duration
		want         float64
	}{
		{"up", 1000, 9000, math.Inf(1), 0, 9000},
		{"down", 1000, 100, math.Inf(1), 0, 93.75},
		{"throttled", 1000, math.Inf(1), 5000, 0, 5000},
		{"overloaded within the p99 limit", 1000, math.Inf(1), 4010, time.Second, 4000},
		{"never", 1000, 0, math.Inf(1), 0, 0},
		{"p99 limit", 1000, 9000, math.Inf(1), 3 * time.Millisecond, 3000},
	} {
		o := options{nodes: 2, rate: tt.start, p99: tt.p99, progress: io.Discard}
		const maxTries = 24
		for stall := range maxTries + 1 {
			tries := 0
			got, err := o.search(t.Context(), 10, "x", func(rate float64) (result, error) {
				tries++
				r := newResult("", "x", 2, 10)
				r.Requested, r.Rate = report.Number(rate), report.Number(min(rate, tt.admitted))
				r.P99 = r.Rate / 1000
				r.Converged = rate <= tt.limit && tries != stall
				return r, nil
			})
			if err != nil || float64(got.Rate) != tt.want || got.Converged != (tt.want > 0) || tries > maxTries {
				t.Errorf("%s, stall in try %d: %v writes/s, converged %t, after %d tries, %v; want %v after at most %d", tt.name, stall, got.Rate, got.Converged, tries, err, tt.want, maxTries)
			}
		}
	}
}

// Ratios pair the results of one run, and runs continue until the interval is narrow.
func TestPairedRatios(t *testing.T) {
	runs := map[string]int{}
	c := Ratios()
	c.series = []series{{ratios: []column{columnSeconds}, measure: func(_ context.Context, o options, s cluster.System, emit func(result)) error {
		runs[s.Name]++
		run, r := runs[s.Name], newResult("fetch", s.Name, 2, o.n)
		r.Seconds, r.Converged = report.Number(run), run > 1 || s.Name == ourSystem
		if s.Name == fetchPeer && run > 3 { // runs 2 and 3 are outliers
			r.Seconds *= 2
		}
		emit(r)
		return nil
	}}}
	var out strings.Builder
	err := c.Run(t.Context(), nil, &out, io.Discard)
	const want = "fetch memberlist-tuned seconds 100,000 0.50 0.50 to 0.50 12"
	if err != nil || !strings.HasSuffix(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("Run = %v, want output that ends with %q:\n%s", err, want, &out)
	}
}

// A fetch is compared byte for byte.
func TestDamagedFetch(t *testing.T) {
	value := cluster.Value(1)
	value[len(value)-1]++
	if hasRecords(1, func(string) ([]byte, bool) { return value, true }) {
		t.Error("a damaged value passed the check")
	}
}
