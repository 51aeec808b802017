package compare

import (
	"fmt"
	"html"
	"math"
	"os"
	"runtime"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// A panel is one bar chart, with a bar for each system that ran the case.
type panel struct {
	title, kind, unit string
	column            column
	scale             float64
	decimals          int
}

var panels = []panel{
	{"Time for a new node to fetch all keys", "fetch", "ms", columnSeconds, 1000, 0},
	{"Time until 99% of writes are on all nodes", "load", "ms", columnP99, 1, 1},
	{"The same fetch, while watching for changes", "fetch, watches", "ms", columnSeconds, 1000, 0},
	{"Bytes sent per write, by all nodes together", "load", "bytes", columnWriteBytes, 1, 0},
	{"The same fetch, on one core", "fetch, one core", "ms", columnSeconds, 1000, 0},
	{"CPU time per write, on all nodes together", "load", "µs", columnWriteCPU, 1, 0},
}

// systemLabels maps the names in the -systems flag to their labels in the chart.
var systemLabels = map[string]string{fetchPeer: "memberlist, tuned", directPeer: "memberlist, direct", "nats": "NATS, 3 replicas", "nats-single": "NATS, 1 server"}

// Sizes in the chart, in pixels.
const (
	panelWidth = 440
	labelWidth = 130
	barWidth   = 215 // length of the longest bar or range
	rowHeight  = 26
)

// writeChart writes the results of the ratios command to an SVG file. Each bar shows the median of
// the runs that converged, and a line shows their range.
func writeChart(name string, results []result) error {
	groups, systems := groupResults(results), map[string]int{}
	for _, g := range groups {
		systems[g[0].Case]++
	}
	panelHeight := 44 + rowHeight*max(systems["fetch"], systems["load"])
	width, height := 2*panelWidth+20, len(panels)/2*panelHeight+62
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%[1]d" height="%[2]d" font-family="sans-serif" font-size="13" fill="#24292f">`+"\n", width, height)
	fmt.Fprintln(&b, `<rect width="100%" height="100%" rx="6" fill="#fff"/>`)
	for i, p := range panels {
		fmt.Fprintf(&b, `<g transform="translate(%d %d)">`+"\n", 20+i%2*panelWidth, 28+i/2*panelHeight)
		p.draw(&b, groups)
		fmt.Fprintln(&b, "</g>")
	}
	fmt.Fprintf(&b, `<text x="20" y="%d" fill="#57606a">%s</text>`+"\n", height-32, chartSetup(results))
	fmt.Fprintf(&b, `<text x="20" y="%d" fill="#57606a">Shorter is better. Bars are medians, and lines span the runs that delivered all data.</text>`+"\n</svg>\n", height-14)
	return os.WriteFile(name, []byte(b.String()), 0o644)
}

// chartSetup describes what the chart's two columns measure.
func chartSetup(results []result) string {
	var setup string
	if fetches := ofCase(results, "fetch"); len(fetches) > 0 {
		setup += fmt.Sprintf("Left: %s keys. ", report.Fixed(fetches[0].N, 0))
	}
	if loads := ofCase(results, "load"); len(loads) > 0 {
		setup += fmt.Sprintf("Right: %d nodes, %s writes per second in total. ", loads[0].Nodes, report.Fixed(loads[0].Requested, 0))
	}
	return setup + fmt.Sprintf("All nodes share one %d-core computer.", runtime.GOMAXPROCS(0))
}

func (p panel) draw(b *strings.Builder, groups [][]result) {
	type bar struct {
		system            string
		low, median, high float64
	}
	var (
		bars    []bar
		longest float64
	)
	for _, g := range groups {
		var values []float64
		for _, r := range g {
			if v := p.scale * float64(p.column.value(r)); r.Case == p.kind && r.Converged && v > 0 && !math.IsInf(v, 0) {
				values = append(values, v)
			}
		}
		if len(values) > 0 {
			bars = append(bars, bar{g[0].System, report.Quantile(values, 0), report.Quantile(values, 0.5), report.Quantile(values, 1)})
			longest = max(longest, report.Quantile(values, 1))
		}
	}
	fmt.Fprintf(b, `<text font-weight="bold" font-size="14">%s</text>`+"\n", p.title)
	for i, bar := range bars {
		x := func(v float64) float64 { return labelWidth + barWidth*v/longest }
		y := 12 + i*rowHeight
		color := "#afb8c1"
		label := bar.system
		if bar.system == ourSystem {
			color = "#54aeff"
		} else if known, ok := systemLabels[bar.system]; ok {
			label = known
		}
		fmt.Fprintf(b, `<text y="%d">%s</text>`, y+14, html.EscapeString(label))
		fmt.Fprintf(b, `<rect x="%d" y="%d" width="%.1f" height="18" fill="%s"/>`, labelWidth, y, x(bar.median)-labelWidth, color)
		fmt.Fprintf(b, `<path d="M%.1f %dH%.1f" stroke="#24292f"/>`, x(bar.low), y+9, x(bar.high))
		fmt.Fprintf(b, `<text x="%.1f" y="%d">%s %s</text>`+"\n", x(bar.high)+6, y+14, report.Fixed(bar.median, p.decimals), p.unit)
	}
}
