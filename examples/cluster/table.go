package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// The range of a graph's width, at one column per second.
const (
	minSpark = 12
	maxSpark = 30
)

// keepEvents is the number of events that stay visible even if some nodes do not fit.
const keepEvents = 3

// column is a column of the table.
type column struct {
	title string
	width int // including the padding on the left
	drop  int // the order in which columns are dropped on a narrow screen; 0 means never
	cell  func(*row) string
	bad   func(*row) bool // reports whether to highlight the cell; may be nil
}

// columns are all columns between the state and the graph.
var columns = []column{
	{"keys", 7, 0, func(r *row) string { return strconv.Itoa(r.keys) }, nil},
	{"lacks", 7, 0, func(r *row) string { return strconv.FormatUint(r.missing, 10) }, nil},
	{"in/s", 6, 6, func(r *row) string { return formatInt(r.in) }, nil},
	{"out/s", 6, 5, func(r *row) string { return formatInt(r.out) }, nil},
	{"kB in", 7, 3, func(r *row) string { return formatKB(r.kBIn) }, nil},
	{"kB out", 7, 2, func(r *row) string { return formatKB(r.kBOut) }, nil},
	{"p50", 8, 4, func(r *row) string { return r.p50 }, nil},
	{"p99", 8, 7, func(r *row) string { return r.p99 }, nil},
	{"behind", 8, 0, func(r *row) string { return formatSeconds(r.behind.Seconds()) }, nil},
	{"clean", 6, 8, func(r *row) string {
		if r.clean {
			return "clean"
		}
		return "dirty"
	}, func(r *row) bool { return !r.clean }},
	{"seen", 5, 0, func(r *row) string { return strconv.Itoa(r.seen) }, func(r *row) bool { return r.seen != r.running }},
}

func formatInt(f float64) string { return strconv.FormatFloat(f, 'f', 0, 64) }

// formatKB formats kilobytes, with a decimal if there is room for it.
func formatKB(f float64) string {
	if f >= 999.95 {
		return formatInt(f)
	}
	return strconv.FormatFloat(f, 'f', 1, 64)
}

// table is the layout for one screen width.
type table struct {
	columns []column
	spark   int // width of the graph
}

// rowHeader is the header of the first two columns, which are always shown.
const rowHeader = "node  state "

// newTable drops columns until the graph fits too.
func newTable(cols int) table {
	t := table{columns: slices.Clone(columns)}
	for level := 1; ; level++ {
		t.spark = cols - len(rowHeader) - 2
		droppable := false
		for _, c := range t.columns {
			t.spark -= c.width
			droppable = droppable || c.drop > 0
		}
		if t.spark >= minSpark || !droppable {
			t.spark = min(max(t.spark, minSpark), maxSpark)
			return t
		}
		t.columns = slices.DeleteFunc(t.columns, func(c column) bool { return c.drop == level })
	}
}

func (t table) header() line {
	s := rowHeader
	for _, c := range t.columns {
		s += fmt.Sprintf("%*s", c.width, c.title)
	}
	return text(fmt.Sprintf("%s  last %d s", s, t.spark), bold)
}

// line draws a row.
func (t table) line(r *row) line {
	st := normal
	switch {
	case !r.up:
		st = faint
	case r.state == "side A":
		st = cyan
	case r.state == "side B":
		st = yellow
	}
	l := line{{fmt.Sprintf("%-*s", len(rowHeader), fmt.Sprintf("%-4s  %s", r.name, r.state)), st}}
	for _, c := range t.columns {
		s, cellStyle := "", normal
		if r.up {
			s = c.cell(r)
		}
		if r.up && c.bad != nil && c.bad(r) {
			cellStyle = red
		}
		l = append(l, span{fmt.Sprintf("%*s", c.width, s), cellStyle})
	}
	return append(l, span{"  " + spark(r.history, t.spark), st})
}

