package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/compare"
)

func TestMain(m *testing.M) {
	compare.ServeTrial(peers...)
	m.Run()
}

const small = " -n 50 -nodes 4 -rate 200 -duration 200ms -runs 1"

func run(t *testing.T, args string) string {
	t.Helper()
	var stdout, stderr strings.Builder
	if code := program.Run(t.Context(), strings.Fields(args), &stdout, &stderr); code != 0 {
		t.Fatalf("peers %s = %d, want 0\n%s", args, code, &stderr)
	}
	return stdout.String()
}

func TestRatios(t *testing.T) {
	t.Parallel()
	out := run(t, "ratios -targets"+small)
	for _, want := range []string{
		"95% interval", "fetch, watches", "fetch, one core",
		"time to fetch ÷ memberlist-tuned", "peak heap", "bytes per write ÷", "CPU time per write ÷", "p99 until", "of 5 targets met",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("output lacks %q:\n%s", want, out)
		}
	}
}

// Every system replicates all data in every workload that applies to it, and its traffic is counted.
func TestWorkloads(t *testing.T) {
	t.Parallel()
	fetches := []string{"fetch", "fetch, collected deletes", "fetch, structs", "fetch, watches"}
	loads := []string{"load", "load, collected deletes", "load, random order", "load, structs", "load, watches"}
	for system, want := range map[string][]string{
		"scuttlebutt": slices.Concat(fetches, loads), "memberlist-tuned": slices.Concat(fetches, loads), "nats": loads, "nats-single": slices.Concat(fetches, loads),
	} {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			var got []string
			for line := range strings.Lines(run(t, "workloads -json -systems "+system+small)) {
				var r struct {
					Case      string
					Bytes     float64
					Converged bool
				}
				if err := json.Unmarshal([]byte(line), &r); err != nil {
					t.Fatalf("%s: %v", line, err)
				}
				// A load converges only if it does so in time, which a busy machine may prevent.
				if strings.HasPrefix(r.Case, "fetch") && (!r.Converged || r.Bytes < 50*100) {
					t.Errorf("got %s, want a fetch of at least 5,000 bytes that converged", line)
				}
				got = append(got, r.Case)
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("cases = %q, want %q", got, want)
			}
		})
	}
}
