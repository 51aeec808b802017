//go:build long

package compare

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// The chart shows the median of the runs that converged.
func TestChart(t *testing.T) {
	var results []result
	for system, runs := range map[string][]report.Number{ourSystem: {0.3, 0.1, 0.2, 9}, fetchPeer: {0.5}} {
		for _, seconds := range runs {
			r := newResult("fetch", system, 2, 10)
			r.Seconds, r.Converged = seconds, seconds < 9
			results = append(results, r)
		}
	}
	name := filepath.Join(t.TempDir(), "chart.svg")
	if err := writeChart(name, results); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	var svg struct {
		Texts []string `xml:"g>text"`
	}
	if err := xml.Unmarshal(data, &svg); err != nil {
		t.Fatal(err)
	}
	for label, value := range map[string]string{ourSystem: "200 ms", "memberlist, tuned": "500 ms"} {
		if i := slices.Index(svg.Texts, label); i < 0 || svg.Texts[i+1] != value {
			t.Errorf("the chart has the texts %q, want %q followed by %q", svg.Texts, label, value)
		}
	}
}
