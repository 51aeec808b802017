package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/terminal"
)

// progress shows a bar for each file on a terminal, and prints a line for every 10% elsewhere.
type progress struct {
	mu      sync.Mutex
	out     io.Writer
	screen  terminal.Screen // has no Terminal if out is not one
	percent map[string]int
}

func newProgress(out io.Writer) *progress {
	p := &progress{out: out, percent: map[string]int{}}
	p.screen.Terminal, _ = out.(terminal.Terminal)
	return p
}

// show reports how much of a file is saved. 100 means that the file has its final name.
func (p *progress) show(name string, percent int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.percent[name]
	p.percent[name] = percent
	switch {
	case p.screen.Terminal != nil:
		if percent != old {
			p.screen.Draw(p.bars)
		}
	case percent == 100:
		fmt.Fprintf(p.out, "saved %q\n", name)
	case percent/10 != old/10:
		fmt.Fprintf(p.out, "saving %q: %d%%\n", name, percent)
	}
}

// bars returns the lines that fit on the screen. Names are quoted, because they may contain escape sequences.
func (p *progress) bars(cols, rows int) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(p.percent)) {
		n := p.percent[name]
		line := fmt.Sprintf("[%s%s] %3d%% %+q", strings.Repeat("#", n/5), strings.Repeat(".", 20-n/5), n, name)
		lines = append(lines, line[:min(len(line), cols-1)])
	}
	return lines[:min(len(lines), rows-1)]
}
