package wan

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// A curve is one line in each panel of the chart.
type curve struct {
	label, color, dashes string

	absence string // selects its results
	bytes   func(reconcileResult) float64
}

func (o reconcileOptions) curves() []curve {
	sent := func(r reconcileResult) float64 { return float64(r.Bytes) }
	pushPull := func(r reconcileResult) float64 { return float64(r.PushPullBytes) }
	bound := func(r reconcileResult) float64 { return float64(r.LowerBound) }

	all := []curve{
		{"memberlist's push/pull, given the whole state", "#57606a", "none", o.absences[0], pushPull},
		{"scuttlebutt, worst case: the tombstones are gone", "#d55e00", "7 4", longGone, sent},
		{"scuttlebutt, after a restart", "#56b4e9", "3 3", restarted, sent},
		{"scuttlebutt, after a short partition", "#0072b2", "none", partitioned, sent},
		{"Lower bound: the changed keys and values", "#8c959f", "2 4", o.absences[0], bound},
	}
	return slices.DeleteFunc(all, func(c curve) bool { return !slices.Contains(o.absences, c.absence) })
}

func (c curve) stroke() string {
	return fmt.Sprintf(`fill="none" stroke="%s" stroke-width="2" stroke-dasharray="%s"`, c.color, c.dashes)
}

// A grid has the logarithmic axes that all panels share.
type grid struct {
	sizes     []int // ascending
	low, high int   // the range of bytes, in powers of ten
}

func newGrid(sizes []int, curves []curve, results []reconcileResult) grid {
	g := grid{sizes: sizes, low: math.MaxInt}
	for _, r := range results {
		for _, c := range curves {
			if v := c.bytes(r); !math.IsNaN(v) {
				power := int(math.Log10(v))
				g.low = min(g.low, power)
				g.high = max(g.high, power+1)
			}
		}
	}
	return g
}

func (g grid) x(size int) float64 {
	first, last := float64(g.sizes[0]), float64(g.sizes[len(g.sizes)-1])
	return plotWidth * math.Log(float64(size)/first) / math.Log(last/first)
}

func (g grid) y(bytes float64) float64 {
	return plotHeight * (float64(g.high) - math.Log10(bytes)) / float64(g.high-g.low)
}

func (g grid) drawAxes(w io.Writer) {
	units := []string{"B", "KB", "MB", "GB", "TB"}
	for power := g.low; power <= g.high; power++ {
		y := g.y(math.Pow10(power))
		fmt.Fprintf(w, `<path d="M0 %.1fH%d" stroke="#e4e8ec"/>`, y, plotWidth)
		fmt.Fprintf(w, `<text x="-8" y="%.1f" text-anchor="end">%g %s</text>`+"\n", y+4, math.Pow10(power%3), units[power/3])
	}

	const centered = `<text x="%.1f" y="%d" text-anchor="middle">%s</text>` + "\n"
	for _, size := range g.sizes {
		fmt.Fprintf(w, centered, g.x(size), plotHeight+20, report.Fixed(size, 0))
	}
	fmt.Fprintf(w, centered, plotWidth/2.0, plotHeight+40, "Changes that the node has missed")
}

func (g grid) drawCurve(w io.Writer, c curve, kind string, results []reconcileResult) {
	var points []byte
	for _, r := range results {
		if r.Kind != kind || r.Absence != c.absence || math.IsNaN(c.bytes(r)) {
			continue
		}
		x, y := g.x(r.Differences), g.y(c.bytes(r))
		points = fmt.Appendf(points, "%.1f,%.1f ", x, y)
		fmt.Fprintf(w, `<circle cx="%.1f" cy="%.1f" r="3" fill="%s"/>`, x, y, c.color)
	}
	fmt.Fprintf(w, `<polyline points="%s" %s/>`+"\n", bytes.TrimSpace(points), c.stroke())
}

// drawChart returns an SVG image of the bytes against the size of the difference, with a panel for
// each kind of change.
func (o reconcileOptions) drawChart(results []reconcileResult) []byte {
	curves := o.curves()
	g := newGrid(o.sizes, curves, results)
	legendRows := (len(curves) + 1) / 2
	width := max(2, len(o.kinds))*panelWidth + 20
	height := legendTop + legendRows*legendPitch + 24

	b := new(bytes.Buffer)
	beginChart(b, width, height)

	for i, kind := range o.kinds {
		title := kind + " alone"
		if kind == mixed {
			title = "inserts, overwrites, and deletes"
		}
		beginPanel(b, i, "Bytes sent for "+title)
		g.drawAxes(b)
		for _, c := range curves {
			g.drawCurve(b, c, kind, results)
		}
		fmt.Fprintln(b, "</g>")
	}

	drawLegend(b, curves, legendRows)
	endChart(b, height, o.setup()+" Both axes are logarithmic.")
	return b.Bytes()
}
