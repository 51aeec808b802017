package wan

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"time"
)

var (
	nodesCurve = curve{label: "scuttlebutt: the far zone's slowest node", color: "#0072b2", dashes: "none"}
	idealCurve = curve{label: "The line's limit: an ideal queue", color: "#57606a", dashes: "2 4"}
)

// A timeGrid has the linear axes of one panel.
type timeGrid struct {
	duration  time.Duration
	top, step float64 // of the staleness axis, in seconds
}

func newTimeGrid(duration time.Duration, peak float64) timeGrid {
	const maxSteps = 6
	step := 5.0
	for step*maxSteps < peak {
		step *= 2
	}
	return timeGrid{duration: duration, top: step * math.Ceil(peak/step), step: step}
}

func (g timeGrid) x(at time.Duration) float64 { return plotWidth * at.Seconds() / g.duration.Seconds() }

func (g timeGrid) y(seconds float64) float64 { return plotHeight * (1 - seconds/g.top) }

func (g timeGrid) drawAxes(w io.Writer) {
	for seconds := 0.0; seconds <= g.top; seconds += g.step {
		y := g.y(seconds)
		fmt.Fprintf(w, `<path d="M0 %.1fH%d" stroke="#e4e8ec"/>`, y, plotWidth)
		fmt.Fprintf(w, `<text x="-8" y="%.1f" text-anchor="end">%g s</text>`+"\n", y+4, seconds)
	}

	const centered = `<text x="%.1f" y="%d" text-anchor="middle">%v</text>` + "\n"
	for at := time.Duration(0); at <= g.duration; at += g.duration / 4 {
		fmt.Fprintf(w, centered, g.x(at), plotHeight+20, at.Seconds())
	}
	fmt.Fprintf(w, centered, plotWidth/2.0, plotHeight+40, "Time (s)")
}

func (g timeGrid) drawCurve(w io.Writer, c curve, staleness []float64) {
	var points []byte
	for i, seconds := range staleness {
		isInner := i > 0 && i < len(staleness)-1
		if isInner && staleness[i-1] == seconds && staleness[i+1] == seconds {
			continue
		}
		points = fmt.Appendf(points, "%.1f,%.1f ", g.x(time.Duration(i)*sampleInterval), g.y(seconds))
	}
	fmt.Fprintf(w, `<polyline points="%s" stroke-linejoin="round" %s/>`+"\n", bytes.TrimSpace(points), c.stroke())
}

// drawStaleness returns an SVG image of the staleness over time, with a panel for each event.
func drawStaleness(results []sharedResult) []byte {
	var peak float64
	for _, r := range results {
		peak = max(peak, float64(r.Nodes.Peak), float64(r.Ideal.Peak))
	}

	const height = legendTop + legendPitch + 24
	b := new(bytes.Buffer)
	beginChart(b, len(results)*panelWidth+20, height)

	for i, r := range results {
		c := r.scenario
		title := "an outage"
		if c.event == overload {
			title = "writes at twice the line's rate"
		}
		beginPanel(b, i, "Staleness with "+title)

		g := newTimeGrid(c.duration, peak)
		fmt.Fprintf(b, `<rect x="%.1f" width="%.1f" height="%d" fill="#fbefe6"/>`+"\n", g.x(eventStart), g.x(c.length), plotHeight)
		g.drawAxes(b)
		g.drawCurve(b, nodesCurve, r.Nodes.staleness)
		g.drawCurve(b, idealCurve, r.Ideal.staleness)
		fmt.Fprintln(b, "</g>")
	}

	drawLegend(b, []curve{nodesCurve, idealCurve}, 1)
	endChart(b, height, sharedSetup+". The event is shaded.")
	return b.Bytes()
}
