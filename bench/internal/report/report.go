// Package report summarizes measurements, and prints them as tables and as pass/fail targets.
package report

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// A Table is a text table. Each row must have as many cells as the header, whose cells may
// contain line breaks.
type Table struct {
	Title       string
	Header      []string
	Notes       []string // lines below the table
	rows        [][]string
	TextColumns int // number of left-aligned columns after the first
}

// Add appends a row.
func (t *Table) Add(cells ...string) { t.rows = append(t.rows, cells) }

// Print prints the table and a blank line. Text is aligned to the left, and numbers to the right.
func (t *Table) Print(w io.Writer) {
	widths := make([]int, len(t.Header))
	header := t.headerLines()
	for _, row := range slices.Concat(header, t.rows) {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	line := func(cells []string) {
		var b strings.Builder
		for i, cell := range cells {
			pad := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell))
			if i > 0 {
				b.WriteString("  ")
			}
			if i <= t.TextColumns {
				b.WriteString(cell + pad)
			} else {
				b.WriteString(pad + cell)
			}
		}
		fmt.Fprintln(w, strings.TrimRight(b.String(), " "))
	}
	fmt.Fprintln(w, t.Title)
	for _, cells := range header {
		line(cells)
	}
	rule := make([]string, len(widths))
	for i, n := range widths {
		rule[i] = strings.Repeat("─", n)
	}
	line(rule)
	for _, row := range t.rows {
		line(row)
	}
	for _, note := range t.Notes {
		fmt.Fprintln(w, note)
	}
	fmt.Fprintln(w)
}

// headerLines splits the header into lines. Each cell ends on the last line.
func (t *Table) headerLines() [][]string {
	var lines [][]string
	for column, cell := range t.Header {
		parts := strings.Split(cell, "\n")
		for len(lines) < len(parts) {
			lines = slices.Insert(lines, 0, make([]string, len(t.Header)))
		}
		for i, part := range parts {
			lines[len(lines)-len(parts)+i][column] = part
		}
	}
	return lines
}

// Fixed formats n with the given number of decimals and thousands separators. It returns "–" for
// NaN.
func Fixed[N ~int | ~float64](n N, decimals int) string {
	v := float64(n)
	switch {
	case math.IsNaN(v):
		return "–"
	case math.IsInf(v, 0):
		return "∞"
	}
	s := strconv.FormatFloat(math.Abs(v), 'f', decimals, 64)
	whole, fraction, _ := strings.Cut(s, ".")
	for i := len(whole) - 3; i > 0; i -= 3 {
		whole = whole[:i] + "," + whole[i:]
	}
	if fraction != "" {
		whole += "." + fraction
	}
	if v < 0 && strings.Trim(s, "0.") != "" {
		whole = "−" + whole
	}
	return whole
}

// Quantity is like [Fixed], but appends a unit unless v is NaN.
func Quantity(v float64, decimals int, unit string) string {
	if math.IsNaN(v) {
		return Fixed(v, decimals)
	}
	return Fixed(v, decimals) + unit
}

// Deviation formats the relative difference of ours from published as a signed percentage. It
// returns "–" if published is NaN.
func Deviation(ours, published float64) string {
	if math.IsNaN(published) {
		return "–"
	}
	d := 100 * (ours/published - 1)
	if d >= 0 {
		return "+" + Fixed(d, 0) + " %"
	}
	return Fixed(d, 0) + " %"
}

// A Target is a requirement on a measured value, and its outcome.
type Target struct {
	Name string
	Got  string
	Want string
	Met  bool
}

// AtMost returns a target that is met if ours <= limit.
func AtMost(name string, ours, limit float64, decimals int, unit string) Target {
	return Target{name, Fixed(ours, decimals) + unit, "at most " + Fixed(limit, decimals) + unit, ours <= limit}
}

// AtLeast returns a target that is met if ours >= limit.
func AtLeast(name string, ours, limit float64, decimals int, unit string) Target {
	return Target{name, Fixed(ours, decimals) + unit, "at least " + Fixed(limit, decimals) + unit, ours >= limit}
}

// Between returns a target that is met if low <= ours <= high.
func Between(name string, ours, low, high float64, decimals int, unit string) Target {
	return Target{name, Fixed(ours, decimals) + unit, Fixed(low, decimals) + " to " + Fixed(high, decimals) + unit, low <= ours && ours <= high}
}

// Near returns a target that is met if ours differs from published by at most the given fraction.
func Near(name string, ours, published, fraction float64, decimals int, unit string) Target {
	return Between(name, ours, published*(1-fraction), published*(1+fraction), decimals, unit)
}

// PrintTargets prints a line for each target, and a summary.
func PrintTargets(w io.Writer, targets []Target) {
	met := 0
	for _, t := range targets {
		verdict := "short"
		if t.Met {
			verdict = "pass"
			met++
		}
		fmt.Fprintf(w, "%-5s  %s: %s, want %s\n", verdict, t.Name, t.Got, t.Want)
	}
	fmt.Fprintf(w, "%d of %d targets met\n", met, len(targets))
}
