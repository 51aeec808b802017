package report

import (
	"math"
	"strings"
	"testing"
)

func TestTable(t *testing.T) {
	table := Table{Title: "Title", Header: []string{"order", "what", "ours"}, TextColumns: 1}
	table.Add("depth", "steady", "1,234")
	table.Add("", "τ", "–")
	var b strings.Builder
	table.Print(&b)
	want := `Title
order  what     ours
─────  ──────  ─────
depth  steady  1,234
       τ           –

`
	if b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &b, want)
	}
}

func TestFormatting(t *testing.T) {
	for _, tt := range []struct {
		v        float64
		decimals int
		want     string
	}{
		{0, 0, "0"}, {12, 0, "12"}, {999.5, 0, "1,000"}, {1234567.891, 2, "1,234,567.89"}, {-0.001, 2, "0.00"},
		{-1234.5, 1, "−1,234.5"}, {math.NaN(), 2, "–"}, {math.Inf(1), 2, "∞"},
	} {
		if got := Fixed(tt.v, tt.decimals); got != tt.want {
			t.Errorf("Fixed(%v, %d) = %q, want %q", tt.v, tt.decimals, got, tt.want)
		}
	}
	for _, tt := range []struct {
		ours, published float64
		want            string
	}{{110, 100, "+10 %"}, {100, 100, "+0 %"}, {85, 100, "−15 %"}, {1, 2, "−50 %"}, {1, math.NaN(), "–"}} {
		if got := Deviation(tt.ours, tt.published); got != tt.want {
			t.Errorf("Deviation(%v, %v) = %q, want %q", tt.ours, tt.published, got, tt.want)
		}
	}
	if got := Quantity(math.NaN(), 0, " s"); got != "–" {
		t.Errorf("Quantity(NaN) = %q, want a dash", got)
	}
}

func TestPrintTargets(t *testing.T) {
	for _, tt := range []struct {
		target Target
		want   string
	}{
		{AtMost("a", 1.5, 1.5, 1, " s"), "pass   a: 1.5 s, want at most 1.5 s"},
		{AtMost("a", 1.6, 1.5, 1, " s"), "short  a: 1.6 s, want at most 1.5 s"},
		{AtLeast("b", 0.98, 0.98, 2, ""), "pass   b: 0.98, want at least 0.98"},
		{AtLeast("b", 0.97, 0.98, 2, ""), "short  b: 0.97, want at least 0.98"},
		{Between("c", 126, 120, 126, 0, " s"), "pass   c: 126 s, want 120 to 126 s"},
		{Between("c", 119, 120, 126, 0, " s"), "short  c: 119 s, want 120 to 126 s"},
		{Between("c", math.NaN(), 120, 126, 0, " s"), "short  c: – s, want 120 to 126 s"},
		{Near("d", 2530, 2200, 0.15, 0, ""), "pass   d: 2,530, want 1,870 to 2,530"},
		{Near("d", 1800, 2200, 0.15, 0, ""), "short  d: 1,800, want 1,870 to 2,530"},
	} {
		var b strings.Builder
		PrintTargets(&b, []Target{tt.target})
		met := "0 of 1 targets met\n"
		if strings.HasPrefix(tt.want, "pass") {
			met = "1 of 1 targets met\n"
		}
		if got := b.String(); got != tt.want+"\n"+met {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}
