package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

// writerFunc is a function that implements io.Writer.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// slowWriter returns a writer that takes the given time for each write to w.
func slowWriter(w io.Writer, delay time.Duration) io.Writer {
	return writerFunc(func(p []byte) (int, error) {
		time.Sleep(delay)
		return w.Write(p)
	})
}

// newTestQueue returns a queue that reports dropped lines as "dropped N".
func newTestQueue(w io.Writer) *lineQueue {
	report := func(lines int) error {
		_, err := fmt.Fprintln(w, "dropped", lines)
		return err
	}
	return &lineQueue{w: w, reportDropped: report}
}

func TestLineQueueWaitsForHealthyWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out proctest.Buffer
		q := newTestQueue(slowWriter(&out, time.Millisecond))
		defer q.Flush()

		for i := range 1000 { // together, they take longer than maxLineWait
			fmt.Fprintln(q, i)
			if got, want := out.Take(), fmt.Sprintln(i); got != want {
				t.Fatalf("when Write returned, the writer had %q, want %q", got, want)
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
}

// Neither a stalled writer nor one that is slow for every line holds up the callers for long.
func TestLineQueueLimitsTotalWait(t *testing.T) {
	for _, delay := range []time.Duration{maxLineWait / 10, maxLineWait - time.Millisecond, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var out proctest.Buffer
			q := newTestQueue(slowWriter(&out, delay))

			for range 2 { // the second round shows that the queue has recovered
				var want strings.Builder
				begin := time.Now()
				for i := range 100 {
					fmt.Fprintln(io.MultiWriter(q, &want), i)
				}
				if took := time.Since(begin); took != maxLineWait {
					t.Errorf("at %v per line, the callers waited for %v, want %v", delay, took, maxLineWait)
				}

				q.Flush()
				if got := out.Take(); got != want.String() {
					t.Errorf("at %v per line, the writer got %q, want %q", delay, got, &want)
				}
			}
		})
	}
}

func TestLineQueueDropsOldestLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const (
			format = "%1023d\n"
			fit    = maxQueuedBytes / 1024
			excess = 7
		)
		var out proctest.Buffer
		q := newTestQueue(slowWriter(&out, time.Hour))

		fmt.Fprintln(q, "first") // the writer stalls on this line
		for i := range excess + fit {
			fmt.Fprintf(q, format, i)
		}
		if got := q.dropped.Load(); got != excess {
			t.Errorf("during the stall, the count of dropped lines is %d, want %d", got, excess)
		}

		q.Flush()
		var want strings.Builder
		fmt.Fprintf(&want, "first\ndropped %d\n", excess)
		for i := range fit {
			fmt.Fprintf(&want, format, excess+i)
		}
		if got := out.String(); got != want.String() {
			t.Errorf("the writer got %v, want %v", strings.Fields(got), strings.Fields(want.String()))
		}
	})
}

// Lines that the writer rejects, as a file on a full disk does, count as dropped.
func TestLineQueueCountsFailedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out proctest.Buffer
		isFull := true
		q := newTestQueue(writerFunc(func(p []byte) (int, error) {
			if isFull {
				return 0, errors.New("no space left")
			}
			return out.Write(p)
		}))

		for range 3 {
			fmt.Fprintln(q, "lost")
		}
		isFull = false
		fmt.Fprintln(q, "a")
		fmt.Fprintln(q, "b")

		if got, want := out.String(), "dropped 3\na\nb\n"; got != want {
			t.Errorf("the writer got %q, want %q", got, want)
		}
		if got := q.dropped.Load(); got != 3 {
			t.Errorf("the count of dropped lines is %d, want 3", got)
		}
	})
}
