package main

import (
	"fmt"
	"io"
	"math/bits"
	"os"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/terminal"
)

// The states of a node.
const (
	stateUp    = "up"
	stateDown  = "down"
	stateSideA = "side A"
	stateSideB = "side B"
)

// colors has the ANSI code for the rows of each state: faint, cyan, and yellow.
var colors = map[string]string{stateDown: "2", stateSideA: "36", stateSideB: "33"}

const (
	graphWidth = 32 // one mark per table
	header     = "node  state   keys  stale  sees  received"
	legend     = "stale: keys without their latest value; sees: live nodes; received: updates"
)

// A row describes one node. While the node is down, only its name and state are set.
type row struct {
	name, state       string
	keys, stale, sees int
	received          uint64
}

func (r row) String() string {
	if r.state == stateDown {
		return fmt.Sprintf("%-4s  %s", r.name, r.state)
	}
	return fmt.Sprintf("%-4s  %-6s  %4d  %5d  %4d  %8d", r.name, r.state, r.keys, r.stale, r.sees, r.received)
}

// bar returns the row's mark in the graph of stale keys, whose scale is logarithmic.
func (r row) bar() rune {
	if r.state == stateDown {
		return '·'
	}
	bars := []rune("▁▂▃▄▅▆▇█")
	return bars[min(bits.Len(uint(r.stale)), len(bars)-1)]
}

// A view displays a run. On a terminal it redraws one table. Otherwise it appends lines.
type view struct {
	out            io.Writer
	screen         *terminal.Screen // nil unless out is a terminal
	color          bool
	interval       time.Duration // between tables
	title          string
	started, shown time.Time
	events         []string
	graphs         map[string][]rune // by node
}

func newView(out io.Writer, title string) *view {
	now := time.Now()
	v := &view{out: out, title: title, started: now, shown: now, graphs: make(map[string][]rune)}
	if t, ok := out.(terminal.Terminal); ok {
		v.screen = &terminal.Screen{Terminal: t}
		v.color = os.Getenv("NO_COLOR") == ""
		v.interval = 250 * time.Millisecond
	} else {
		v.interval = time.Second
		fmt.Fprintf(out, "%s\n%s\n\n time  %s\n", title, legend, header)
	}
	return v
}

// stamp puts the time since the start of the run before text.
func (v *view) stamp(text string) string {
	return fmt.Sprintf("%4.0fs  %s", time.Since(v.started).Seconds(), text)
}

// event reports something that happened to the cluster.
func (v *view) event(format string, args ...any) {
	line := v.stamp(fmt.Sprintf(format, args...))
	v.events = append(v.events, line)
	if v.screen == nil {
		fmt.Fprintln(v.out, line)
	}
}

// due reports whether it is time to call show again.
func (v *view) due() bool { return time.Since(v.shown) >= v.interval }

// show displays the current state of the nodes.
func (v *view) show(rows []row) {
	v.shown = time.Now()
	if v.screen == nil {
		for _, r := range rows {
			fmt.Fprintln(v.out, v.stamp(r.String()))
		}
		return
	}

	for _, r := range rows {
		graph := append(v.graphs[r.name], r.bar())
		v.graphs[r.name] = last(graph, graphWidth)
	}
	v.screen.Draw(func(width, height int) []string {
		// A frame that wraps or scrolls could not be redrawn in place.
		return v.frame(rows, width-1, height-1)
	})
}

// frame returns the table and the latest events, cropped to the given size.
func (v *view) frame(rows []row, width, height int) []string {
	var lines []string
	add := func(text, color string) {
		text = fmt.Sprintf("%.*s", width, text)
		if v.color && color != "" {
			text = "\x1b[" + color + "m" + text + "\x1b[0m"
		}
		lines = append(lines, text)
	}

	add(v.stamp(v.title), "")
	add("", "")
	add(header+"  stale over time", "")
	for _, r := range rows {
		graph := last(v.graphs[r.name], width-len(header)-2)
		add(fmt.Sprintf("%-*s  %s", len(header), r, string(graph)), colors[r.state])
	}
	add(legend, "")
	add("", "")

	for _, event := range last(v.events, height-len(lines)) {
		add(event, "")
	}
	return lines[:min(len(lines), height)]
}

// last returns up to n elements from the end of s.
func last[T any](s []T, n int) []T {
	n = max(n, 0)
	return s[max(len(s)-n, 0):]
}
