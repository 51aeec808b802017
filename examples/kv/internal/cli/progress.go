package cli

import (
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/terminal"
)

const (
	progressDelay    = time.Second // a command that ends sooner shows no progress
	progressInterval = 200 * time.Millisecond
)

// progress shows one line about a long command on a terminal, and erases it at the end.
type progress struct {
	done     atomic.Int64 // units of work
	describe func(done int64) string

	mu     sync.Mutex       // held while writing to the terminal
	screen *terminal.Screen // nil unless the line is shown

	// stop erases the line. Call it before printing anything else. It may be called repeatedly.
	stop func()
}

// startProgress starts showing the line that describe returns, if w is a terminal.
func startProgress(w io.Writer, describe func(done int64) string) *progress {
	p := &progress{describe: describe, stop: func() {}}
	if file, ok := w.(*os.File); ok {
		w = terminal.Detect(file)
	}
	if t, ok := w.(terminal.Terminal); ok {
		quit := make(chan struct{})
		var drawing sync.WaitGroup
		drawing.Go(func() { p.draw(&terminal.Screen{Terminal: t}, quit) })
		p.stop = sync.OnceFunc(func() { close(quit); drawing.Wait() })
	}
	return p
}

// above erases the line and calls write, which may print whole lines.
func (p *progress) above(write func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.screen != nil {
		p.screen.Draw(func(int, int) []string { return nil })
		p.screen = nil
	}
	write()
}

// Write counts bytes as units of work.
func (p *progress) Write(b []byte) (int, error) {
	p.done.Add(int64(len(b)))
	return len(b), nil
}

func (p *progress) draw(screen *terminal.Screen, quit <-chan struct{}) {
	start := time.Now()
	select {
	case <-quit:
		return
	case <-time.After(progressDelay):
	}
	defer p.above(func() {})
	for {
		line := fmt.Sprintf("%s, %v", p.describe(p.done.Load()), time.Since(start).Truncate(time.Second))
		p.mu.Lock()
		p.screen = screen
		screen.Draw(func(cols, _ int) []string { return []string{line[:min(len(line), cols-1)]} })
		p.mu.Unlock()
		select {
		case <-quit:
			return
		case <-time.After(progressInterval):
		}
	}
}

func megabytes(n int64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }
