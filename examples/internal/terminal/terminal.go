// Package terminal redraws the output of an example program in place.
package terminal

import (
	"bytes"
	"fmt"
	"io"
	"os"

	"golang.org/x/term"
)

// A Terminal is a writer that draws on a screen.
type Terminal interface {
	io.Writer
	Size() (cols, rows int, err error)
}

// tty is a terminal of the operating system.
type tty struct{ *os.File }

func (t tty) Size() (cols, rows int, err error) { return term.GetSize(int(t.Fd())) }

// Detect returns f as a [Terminal] if it is one that can move its cursor, and f itself otherwise.
func Detect(f *os.File) io.Writer {
	if !term.IsTerminal(int(f.Fd())) || os.Getenv("TERM") == "dumb" {
		return f
	}
	return tty{f}
}

// ANSI escape sequences.
const (
	cursorUp    = "\x1b[%dA" // by a number of lines
	clearScreen = "\x1b[H\x1b[2J"
	clearLine   = "\x1b[K" // from the cursor on
	clearBelow  = "\x1b[J"
)

// A Screen draws each frame over the previous one. The cursor stays visible on the line below the
// frame, so there is nothing to restore when the program ends.
type Screen struct {
	Terminal   Terminal
	cols, rows int
	drawn      int // lines above the cursor
}

// Draw shows the lines that frame returns for the current size of the terminal.
func (s *Screen) Draw(frame func(cols, rows int) []string) {
	cols, rows, err := s.Terminal.Size()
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
	lines := frame(cols, rows)
	for _, l := range lines {
		out.WriteString(l + clearLine + "\n")
	}
	out.WriteString(clearBelow)
	s.cols = cols
	s.rows = rows
	s.drawn = len(lines)
	_, _ = s.Terminal.Write(out.Bytes()) // fails only if the terminal is closed
}
