package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"
)

const frameInterval = 250 * time.Millisecond

// ANSI escape sequences. The cursor stays visible on the line below the frame, so there is nothing
// to restore when the program ends.
const (
	cursorUp    = "\x1b[%dA" // by a number of lines
	clearScreen = "\x1b[H\x1b[2J"
	clearLine   = "\x1b[K" // from the cursor on
	clearBelow  = "\x1b[J"
)

// terminal is a writer that draws on a screen.
type terminal interface {
	io.Writer
	size() (cols, rows int, err error)
}

// tty is a terminal of the operating system.
type tty struct{ *os.File }

func (t tty) size() (cols, rows int, err error) { return term.GetSize(int(t.Fd())) }

// onTerminal returns f as a terminal if it is one that can move its cursor.
func onTerminal(f *os.File) io.Writer {
	if !term.IsTerminal(int(f.Fd())) || os.Getenv("TERM") == "dumb" {
		return f
	}
	return tty{f}
}

var _ view = (*screen)(nil)

// screen is the view for a terminal. It draws each frame over the previous one.
type screen struct {
	t          terminal
	color      bool
	cols, rows int
	drawn      int // lines above the cursor
}

// newView returns a view that suits w.
func newView(w io.Writer) view {
	if t, ok := w.(terminal); ok {
		return &screen{t: t, color: os.Getenv("NO_COLOR") == ""}
	}
	return &plainView{w: w}
}

func (s *screen) begin(b *board) { s.show(b) }

func (s *screen) interval() time.Duration { return frameInterval }

func (s *screen) show(b *board) {
	cols, rows, err := s.t.size()
	if err != nil || cols <= 0 || rows <= 0 {
		cols, rows = 80, 24
	}
	var out bytes.Buffer // a single write per frame avoids flicker
	switch {
	case s.drawn == 0:
	case cols != s.cols || rows != s.rows:
		// Terminals differ in how they reflow old lines after a resize.
		out.WriteString(clearScreen)
	default:
		fmt.Fprintf(&out, "\r"+cursorUp, s.drawn)
	}
	lines := frame(b, cols, rows)
	for _, l := range lines {
		out.WriteString(l.render(s.color) + clearLine + "\n")
	}
	out.WriteString(clearBelow)
	s.cols, s.rows, s.drawn = cols, rows, len(lines)
	_, _ = s.t.Write(out.Bytes()) // fails only if the terminal is closed
}

func (s *screen) event(*board) {} // the next frame shows it
