//go:build long

package wan

import (
	"context"
	"encoding/json"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const ms = time.Millisecond

func TestPathSyntax(t *testing.T) {
	for text, want := range map[string]path{
		"150ms,100Mbit":    {150 * ms, 150 * ms, 100e6},
		"80ms-120ms,1Gbit": {80 * ms, 120 * ms, 1e9},
		"1.2s,64kbit":      {1200 * ms, 1200 * ms, 64e3},
		"50ms,1.5Mbit":     {50 * ms, 50 * ms, 1.5e6},
	} {
		var got path
		if err := got.Set(text); err != nil || got != want || got.String() != text {
			t.Errorf("Set(%q) = %v and the path %v, want nil and %v", text, err, got, want)
		}
	}
}

// The baseline takes one round trip plus the time that its bytes occupy the line, and no more.
func TestPlainTCP(t *testing.T) {
	for _, tt := range []struct {
		path     path
		size     int
		min, max time.Duration
	}{
		{path{50 * ms, 50 * ms, 1e6}, 2e6, 16050 * ms, 16051 * ms},
		{path{150 * ms, 150 * ms, 100e6}, 5e6, 550 * ms, 551 * ms},
		{path{80 * ms, 120 * ms, 100e6}, 5e6, 480 * ms, 521 * ms},
	} {
		got, err := plainTCP(t.Context(), 1, tt.path, tt.size)
		if err != nil || got.took < tt.min || got.took > tt.max || got.bytes != int64(tt.size)+1 {
			t.Errorf("plainTCP(%v, %d) = %+v, %v; want %v to %v and %d bytes", tt.path, tt.size, got, err, tt.min, tt.max, tt.size+1)
		}
	}
}

// The figures of the full mesh follow from the topology, so they check the measurement itself.
func TestZoneBaseline(t *testing.T) {
	got, err := zoneCase{tcpMesh, 9, [3]time.Duration{80 * ms, 150 * ms, 250 * ms}, time.Second}.measure(t.Context(), 1)
	want := zoneResult{"zones", tcpMesh, 9, 6, 6 * (keySize + zoneValue), latency{0.5, 0.5, 0.5}, latency{125, 125, 125}}
	if err != nil || got != want {
		t.Errorf("measure() = %+v, %v; want %+v", got, err, want)
	}
}

func TestRelayBaseline(t *testing.T) {
	got, err := zoneCase{tcpRelays, 9, [3]time.Duration{80 * ms, 150 * ms, 250 * ms}, time.Second}.measure(t.Context(), 1)
	want := zoneResult{"zones", tcpRelays, 9, 2, 2 * (keySize + zoneValue), latency{0.5, 0.5, 0.5}, latency{125.5, 125.5, 125.5}}
	if err != nil || got != want {
		t.Errorf("measure() = %+v, %v; want %+v", got, err, want)
	}
}

func TestZoneLatencyIncludesQueueing(t *testing.T) {
	seen := newArrivals(1)
	stallOnce := func(_ context.Context, writer int, k, _ string) error {
		if k == key(0) {
			time.Sleep(time.Second)
		}
		seen.arrived(writer, k)
		return nil
	}
	spreads, err := simulate(t.Context(), 1, func(ctx context.Context, _ *world) ([]*spread, error) {
		return zoneCase{nodes: 1}.write(ctx, broadcast{write: stallOnce}, seen, 0, 2)
	})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := spreads[1].everywhere, time.Second-zoneInterval; got != want {
		t.Errorf("latency of the write after a stall = %v, want %v", got, want)
	}
}

// A second of writes at four times the bandwidth leaves a backlog of three seconds in both systems.
func TestWriteLatencyIncludesBacklog(t *testing.T) {
	r, err := writeCase{"slow", path{50 * ms, 50 * ms, 1e6}, 3, 500, time.Second}.measure(t.Context(), 1)
	includesBacklog := r.TCPLatency.Max > 3000 && r.Latency.P50 >= r.TCPLatency.P50
	if err != nil || !includesBacklog || r.TCPDelivered != 119 {
		t.Errorf("measure() = %+v, %v; want latencies above 3 s, and 119 records delivered by TCP", r, err)
	}
}

func TestSkippedWritesCount(t *testing.T) {
	never := report.Number(math.Inf(1))
	if got, want := summarize([]float64{1, 2}, 4), (latency{2, never, never}); got != want {
		t.Errorf("2 of 4 writes accepted: latency = %v, want %v", got, want)
	}
}

func TestWritesAreVerified(t *testing.T) {
	c := writeCase{"slow", path{50 * ms, 50 * ms, 1e6}, 2, 5, time.Second}
	corrupting := func(ctx context.Context, w *world, seen *arrivals) (writeFunc, error) {
		write, err := c.startNodes(ctx, w, seen)
		return func(ctx context.Context, writer int, key, _ string) error { return write(ctx, writer, key, "other") }, err
	}
	if _, err := c.run(t.Context(), 1, corrupting, time.Minute); err == nil || !strings.Contains(err.Error(), "wrong value") {
		t.Errorf("run() = %v, want an error about a wrong value", err)
	}
}

// A catch-up that does not finish has no figures, and cannot meet a target.
func TestUnfinishedCatchUp(t *testing.T) {
	c := catchUpCase{"thin", path{50 * ms, 50 * ms, 1e6}, 200, 1000, 1}
	seconds, bytes, err := c.measureJoin(t.Context(), 1, false, time.Second)
	if err != nil || !math.IsNaN(float64(seconds)) || !math.IsNaN(float64(bytes)) {
		t.Fatalf("1.6 s of data with a limit of 1 s: measureJoin() = %v, %v, %v; want missing figures", seconds, bytes, err)
	}
	for _, target := range catchUpTargets([]catchUpResult{{Case: "thin", TCPSeconds: 1, TCPBytes: 1, Seconds: seconds, Bytes: bytes, AgedSeconds: 1}}) {
		if target.Met {
			t.Errorf("target is met: %+v", target)
		}
	}
}

func runSmall(t *testing.T, flags string) string {
	t.Helper()
	args := strings.Fields("-quick -far-mb 0.4 -thin-mb 0.05 -jitter 80ms-120ms,2Mbit -thin 50ms,500kbit -nodes 6 -duration 1s " + flags)
	var stdout strings.Builder
	if err := Run(t.Context(), args, &stdout, io.Discard); err != nil {
		t.Fatalf("Run(%q) = %v", args, err)
	}
	return stdout.String()
}

func TestTablesAndTargets(t *testing.T) {
	out := runSmall(t, " -targets")
	for _, want := range []string{"no processor time", catchUpTable.Title, writeTable.Title, zoneTable.Title, sharedTable.Title, "80ms-120ms,2Mbit", " of 33 targets met"} {
		if !strings.Contains(out, want) {
			t.Errorf("output lacks %q:\n%s", want, out)
		}
	}
}

// No result beats what the path allows, which shows that the nodes run on the same path as plain TCP.
func TestPathLimitsNodes(t *testing.T) {
	lines := strings.Split(strings.TrimSpace(runSmall(t, "-json -cases far,slow,zones")), "\n")
	if len(lines) != 8 {
		t.Fatalf("got %d results, want 8:\n%s", len(lines), strings.Join(lines, "\n"))
	}
	for _, line := range lines[:2] {
		r := decode[catchUpResult](t, line)
		if r.TCPSeconds <= 0 || min(r.Seconds, r.AgedSeconds) < r.TCPSeconds || min(r.Bytes, r.AgedBytes) < r.TCPBytes {
			t.Errorf("want at least the time and the bytes of plain TCP, got %s", line)
		}
	}
	for _, line := range lines[2:4] {
		if r := decode[writeResult](t, line); r.Delivered <= 0 || r.Delivered > min(r.TCP, r.Accepted) || float64(r.Accepted) > float64(r.Offered) {
			t.Errorf("want 0 < delivered <= accepted <= offered, and delivered <= TCP, got %s", line)
		}
	}
	for _, line := range lines[4:] {
		// The fastest way between zones b and c leads through zone a.
		if r := decode[zoneResult](t, line); r.Crossings < 2 || r.OwnZone.P50 < 0.5 || r.Everywhere.Max < 115 {
			t.Errorf("want at least 2 crossings, 0.5 ms in the own zone, and 115 ms everywhere, got %s", line)
		}
	}
}

func decode[R any](t *testing.T, line string) (r R) {
	t.Helper()
	if err := json.Unmarshal([]byte(line), &r); err != nil {
		t.Fatalf("decoding %s: %v", line, err)
	}
	return r
}
