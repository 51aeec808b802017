package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/terminal"
)

// maxEvents is how many events a board keeps.
const maxEvents = 8

// downSecond is the entry in a node's history for a second in which it was down.
const downSecond time.Duration = -1

// board is the state that a view displays.
type board struct {
	at     time.Duration // since the start of the run
	title  string
	faults string // the current network conditions; empty without -chaos
	rows   []row
	events []event // the newest maxEvents
}

// row describes one node. While the node is down, only name, state, and history are valid.
type row struct {
	name        string
	state       string // "up", "down", "side A", or "side B"
	up          bool
	keys        int
	missing     uint64 // writes that the node has not received
	in, out     float64
	kBIn, kBOut float64
	p50, p99    string        // age of updates on arrival
	behind      time.Duration // peak age of the oldest missing write in the last second
	clean       bool
	seen        int             // members that the node considers alive, including itself
	running     int             // nodes that are running, which seen should equal
	history     []time.Duration // behind, for each second
}

// event is something that happened to the cluster.
type event struct {
	at   time.Duration
	text string
}

func (e event) String() string { return fmt.Sprintf("%4.0fs  %s", e.at.Seconds(), e.text) }

// view displays a run. It is not safe for concurrent use.
type view interface {
	begin(b *board)
	event(b *board)          // called after an event is added
	show(b *board)           // the last output stays visible
	interval() time.Duration // between calls of show
}

// formatSeconds formats a number of seconds compactly, for a table.
func formatSeconds(s float64) string {
	d := time.Duration(s * float64(time.Second))
	switch {
	case d >= 10*time.Second:
		return d.Round(100 * time.Millisecond).String()
	case d >= time.Second:
		return d.Round(10 * time.Millisecond).String()
	case d >= 100*time.Millisecond:
		return d.Round(time.Millisecond).String()
	}
	return d.Round(100 * time.Microsecond).String()
}

// newView returns a view that suits w.
func newView(w io.Writer) view {
	if t, ok := w.(terminal.Terminal); ok {
		return &screen{terminal.Screen{Terminal: t}, os.Getenv("NO_COLOR") == ""}
	}
	return &plainView{w: w}
}

// plainView prints one line per node every second. It suits files and pipes.
type plainView struct{ w io.Writer }

func (p *plainView) begin(b *board) {
	fmt.Fprintf(p.w, "%s\n\n", b.title)
	fmt.Fprintln(p.w, " time  node    keys  upd in  upd out    kB in   kB out  stale p50  stale p99  clean   behind  lacks  seen  state")
}

func (p *plainView) interval() time.Duration { return time.Second }

func (p *plainView) show(b *board) {
	for _, r := range b.rows {
		if !r.up {
			fmt.Fprintf(p.w, "%4.0fs  %-4s    down\n", b.at.Seconds(), r.name)
			continue
		}
		fmt.Fprintf(p.w, "%4.0fs  %-4s  %6d  %6.0f  %7.0f  %7.1f  %7.1f  %9s  %9s  %5t  %7s  %5d  %4d  %s\n",
			b.at.Seconds(), r.name, r.keys, r.in, r.out, r.kBIn, r.kBOut, r.p50, r.p99, r.clean,
			formatSeconds(r.behind.Seconds()), r.missing, r.seen, r.state)
	}
}

func (p *plainView) event(b *board) { fmt.Fprintln(p.w, b.events[len(b.events)-1]) }

const frameInterval = 250 * time.Millisecond

// screen is the view for a terminal.
type screen struct {
	terminal.Screen
	color bool
}

func (s *screen) begin(b *board) { s.show(b) }

func (s *screen) interval() time.Duration { return frameInterval }

func (s *screen) show(b *board) {
	s.Draw(func(cols, rows int) (lines []string) {
		for _, l := range frame(b, cols, rows) {
			lines = append(lines, l.render(s.color))
		}
		return lines
	})
}

func (s *screen) event(*board) {} // the next frame shows it
