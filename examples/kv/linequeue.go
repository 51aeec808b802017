package main

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxQueuedBytes limits the total size of the lines that wait in a lineQueue. The batch that is
	// being written can hold the same amount in addition.
	maxQueuedBytes = 512 << 10

	// The callers of a lineQueue together wait for at most maxLineWait in each lineWaitPeriod. A
	// limit for each line would not do, because the callers of a slog handler wait for each other.
	maxLineWait    = 250 * time.Millisecond
	lineWaitPeriod = time.Second
)

// A lineQueue passes lines to a writer that may block, such as a pipe that is not being read, so
// that requests and the handoff don't depend on the log. It is safe for concurrent use.
//
// While the writer keeps up, Write returns only after the line is written. So a crash loses no
// line, and the lines of two queues keep their order. Once the writer has stalled, Write returns at
// once until the queue is empty again. A full queue drops its oldest lines, because operators rely
// on the last ones to tell whether the handoff was complete.
type lineQueue struct {
	w io.Writer
	// reportDropped, if not nil, writes a line directly to w in place of dropped lines.
	reportDropped func(lines int) error

	dropped atomic.Uint64 // lines that did not fit, or that w rejected

	mu         sync.Mutex
	lines      [][]byte      // oldest first
	size       int           // of lines, in bytes
	unreported int           // dropped lines that reportDropped has yet to report
	drained    chan struct{} // closed when all lines are written; nil if they already are
	stalled    bool          // a caller's wait for drained has timed out
	periodEnd  time.Time     // of the current lineWaitPeriod
	waited     time.Duration // by all callers in that period
}

// Write implements io.Writer. Each call must pass whole lines. It never fails.
func (q *lineQueue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.add(bytes.Clone(line))
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain()
	}

	if !q.stalled {
		q.waitBriefly()
	}
	return len(line), nil
}

// Flush waits until the queued lines are written, however long that takes.
func (q *lineQueue) Flush() {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()

	if drained != nil {
		<-drained
	}
}

// add queues a line, and drops older ones to make room. The caller holds q.mu.
func (q *lineQueue) add(line []byte) {
	for len(q.lines) > 0 && q.size+len(line) > maxQueuedBytes {
		q.size -= len(q.lines[0])
		q.lines[0] = nil
		q.lines = q.lines[1:]
		q.unreported++
		q.dropped.Add(1)
	}

	q.lines = append(q.lines, line)
	q.size += len(line)
}

// waitBriefly waits until the queue has drained, or else marks it as stalled. The caller holds
// q.mu, which waitBriefly releases while it waits.
func (q *lineQueue) waitBriefly() {
	begin := time.Now()
	if begin.After(q.periodEnd) {
		q.periodEnd = begin.Add(lineWaitPeriod)
		q.waited = 0
	}
	timeout := time.After(maxLineWait - q.waited)
	drained := q.drained

	q.mu.Unlock()
	select {
	case <-drained:
	case <-timeout:
	}
	q.mu.Lock()

	q.waited += time.Since(begin)
	if q.drained == drained {
		q.stalled = true
	}
}

// drain writes lines until the queue is empty.
func (q *lineQueue) drain() {
	q.mu.Lock()
	defer q.mu.Unlock()

	for len(q.lines) > 0 {
		lines, unreported := q.lines, q.unreported
		q.lines = nil
		q.size = 0
		q.unreported = 0

		q.mu.Unlock()
		unreported = q.writeAll(lines, unreported)
		q.mu.Lock()

		q.unreported += unreported
	}

	close(q.drained)
	q.drained = nil
	q.stalled = false
}

// writeAll reports the given number of dropped lines, and then writes lines. It returns the number
// of dropped lines that remain to be reported.
func (q *lineQueue) writeAll(lines [][]byte, unreported int) int {
	if unreported > 0 && q.reportDropped != nil {
		if err := q.reportDropped(unreported); err == nil {
			unreported = 0
		}
	}

	// Each line gets its own write, so that another writer to the same pipe cannot split it.
	for _, line := range lines {
		if _, err := q.w.Write(line); err != nil {
			unreported++
			q.dropped.Add(1)
		}
	}
	return unreported
}
