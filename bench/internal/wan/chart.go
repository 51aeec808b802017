package wan

import (
	"fmt"
	"io"
)

// Sizes in a chart, in pixels.
const (
	panelWidth  = 440
	plotWidth   = 350
	plotHeight  = 260
	plotLeft    = 72
	plotTop     = 46
	legendTop   = plotTop + plotHeight + 72
	legendPitch = 20
)

// beginChart opens an SVG image.
func beginChart(w io.Writer, width, height int) {
	fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%[1]d" height="%[2]d"`, width, height)
	fmt.Fprintln(w, ` font-family="sans-serif" font-size="13" fill="#24292f">`)
	fmt.Fprintln(w, `<rect width="100%" height="100%" rx="6" fill="#fff"/>`)
}

// beginPanel opens the group of panel i, whose origin is the top left corner of its plot.
func beginPanel(w io.Writer, i int, title string) {
	fmt.Fprintf(w, `<g transform="translate(%d %d)">`+"\n", plotLeft+i*panelWidth, plotTop)
	fmt.Fprintf(w, `<text y="-18" font-weight="bold" font-size="14">%s</text>`+"\n", title)
}

// drawLegend lists the curves in columns below the panels.
func drawLegend(w io.Writer, curves []curve, rows int) {
	for i, c := range curves {
		x := plotLeft + i/rows*panelWidth
		y := legendTop + i%rows*legendPitch
		fmt.Fprintf(w, `<path d="M%d %dh29" %s/>`, x, y-4, c.stroke())
		fmt.Fprintf(w, `<text x="%d" y="%d">%s</text>`+"\n", x+38, y, c.label)
	}
}

// endChart adds a caption, and closes the image.
func endChart(w io.Writer, height int, caption string) {
	fmt.Fprintf(w, `<text x="%d" y="%d" fill="#57606a">%s</text>`+"\n", plotLeft, height-16, caption)
	fmt.Fprintln(w, "</svg>")
}
