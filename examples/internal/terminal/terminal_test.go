package terminal

import (
	"fmt"
	"strings"
	"testing"
)

type fakeTerminal struct {
	strings.Builder
	cols, rows int
}

func (f *fakeTerminal) Size() (cols, rows int, err error) { return f.cols, f.rows, nil }

func TestDraw(t *testing.T) {
	fake := new(fakeTerminal)
	s := Screen{Terminal: fake}
	for _, tt := range []struct {
		name       string
		cols, rows int
		want       string
	}{
		{"first frame", 40, 10, "40x10\x1b[K\n\x1b[J"},
		{"same size", 40, 10, "\r\x1b[1A40x10\x1b[K\n\x1b[J"},
		{"resized", 50, 10, "\x1b[H\x1b[2J50x10\x1b[K\n\x1b[J"},
		{"unknown size", 0, 0, "\x1b[H\x1b[2J80x24\x1b[K\n\x1b[J"},
	} {
		*fake = fakeTerminal{cols: tt.cols, rows: tt.rows}
		s.Draw(func(cols, rows int) []string { return []string{fmt.Sprintf("%dx%d", cols, rows)} })
		if got := fake.String(); got != tt.want {
			t.Errorf("%s: Draw wrote %q, want %q", tt.name, got, tt.want)
		}
	}
}
