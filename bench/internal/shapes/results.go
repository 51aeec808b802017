package shapes

import (
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// results holds the outcome of all trials.
type results struct {
	trials map[string][]costs // by shape
	fixed  []costs            // of plain keys, with almost no data
}

// fixedSeconds returns the CPU time that a path takes without data, for example to start a node.
// If it were not subtracted, it would shrink the ratios, or inflate them for a shape with fewer
// items.
func (r results) fixedSeconds(p path) float64 {
	var values []float64
	for _, c := range r.fixed {
		values = append(values, float64(c[p].Seconds))
	}
	return report.Quantile(values, 0.5)
}

// quantile returns a quantile of a path's CPU time in microseconds per item, without the fixed
// cost. It returns NaN if the shape does not have that path.
func (r results) quantile(name string, p path, q float64) float64 {
	var values []float64
	for _, c := range r.trials[name] {
		if cost, ok := c[p]; ok {
			values = append(values, 1e6*(float64(cost.Seconds)-r.fixedSeconds(p))/cost.Items)
		}
	}
	return report.Quantile(values, q)
}

// ratio returns the median cost of a shape's path, relative to that of plain keys. It is rounded as
// it is printed.
func (r results) ratio(name string, p path) float64 {
	return math.Round(10*r.quantile(name, p, 0.5)/r.quantile(plain.name, p, 0.5)) / 10
}

// print prints a table of plain keys and the named shapes.
func (r results) print(w io.Writer, items int, names []string) {
	table := report.Table{
		Title:  fmt.Sprintf("CPU time in µs per item, and its ratio to plain keys, with %s items", report.Fixed(items, 0)),
		Header: []string{"shape"},
	}
	medians := []string{plain.name}
	ranges := []string{fmt.Sprintf("range of %d", len(r.trials[plain.name]))}
	var fixed []string
	for _, p := range paths {
		table.Header = append(table.Header, string(p), "")
		medians = append(medians, report.Fixed(r.quantile(plain.name, p, 0.5), 1), "")
		ranges = append(ranges, report.Fixed(r.quantile(plain.name, p, 0), 1), "to "+report.Fixed(r.quantile(plain.name, p, 1), 1))
		fixed = append(fixed, fmt.Sprint(p, " ", report.Fixed(1e3*r.fixedSeconds(p), 0)))
	}
	table.Add(medians...)
	table.Add(ranges...)

	marked := 0
	for _, name := range names {
		row := []string{name}
		for _, p := range paths {
			ratio := r.ratio(name, p)
			mark := " "
			if ratio > markAbove {
				mark = "*"
				marked++
			}
			row = append(row, report.Fixed(r.quantile(name, p, 0.5), 1), report.Quantity(ratio, 1, "×")+mark)
		}
		table.Add(row...)
	}

	table.Notes = []string{
		fmt.Sprintf("* More than %d times the cost of plain keys (%d marked).", markAbove, marked),
		"These fixed costs, in ms, are subtracted: " + strings.Join(fixed, ", ") + ".",
	}
	table.Print(w)
}
