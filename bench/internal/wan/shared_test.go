//go:build long

package wan

import (
	"encoding/xml"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// The figures of the ideal queue follow from the scenario, so they check the summary itself. The
// backlogs occupy the line for 8 s and 30 s. All but the last second of writes, or 0.4 s, must
// drain through the spare 60%.
func TestIdealQueue(t *testing.T) {
	want := map[string]recovery{
		outage:   {Seconds: (8 - 0.4) / 0.6, Peak: 20, Copies: 1},
		overload: {Seconds: (30 - 0.4) / 0.6, Peak: 30, Copies: 1},
	}
	near := func(a, b report.Number) bool { return math.Abs(float64(a-b)) < 0.3 }

	for _, c := range (options{cases: allCases}).sharedCases() {
		got := c.summarize(c.ideal())
		got.staleness = nil
		if w := want[c.event]; !near(got.Seconds, w.Seconds) || !near(got.Peak, w.Peak) || got.Copies != w.Copies {
			t.Errorf("%v: got %+v, want %+v", c, got, w)
		}
		if c.event == overload && !near(got.Goodput, 100) {
			t.Errorf("%v: goodput = %v, want 100", c, got.Goodput)
		}
	}
}

func TestRelapseIsNoRecovery(t *testing.T) {
	c := sharedCase{outage, steadyLoad, 5 * time.Second, time.Minute}
	samples := c.ideal()
	samples[len(samples)-1].staleness = 2 * recoveredStaleness

	if got := c.summarize(samples).Seconds; !math.IsInf(float64(got), 1) {
		t.Errorf("recovery of a zone that ends behind = %v s, want infinity", got)
	}
}

// The nodes keep up before the event, and never beat the ideal queue.
func TestSharedLineLimitsNodes(t *testing.T) {
	for _, c := range []sharedCase{
		{outage, steadyLoad, 5 * time.Second, 20 * time.Second},
		{overload, 200, 5 * time.Second, 20 * time.Second},
	} {
		got, err := simulate(t.Context(), 1, c.run)
		if err != nil {
			t.Fatalf("%v: %v", c, err)
		}

		if s := got.at(eventStart); s.staleness > recoveredStaleness {
			t.Errorf("%v: staleness before the event = %v, want at most %v", c, s.staleness, recoveredStaleness)
		}
		for i, ideal := range c.ideal() {
			s := got[i]
			beatsIdeal := s.staleness < ideal.staleness || s.delivered > ideal.delivered
			if beatsIdeal || s.sent < int64(s.delivered)*sharedRecord {
				t.Fatalf("%v: sample %d = %+v, want at least one copy, and no better than %+v", c, i, s, ideal)
			}
		}
	}
}

func TestStalenessChart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "chart.svg")
	out := runSmall(t, "-cases shared -json -chart "+file)
	if got := strings.Count(out, `{"case":"shared"`); got != 2 {
		t.Errorf("got %d results, want 2:\n%s", got, out)
	}

	svg, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var chart struct {
		Curves []struct{} `xml:"g>polyline"`
	}
	if err := xml.Unmarshal(svg, &chart); err != nil || len(chart.Curves) != 4 {
		t.Errorf("parsing the chart = %d curves, %v; want 4", len(chart.Curves), err)
	}
}
