// Package report summarizes measurements, and prints them as tables and as pass/fail targets.
package report

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Table is a table for people: a head and rows of the same length.
type Table struct {
	Title       string
	Header      []string
	rows        [][]string
	TextColumns int // columns beyond the first that are aligned to the left
}

func (t *Table) Add(cells ...string) { t.rows = append(t.rows, cells) }

// Print prints the table with columns aligned, words to the left and figures to the
// right, and an empty line after it.
func (t *Table) Print(w io.Writer) {
	widths := make([]int, len(t.Header))
	for _, row := range append([][]string{t.Header}, t.rows...) {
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
	line(t.Header)
	rule := make([]string, len(widths))
	for i, n := range widths {
		rule[i] = strings.Repeat("─", n)
	}
	line(rule)
	for _, row := range t.rows {
		line(row)
	}
	fmt.Fprintln(w)
}

// Fixed formats a value for people: thousands separated, "–" for NaN.
func Fixed(v float64, decimals int) string {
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

// Quantity is fixed with a unit behind, unless there is no value.
func Quantity(v float64, decimals int, unit string) string {
	if math.IsNaN(v) {
		return Fixed(v, decimals)
	}
	return Fixed(v, decimals) + unit
}

// Deviation formats how far ours is from published, with its sign.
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

// Target is something that a run must show.
type Target struct {
	Name string
	Got  string // what it showed
	Want string
	Met  bool
}

// AtMost is a target that a value reaches when it is not above a limit.
func AtMost(what string, ours, limit float64, decimals int, unit string) Target {
	return Target{what, Fixed(ours, decimals) + unit, "at most " + Fixed(limit, decimals) + unit, ours <= limit}
}

// AtLeast is a target that a value reaches when it is not below a limit.
func AtLeast(what string, ours, limit float64, decimals int, unit string) Target {
	return Target{what, Fixed(ours, decimals) + unit, "at least " + Fixed(limit, decimals) + unit, ours >= limit}
}

// Between is a target that a value reaches when it lies between two limits.
func Between(what string, ours, low, high float64, decimals int, unit string) Target {
	return Target{what, Fixed(ours, decimals) + unit, Fixed(low, decimals) + " to " + Fixed(high, decimals) + unit, low <= ours && ours <= high}
}

// Near is a target that a value reaches when it differs from another by no more
// than a fraction of that one.
func Near(what string, ours, published, fraction float64, decimals int, unit string) Target {
	return Between(what, ours, published*(1-fraction), published*(1+fraction), decimals, unit)
}

// PrintTargets prints a line for each target, and one for all of them.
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
