package main

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"
)

// fakeTerminal keeps the last frame that was drawn on it.
type fakeTerminal struct {
	cols, rows int
	frame      string
}

func (f *fakeTerminal) Size() (cols, rows int, err error) { return f.cols, f.rows, nil }

func (f *fakeTerminal) Write(p []byte) (int, error) {
	frame := string(p)
	if strings.HasPrefix(frame, "\r") {
		_, frame, _ = strings.Cut(frame, "A") // the cursor moves up
	}
	f.frame = strings.NewReplacer("\x1b[K", "", "\x1b[J", "").Replace(frame)
	return len(p), nil
}

// showSample shows two events, and two tables of a partition in which a node crashes.
func showSample(v *view) {
	v.event("the network splits")
	v.show([]row{{"n1", stateSideA, 7, 0, 3, 5}, {"n2", stateSideB, 7, 1, 3, 4}, {"n3", stateSideB, 7, 2, 3, 4}})
	v.event("n3 crashes")
	v.show([]row{{"n1", stateSideA, 9, 137, 1, 5}, {"n2", stateSideB, 130, 9, 2, 12345}, {name: "n3", state: stateDown}})
}

func TestTerminalView(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	for _, tt := range []struct {
		cols, rows int
		want       string
	}{
		{80, 24, `   0s  title

node  state   keys  stale  sees  received  stale over time
n1    side A     9    137     1         5  ▁█
n2    side B   130      9     2     12345  ▂▅
n3    down                                 ▃·
stale: keys without their latest value; sees: live nodes; received: updates

   0s  the network splits
   0s  n3 crashes
`},
		// A small terminal keeps the newest part of the graph, and the newest event.
		{45, 10, `   0s  title

node  state   keys  stale  sees  received  s
n1    side A     9    137     1         5  █
n2    side B   130      9     2     12345  ▅
n3    down                                 ·
stale: keys without their latest value; sees

   0s  n3 crashes
`},
	} {
		synctest.Test(t, func(t *testing.T) {
			term := &fakeTerminal{cols: tt.cols, rows: tt.rows}
			showSample(newView(term, "title"))
			if term.frame != tt.want {
				t.Errorf("%d×%d: got\n%swant\n%s", tt.cols, tt.rows, term.frame, tt.want)
			}
		})
	}
}

func TestColor(t *testing.T) {
	term := &fakeTerminal{cols: 13, rows: 24}
	showSample(newView(term, "title"))
	want := "\x1b[36mn1    side A\x1b[0m\n\x1b[33mn2    side B\x1b[0m\n\x1b[2mn3    down  \x1b[0m\n"
	if !strings.Contains(term.frame, want) {
		t.Errorf("got %q, want it to contain %q", term.frame, want)
	}
}

// On a terminal of any size, a frame never reaches the last column or the last row.
func TestFrameFits(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	for cols := 1; cols < 90; cols++ {
		for rows := 1; rows < 15; rows++ {
			term := &fakeTerminal{cols: cols, rows: rows}
			showSample(newView(term, "title"))
			if n := strings.Count(term.frame, "\n"); n >= rows {
				t.Fatalf("%d×%d: %d lines, want the last row empty", cols, rows, n)
			}
			for line := range strings.SplitSeq(term.frame, "\n") {
				if utf8.RuneCountInString(line) >= cols {
					t.Fatalf("%d×%d: got %q, want the last column empty", cols, rows, line)
				}
			}
		}
	}
}

func TestPlainView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		v := newView(&out, "title")
		time.Sleep(time.Second / 2)
		if v.due() {
			t.Error("a table is due after half a second")
		}
		time.Sleep(time.Second / 2)
		if !v.due() {
			t.Error("no table is due after a second")
		}

		showSample(v)
		const want = `title
stale: keys without their latest value; sees: live nodes; received: updates

 time  node  state   keys  stale  sees  received
   1s  the network splits
   1s  n1    side A     7      0     3         5
   1s  n2    side B     7      1     3         4
   1s  n3    side B     7      2     3         4
   1s  n3 crashes
   1s  n1    side A     9    137     1         5
   1s  n2    side B   130      9     2     12345
   1s  n3    down
`
		if out.String() != want {
			t.Errorf("got\n%swant\n%s", &out, want)
		}
	})
}
