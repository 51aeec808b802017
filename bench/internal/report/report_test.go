package report

import (
	"math"
	"slices"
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

func TestJain(t *testing.T) {
	for _, tt := range []struct {
		rates []float64
		want  float64
	}{
		{nil, 1},
		{[]float64{0, 0}, 1},
		{[]float64{5}, 1},
		{[]float64{2, 2, 2, 2}, 1},
		{[]float64{1, 0, 0, 0}, 0.25},
		{[]float64{1, 1, 0, 0}, 0.5},
		{[]float64{1, 2, 3}, 36.0 / 42},
		{[]float64{1e9, 1e9}, 1},
	} {
		if got := Jain(tt.rates); math.Abs(got-tt.want) > 1e-12 {
			t.Errorf("Jain(%v) = %v, want %v", tt.rates, got, tt.want)
		}
	}
}

func TestQuantile(t *testing.T) {
	values := []float64{4, 1, 3, 2}
	for _, tt := range []struct{ q, want float64 }{{0, 1}, {0.25, 1.75}, {0.5, 2.5}, {0.99, 3.97}, {1, 4}} {
		if got := Quantile(values, tt.q); math.Abs(got-tt.want) > 1e-12 {
			t.Errorf("Quantile(%v, %v) = %v, want %v", values, tt.q, got, tt.want)
		}
	}
	if !slices.Equal(values, []float64{4, 1, 3, 2}) {
		t.Errorf("Quantile changed its argument from [4 1 3 2] to %v", values)
	}
	if got := Quantile(nil, 0.5); !math.IsNaN(got) {
		t.Errorf("Quantile(nil, 0.5) = %v, want NaN", got)
	}
	if got := Quantile([]float64{7}, 0.99); got != 7 {
		t.Errorf("Quantile([7], 0.99) = %v, want 7", got)
	}
	if got := Mean(values); got != 2.5 {
		t.Errorf("Mean(%v) = %v, want 2.5", values, got)
	}
}
