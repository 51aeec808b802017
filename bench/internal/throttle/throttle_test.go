//go:build long

package throttle

import (
	"bytes"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(cluster.ProbeGoroutine))
}

func TestThrottleTargets(t *testing.T) {
	even := [][]float64{{9, 9}, {9, 9}, {9, 9}, {9, 9}, {9, 9}, {9, 9}}
	uneven := [][]float64{{9, 9}, {9, 9}, {9, 9}, {9, 9}, {9, 0}, {9, 1}}
	flat, grows := []float64{9, 9, 1, 1, 1.1, 1.2}, []float64{0, 1, 2, 3, 4, 5}
	for _, tt := range []struct {
		name          string
		with, without runResult
		want          [3]bool
	}{
		{"all met", runResult{writes: even, p99: flat}, runResult{writes: even, p99: grows}, [3]bool{true, true, true}},
		{"staleness grows with flow control", runResult{writes: even, p99: grows}, runResult{writes: even, p99: grows}, [3]bool{false, true, true}},
		{"unfair", runResult{writes: uneven, p99: flat}, runResult{writes: even, p99: grows}, [3]bool{true, false, true}},
		{"no overload", runResult{writes: even, p99: flat}, runResult{writes: even, p99: flat}, [3]bool{true, true, false}},
	} {
		for i, target := range targets(&tt.with, &tt.without) {
			if target.Met != tt.want[i] {
				t.Errorf("%s: got %+v, want Met = %t", tt.name, target, tt.want[i])
			}
		}
	}
}

// Doubling the budget, halving the number of peers, and halving the interval each double the
// capacity.
func TestThrottleCapacity(t *testing.T) {
	parse := func(args string) options {
		o, err := parseFlags(strings.Fields(args), t.Output())
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	base := parse("-nodes 9 -budget 8000 -interval 500ms")
	size := float64(base.updateSize())
	if want := 2 * 8000 / size / (8 * 0.5); math.Abs(base.capacity()-want) > 1e-9 || size < 64 || size > 128 {
		t.Errorf("capacity %v with %v bytes per update, want %v", base.capacity(), size, want)
	}
	if base.rate != overloadFactor*base.capacity() {
		t.Errorf("default rate = %v, want %d times %v", base.rate, overloadFactor, base.capacity())
	}
	for _, args := range []string{"-nodes 9 -budget 16000 -interval 500ms", "-nodes 5 -budget 8000 -interval 500ms", "-nodes 9 -budget 8000 -interval 250ms"} {
		if got := parse(args).capacity(); math.Abs(got-2*base.capacity()) > 1e-9 {
			t.Errorf("%s: capacity %v, want %v", args, got, 2*base.capacity())
		}
	}
	if got := parse("-rate 7").rate; got != 7 {
		t.Errorf("-rate 7: rate = %v, want 7", got)
	}
	if one := parse("-budget 1"); one.capacity() <= 0 {
		t.Errorf("-budget 1: capacity = %v, want more than 0", one.capacity())
	}
}

// A short run on real sockets prints complete output. It is too short to check that the targets are
// met.
func TestThrottle(t *testing.T) {
	t.Parallel()
	var stdout, stderr bytes.Buffer
	err := Run(t.Context(), strings.Fields("-nodes 3 -duration 3s -interval 50ms -rate 100 -targets"), &stdout, &stderr)
	if err != nil || stderr.Len() > 0 {
		t.Fatalf("Run = %v with stderr %q, want no error and no stderr; stdout:\n%s", err, &stderr, &stdout)
	}
	lines, heads := 0, 0
	wrote := map[int]bool{} // by table; a busy machine may make no writes in some seconds
	for line := range strings.Lines(stdout.String()) {
		f := strings.Fields(line)
		switch {
		case strings.HasPrefix(line, header):
			heads++
		case len(f) == 9 && (f[0] == "1" || f[0] == "2" || f[0] == "3"):
			lines++
			if f[1] != "0.0" {
				wrote[heads] = true
			}
		}
	}
	if len(wrote) != 2 {
		t.Errorf("%d tables show writes, want 2:\n%s", len(wrote), &stdout)
	}
	if heads != 2 || lines != 6 || strings.Count(stdout.String(), "want at") != 2 {
		t.Errorf("%d tables with %d lines, want 2 with 6, and the targets:\n%s", heads, lines, &stdout)
	}
}

// Two throttled writers have had 2 of 10 due writes accepted, and one of them delivered.
func TestSampleIncludesWaitingWrites(t *testing.T) {
	times := []time.Duration{0, 9 * time.Second}
	c := &loadedCluster{rate: 1, shown: map[[2]int]int{}, written: [][]time.Duration{times, times}}
	got := c.sample(10*time.Second, func(_, _, n int) bool { return n == 0 })
	want := sample{at: 10 * time.Second, stale: []float64{1, 1}, overdue: 9 * time.Second, missing: 1, accepted: 2, delivered: 1}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("sample() = %+v, want %+v", got, want)
	}
}
