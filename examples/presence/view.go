package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"
)

// view displays a board and its events.
type view interface {
	begin(addr string)                  // called once the node is running
	event(e event)                      // called when a service joins or leaves
	draw(ctx context.Context, b *board) // runs until ctx is done
}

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

// newView returns a view that suits w.
func newView(w io.Writer) view {
	if t, ok := w.(terminal); ok {
		return &screen{t: t, color: os.Getenv("NO_COLOR") == ""}
	}
	return plainView{w}
}

// plainView prints a line for each event.
type plainView struct{ w io.Writer }

func (p plainView) begin(addr string)            { fmt.Fprintf(p.w, "gossip=%s\n", addr) }
func (p plainView) event(e event)                { fmt.Fprintln(p.w, e) }
func (p plainView) draw(context.Context, *board) {}

// The ANSI styles. A line may begin with bold or faint.
const (
	bold  = "\x1b[1m"
	faint = "\x1b[2m"
	reset = "\x1b[0m"
)

const frameInterval = 250 * time.Millisecond

// screen redraws a board in place. The cursor stays below it, so there is nothing to restore when
// the program ends.
type screen struct {
	t     terminal
	color bool
}

func (s *screen) begin(string) {}
func (s *screen) event(event)  {}

func (s *screen) draw(ctx context.Context, b *board) {
	ticker := time.NewTicker(frameInterval)
	defer ticker.Stop()
	drawn, lastSize := 0, [2]int{}
	for {
		cols, rows, err := s.t.size()
		if err != nil || cols <= 0 || rows <= 0 {
			cols, rows = 80, 24
		}
		var out bytes.Buffer // a single write per frame avoids flicker
		switch size := [2]int{cols, rows}; {
		case drawn == 0:
			lastSize = size
		case lastSize != size: // terminals differ in how they reflow old lines after a resize
			out.WriteString("\x1b[H\x1b[2J")
			lastSize = size
		default:
			fmt.Fprintf(&out, "\r\x1b[%dA", drawn)
		}
		lines := b.frame(time.Now(), cols, rows-1)
		for _, l := range lines {
			out.WriteString(s.render(l) + "\x1b[K\n")
		}
		out.WriteString("\x1b[J")
		_, _ = s.t.Write(out.Bytes()) // fails only if the terminal is closed
		drawn = len(lines)
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// render completes the style of a line, or removes it if color is off.
func (s *screen) render(line string) string {
	style, text := splitStyle(line)
	if style == "" || !s.color {
		return strings.TrimRight(text, " ")
	}
	return style + strings.TrimRight(text, " ") + reset
}

// splitStyle splits a line into its style and its text.
func splitStyle(line string) (style, text string) {
	for _, l := range []string{bold, faint} {
		if t, ok := strings.CutPrefix(line, l); ok {
			return l, t
		}
	}
	return "", line
}

// crop truncates a line to cols columns.
func crop(line string, cols int) string {
	style, text := splitStyle(line)
	if r := []rune(text); len(r) > cols {
		text = string(r[:max(cols, 0)])
	}
	return style + text
}