// frame renders a board for a screen of the given size. It leaves the last column and the last row
// empty, so that nothing wraps or scrolls. If space is short, it omits older events first, then the
// legend, and then nodes.
func frame(b *board, cols, rows int) []line {
	cols, rows = max(cols-1, 1), max(rows-1, 1)
	t := newTable(cols)
	top := []line{{{fmt.Sprintf("%5.1fs", b.at.Seconds()), bold}, {"  " + b.title, normal}}}
	if b.faults != "" {
		top = append(top, text("        network: "+b.faults, normal))
	}
	top = append(top, nil, t.header())
	var nodes, events []line
	for i := range b.rows {
		nodes = append(nodes, t.line(&b.rows[i]))
	}
	for _, e := range b.events {
		events = append(events, text(e.String(), normal))
	}
	legend := []line{
		nil,
		text(sparkLegend(), faint),
		text("lacks: writes not yet received; behind, graph: peak age of a missing write", faint),
		text("in, out, kB: per second; p50, p99: age of updates on arrival; seen: members", faint),
	}
	keep := min(min(len(events), keepEvents)+1, rows/4)
	if rows < len(top)+len(nodes)+len(legend)+keep {
		legend = nil
	}
	if fits := max(rows-len(top)-keep, 1); len(nodes) > fits {
		nodes = append(nodes[:fits-1], text(fmt.Sprintf("and %d more", len(nodes)-fits+1), faint))
	}
	if spare := rows - len(top) - len(nodes) - len(legend) - 1; spare < len(events) {
		events = events[len(events)-max(spare, 0):]
	}
	all := slices.Concat(top, nodes, legend)
	if len(events) > 0 {
		all = append(append(all, nil), events...)
	}
	all = all[:min(len(all), rows)]
	for i, l := range all {
		all[i] = l.crop(cols)
	}
	return all
}

// style is an ANSI code for a color or weight of text.
type style string

const (
	normal style = ""
	bold   style = "1"
	faint  style = "2"
	red    style = "31"
	yellow style = "33"
	cyan   style = "36"
)

// span is a piece of text in one style.
type span struct {
	text  string
	style style
}

// line is one row of a screen. All characters in it are one column wide.
type line []span

// text returns a line in one style.
func text(s string, st style) line { return line{{s, st}} }

// crop truncates the line to cols columns.
func (l line) crop(cols int) line {
	var out line
	for _, s := range l {
		n := utf8.RuneCountInString(s.text)
		if n > cols {
			s.text = string([]rune(s.text)[:cols])
			return append(out, s)
		}
		out = append(out, s)
		cols -= n
	}
	return out
}

// render returns the text of the line, with ANSI escapes if color is true.
func (l line) render(color bool) string {
	var b strings.Builder
	for _, s := range l {
		if s.style == normal || !color {
			b.WriteString(s.text)
			continue
		}
		b.WriteString("\x1b[" + string(s.style) + "m" + s.text + "\x1b[0m")
	}
	return strings.TrimRight(b.String(), " ")
}

// marks are the bars of a staleness graph. markBounds has the upper bound of each bar but the last,
// on a logarithmic scale.
const marks = "▁▂▃▄▅▆▇█"

var markBounds = []time.Duration{
	10 * time.Millisecond, 30 * time.Millisecond, 100 * time.Millisecond, 300 * time.Millisecond,
	time.Second, 3 * time.Second, 10 * time.Second,
}

// downMark stands for a second in which the node was down.
const downMark = '·'

// mark returns the bar for a staleness.
func mark(d time.Duration) rune {
	if d == downSecond {
		return downMark
	}
	i, _ := slices.BinarySearch(markBounds, d)
	return []rune(marks)[i]
}

// spark draws a sparkline of the latest values, with the newest on the right.
func spark(history []time.Duration, width int) string {
	var s strings.Builder
	for i := len(history) - width; i < len(history); i++ {
		if i < 0 {
			s.WriteByte(' ')
			continue
		}
		s.WriteRune(mark(history[i]))
	}
	return s.String()
}

func sparkLegend() string {
	var s strings.Builder
	for i, bound := range markBounds {
		s.WriteRune([]rune(marks)[i])
		s.WriteString(" ≤" + bound.String() + "  ")
	}
	last, _ := utf8.DecodeLastRuneInString(marks)
	s.WriteString(string(last) + " more  " + string(downMark) + " down")
	return s.String()
}
