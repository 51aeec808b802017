package main

import (
	"bytes"
	"context"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/terminal"
)

// fakeTerminal emulates a terminal that never scrolls. It implements the escape sequences that
// screen uses, and ignores colors.
type fakeTerminal struct {
	t          *testing.T
	cols, rows int
	lines      [][]rune
	x, y       int
	ups        int // number of times that the cursor moved up
	clears     int
	onWrite    func(n int) // called before write n, counting from 1
	writes     int
}

func (ft *fakeTerminal) Size() (cols, rows int, err error) {
	if ft.cols < 0 {
		return 0, 0, errors.New("no size")
	}
	return ft.cols, ft.rows, nil
}

var escape = regexp.MustCompile(`^\x1b\[(\d*)([A-Za-z])`)

func (ft *fakeTerminal) Write(p []byte) (int, error) {
	if ft.writes++; ft.onWrite != nil {
		ft.onWrite(ft.writes)
	}
	for s := string(p); s != ""; {
		if m := escape.FindStringSubmatch(s); m != nil {
			n, _ := strconv.Atoi(m[1])
			ft.execute(m[2], n)
			s = s[len(m[0]):]
			continue
		}
		r := []rune(s)[0]
		s = s[len(string(r)):]
		switch r {
		case '\n':
			ft.y, ft.x = ft.y+1, 0
		case '\r':
			ft.x = 0
		default:
			ft.grow(ft.y)
			for len(ft.lines[ft.y]) <= ft.x {
				ft.lines[ft.y] = append(ft.lines[ft.y], ' ')
			}
			ft.lines[ft.y][ft.x] = r
			ft.x++
		}
	}
	return len(p), nil
}

// grow adds lines until line y exists.
func (ft *fakeTerminal) grow(y int) {
	for len(ft.lines) <= y {
		ft.lines = append(ft.lines, nil)
	}
}

func (ft *fakeTerminal) execute(command string, n int) {
	ft.grow(ft.y)
	switch command {
	case "A":
		ft.ups++
		if ft.y -= n; ft.y < 0 || n > ft.rows-1 && ft.cols > 0 {
			ft.t.Errorf("the cursor moved up by %d lines, off a screen of %d rows", n, ft.rows)
			ft.y = max(ft.y, 0)
		}
	case "K":
		ft.lines[ft.y] = ft.lines[ft.y][:min(ft.x, len(ft.lines[ft.y]))]
	case "J":
		if n == 2 {
			ft.clears++
			ft.lines = nil
			return
		}
		ft.lines = ft.lines[:ft.y]
	case "H":
		ft.x, ft.y = 0, 0
	case "m":
	default:
		ft.t.Errorf("unknown command %q", command)
	}
}

func (ft *fakeTerminal) String() string {
	var s strings.Builder
	for _, l := range ft.lines {
		s.WriteString(string(l) + "\n")
	}
	return s.String()
}

func TestScreen(t *testing.T) {
	ft := &fakeTerminal{t: t, cols: 120, rows: 40}
	s := &screen{Screen: terminal.Screen{Terminal: ft}, color: true}
	b := sampleBoard()
	s.begin(b)
	s.show(b)
	b.events = b.events[:1] // fewer lines than before
	s.show(b)
	if got, want := ft.String(), renderFrame(b, 120, 40, false); got != want || ft.ups != 2 || ft.clears != 0 {
		t.Errorf("up %d times, cleared %d times, it shows\n%swant 2, 0 and\n%s", ft.ups, ft.clears, got, want)
	}
	ft.cols, ft.rows = 60, 10
	s.show(b)
	s.show(b)
	if got, want := ft.String(), renderFrame(b, 60, 10, false); got != want || ft.ups != 3 || ft.clears != 1 {
		t.Errorf("another size: up %d times, cleared %d times, it shows\n%swant 3, 1 and\n%s", ft.ups, ft.clears, got, want)
	}
	ft.cols = -1
	s.show(b)
	if got, want := ft.String(), renderFrame(b, 80, 24, false); got != want {
		t.Errorf("no size: it shows\n%swant\n%s", got, want)
	}
}

// An interrupted run leaves one complete frame.
func TestInterruptedOnTerminal(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	ft := &fakeTerminal{t: t, cols: 80, rows: 24}
	ft.onWrite = func(n int) {
		if n == 3 {
			cancel()
		}
	}
	var stderr bytes.Buffer
	if code := run(ctx, []string{"-n", "2", "-for", "1h"}, ft, &stderr); code != 130 {
		t.Errorf("interrupted run = %d, %q; want 130", code, stderr.String())
	}
	if got := ft.String(); strings.Count(got, "node  state") != 1 || !strings.Contains(got, "\nn2    up ") || ft.x != 0 || ft.y != len(ft.lines) {
		t.Errorf("the cursor is in column %d of line %d, want it below one complete frame; the screen shows\n%s", ft.x, ft.y, got)
	}
}

func TestNoColor(t *testing.T) {
	for value, want := range map[string]bool{"": true, "1": false} {
		t.Setenv("NO_COLOR", value)
		if got := newView(&fakeTerminal{t: t}).(*screen).color; got != want {
			t.Errorf("NO_COLOR=%q: color = %t, want %t", value, got, want)
		}
	}
}
