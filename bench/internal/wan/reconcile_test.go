//go:build long

package wan

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

func TestReconcile(t *testing.T) {
	chart := filepath.Join(t.TempDir(), "chart.svg")
	args := append(strings.Fields("-n 2000 -diffs 3,300 -kinds mixed -rtt 20ms -json -chart"), chart)
	var out strings.Builder
	if err := RunReconcile(t.Context(), args, &out, io.Discard); err != nil {
		t.Fatal(err)
	}

	if got := strings.Count(out.String(), "\n"); got != 7 {
		t.Errorf("got %d results, want 6 and the full fetch", got)
	}
	bounds := map[int]int{3: 260, 300: 26_000, 2000: 240_000}
	for line := range strings.Lines(out.String()) {
		var r reconcileResult
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		if want := bounds[r.Differences]; r.LowerBound != want || int(r.Bytes) < want {
			t.Errorf("want a lower bound of %d, and at least as many bytes: %s", want, line)
		}
		if r.Seconds < 0.01 {
			t.Errorf("want at least half a round trip: %s", line)
		}
		if int(r.PushPullBytes) < (r.Keys+2000)*cluster.RawSize {
			t.Errorf("want memberlist to send both states: %s", line)
		}
	}

	data, err := os.ReadFile(chart)
	if err != nil {
		t.Fatal(err)
	}
	var svg struct {
		Points []struct {
			Y float64 `xml:"cy,attr"`
		} `xml:"g>circle"`
	}
	if err := xml.Unmarshal(data, &svg); err != nil || len(svg.Points) != 10 {
		t.Fatalf("the chart has %d points and the error %v, want two for each of five curves", len(svg.Points), err)
	}
	if pushPull, bound := svg.Points[0].Y, svg.Points[8].Y; pushPull < 0 || pushPull >= bound || bound > plotHeight {
		t.Errorf("memberlist is at y = %v and the lower bound at %v, want them in that order within the plot", pushPull, bound)
	}
}

// The check fails as long as a single change is missing.
func TestDifferenceIsVerified(t *testing.T) {
	for _, kind := range allKinds {
		d := newDifference(10, 6, kind, 1)
		_, err := simulate(t.Context(), 1, func(ctx context.Context, w *world) (any, error) {
			n, err := w.start(ctx, gossip.Config{Name: "a"})
			if err != nil {
				return nil, err
			}
			for _, c := range append(d.shared, d.missed...) {
				if d.verify(n) == nil {
					t.Errorf("%s: verify = nil before the change %v", kind, c)
				}
				if err := c.applyTo(ctx, n); err != nil {
					return nil, err
				}
			}
			return nil, d.verify(n)
		})
		if err != nil {
			t.Errorf("%s: %v", kind, err)
		}
	}
}

// A round-trip time beyond the nodes' timeout is accepted, because small runs finish.
func TestReconcileWithLongRTT(t *testing.T) {
	run := func(keys string) error {
		args := strings.Fields("-diffs 10 -kinds mixed -absences partition -rtt 10s -n " + keys)
		return RunReconcile(t.Context(), args, io.Discard, io.Discard)
	}
	if err := run("50"); err != nil {
		t.Errorf("50 keys: %v", err)
	}
	if err := run("500"); err == nil || !strings.Contains(err.Error(), "-rtt: 10s") {
		t.Errorf("500 keys: got %v, want an error that names -rtt", err)
	}
}
