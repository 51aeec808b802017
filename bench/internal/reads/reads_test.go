//go:build long

package reads

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(cluster.ProbeGoroutine))
}

// A short run prints a row for each load and read, and a target for each Get.
func TestRun(t *testing.T) {
	var stdout, stderr strings.Builder
	if err := Run(t.Context(), strings.Fields("-n 100 -runs 1 -duration 1ms -targets"), &stdout, &stderr); err != nil {
		t.Fatal(err)
	}
	out := stdout.String()
	if rows, targets := strings.Count(out, " prefix "), strings.Count(out, "want at most"); rows != 4 || targets != 12 {
		t.Errorf("got %d rows for prefixes and %d targets, want 4 and 12:\n%s", rows, targets, out)
	}
	for _, call := range []string{"Get, ", "GetShared, ", "Owners, "} {
		if rows := strings.Count(out, call); rows != 2 {
			t.Errorf("got %d rows with %q, want 2:\n%s", rows, call, out)
		}
	}
}

// A store that lacks its keys would be fast.
func TestWrongResultIsError(t *testing.T) {
	hits := readKinds(newDataset(100))[0]
	if _, err := measure(t.Context(), new(syncStore), nil, hits, 1, time.Millisecond); err == nil {
		t.Error("measuring the hits of an empty store returned no error")
	}
	if _, _, err := measureCall(t.Context(), func(string) bool { return false }, hits.keys, time.Millisecond); err == nil {
		t.Error("measuring a call that finds nothing returned no error")
	}
}
