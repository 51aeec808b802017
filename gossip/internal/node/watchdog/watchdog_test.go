package watchdog_test

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/watchdog"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/logqueue"
)

// start returns a watchdog, and a function that returns the lines logged since its last call.
func start(t *testing.T) (*watchdog.Watchdog, func() []string) {
	var output bytes.Buffer
	log := logqueue.New(slog.New(slog.NewTextHandler(&output, nil)))
	t.Cleanup(log.Close)
	return watchdog.New(log), func() []string {
		synctest.Wait()
		defer output.Reset()
		return strings.FieldsFunc(output.String(), func(r rune) bool { return r == '\n' })
	}
}

func TestOneLinePerStall(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dog, logged := start(t)
		for range 5 {
			dog.Time(func() { time.Sleep(9500 * time.Millisecond) })
		}
		time.Sleep(time.Minute)
		if lines := logged(); len(lines) != 0 {
			t.Errorf("slow calls logged %q, want nothing", lines)
		}

		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() { dog.Time(func() { time.Sleep(time.Hour) }) })
			time.Sleep(time.Minute)
		}
		wg.Wait()
		if lines := logged(); len(lines) != 1 {
			t.Errorf("overlapping stalls logged %d lines, want 1", len(lines))
		}
	})
}

// Frequent stalls are rate limited, but one that lasts is still reported.
func TestRepeatedStalls(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dog, logged := start(t)
		for range 20 {
			dog.Time(func() { time.Sleep(10500 * time.Millisecond) })
		}
		if lines := logged(); len(lines) != 5 {
			t.Errorf("20 stalls logged %d lines, want 5", len(lines))
		}

		dog.Time(func() { time.Sleep(time.Hour) })
		if lines := logged(); len(lines) != 1 {
			t.Errorf("a lasting stall logged %d lines, want 1", len(lines))
		}
	})
}

func descend(depth int, f func()) {
	if depth == 0 {
		f()
		return
	}
	descend(depth-1, f)
}

func culprit() { descend(80, func() { time.Sleep(time.Minute) }) }

// The line is short and names the function, although the function is far from the top of its
// stack, and there are many other goroutines with different stacks.
func TestFindsFunctionAmongManyGoroutines(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dog, logged := start(t)
		done := make(chan struct{})
		defer close(done)
		for i := range 5000 {
			go descend(i%50, func() { <-done })
		}

		dog.Time(culprit)
		lines := logged()
		if len(lines) != 1 || !strings.Contains(lines[0], "function=watchdog_test.culprit ") || len(lines[0]) > 4000 {
			t.Errorf("logged %q, want one short line that names culprit", lines)
		}
	})
}

func TestNoWatchdogWithoutLogger(t *testing.T) {
	dog := watchdog.New(logqueue.New(nil))
	called := false
	dog.Time(func() { called = true })
	if dog != nil || !called {
		t.Errorf("New = %v and called = %v, want nil and true", dog, called)
	}
}
