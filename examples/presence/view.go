package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/terminal"
)

// view displays a board and its events.
type view interface {
	begin(addr string)                  // called once the node is running
	event(e event)                      // called when a service joins or leaves
	draw(ctx context.Context, b *board) // runs until ctx is done
}

// newView returns a view that suits w.
func newView(w io.Writer) view {
	if t, ok := w.(terminal.Terminal); ok {
		return &screen{terminal.Screen{Terminal: t}, os.Getenv("NO_COLOR") == ""}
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

// screen redraws a board in place.
type screen struct {
	terminal.Screen
	color bool
}

func (s *screen) begin(string) {}
func (s *screen) event(event)  {}

func (s *screen) draw(ctx context.Context, b *board) {
	ticker := time.NewTicker(frameInterval)
	defer ticker.Stop()
	for {
		s.Draw(func(cols, rows int) (lines []string) {
			for _, l := range b.frame(time.Now(), cols, rows-1) {
				lines = append(lines, s.render(l))
			}
			return lines
		})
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
