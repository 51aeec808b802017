// Package logqueue decouples logging from the application's slog.Handler, which may be slow or call
// back into the node. Callers may hold locks, so lines wait in a bounded queue, and a goroutine
// that holds no locks passes them to the handler.
package logqueue

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"
)

const (
	// maxLines is the capacity of the queue. Further lines are dropped, and a warning before the
	// next line reports how many.
	maxLines = 256
	// minInterval is the minimum time between two rate-limited lines of the same kind.
	minInterval = time.Second
	// CloseTimeout is how long Close waits for the handler to process the queued lines.
	CloseTimeout = time.Second
)

// A Queue holds log lines until the handler can process them. All methods are safe for concurrent
// use. None calls the handler directly, and only Close blocks.
type Queue struct {
	mu       sync.Mutex
	next     slog.Handler // the destination, or nil to discard lines
	lines    []line       // oldest first
	dropped  int          // number of lines dropped since the last warning
	limiters map[string]*limiter
	bursts   map[string]*burst // by message; see Warnings
	idle     chan struct{}     // closed when the queue has drained; nil while no goroutine is running
	closed   bool
}

// Once a Queue has manyLimiters limiters, it drops the idle ones. A kind may include the name of a
// space, so there can be any number of kinds.
const manyLimiters = 256

// line is a queued record and its handler, which is Queue.next or was derived from it.
type line struct {
	to     slog.Handler
	record slog.Record
}

// limiter is the rate limit of one kind of line.
type limiter struct {
	next    time.Time // when the next line is allowed
	omitted uint64    // number of lines suppressed since the last one
}

// New returns a queue that writes to l. If l is nil, lines are discarded. If l is the logger of
// another Queue, lines go directly into that queue.
func New(l *slog.Logger) *Queue {
	q := &Queue{limiters: map[string]*limiter{}}
	if l != nil && l.Handler() != slog.DiscardHandler {
		q.next = l.Handler()
	}
	return q
}

// Logger returns a logger that writes to the queue. It accepts all levels unless it leads to
// [Default], because even the handler's Enabled method may be called only from the queue's
// goroutine.
func (q *Queue) Logger() *slog.Logger {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(handler{q, q.next})
}

// Log queues a line. It does nothing if q is nil.
func (q *Queue) Log(level slog.Level, msg string, args ...any) {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.log(time.Now(), level, msg, args)
}

// Limited is like Log, but logs at most one line of each kind per second, so that outside input
// cannot flood the log. The next line of that kind reports how many were omitted. Kinds are never
// forgotten, so they must come from a small set.
func (q *Queue) Limited(kind string, level slog.Level, msg string, args ...any) {
	q.Every(minInterval, kind, level, msg, args...)
}

// Every is like Limited, but logs at most one line of each kind per interval.
func (q *Queue) Every(interval time.Duration, kind string, level slog.Level, msg string, args ...any) {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !mayAccept(q.next, level) || q.closed {
		return
	}
	now := time.Now()
	k := q.limiters[kind]
	if k == nil {
		if len(q.limiters) >= manyLimiters {
			maps.DeleteFunc(q.limiters, func(_ string, k *limiter) bool { return !now.Before(k.next) })
		}
		k = &limiter{}
		q.limiters[kind] = k
	}
	if now.Before(k.next) {
		k.omitted++
		return
	}
	if k.omitted > 0 {
		args = append(args, "omitted", k.omitted)
	}
	*k = limiter{next: now.Add(interval)}
	q.log(now, level, msg, args)
}

// log creates a record and queues it. The caller holds q.mu.
func (q *Queue) log(now time.Time, level slog.Level, msg string, args []any) {
	if !mayAccept(q.next, level) {
		return
	}
	r := slog.NewRecord(now, level, msg, 0)
	r.Add(args...)
	q.put(line{q.next, r})
}

// put queues a line, and starts the goroutine if necessary. The caller holds q.mu.
func (q *Queue) put(l line) {
	if q.closed {
		return
	}
	if shared, ok := l.to.(warnings); ok {
		shared.put(l.record)
		return
	}
	if outer, ok := l.to.(handler); ok {
		outer.queue.mu.Lock()
		defer outer.queue.mu.Unlock()
		outer.queue.put(line{outer.next, l.record})
		return
	}
	if len(q.lines) == maxLines {
		q.dropped++
		return
	}
	q.lines = append(q.lines, l)
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.drain(q.idle)
	}
}

// drain passes lines to the handler until the queue is empty.
func (q *Queue) drain(idle chan struct{}) {
	defer close(idle)
	for l, dropped, ok := q.pop(); ok; l, dropped, ok = q.pop() {
		if dropped > 0 {
			r := slog.NewRecord(time.Now(), slog.LevelWarn, "log lines were lost: the log handler is too slow", 0)
			r.Add("lines", dropped)
			handle(l.to, r)
		}
		handle(l.to, l.record)
	}
}

func handle(to slog.Handler, r slog.Record) {
	if ctx := context.Background(); to.Enabled(ctx, r.Level) {
		_ = to.Handle(ctx, r) // there is nowhere to report the error
	}
}

// pop removes the oldest line, and also returns the number of lines dropped since the last call. If
// the queue is empty, it returns false, and the goroutine must exit.
func (q *Queue) pop() (l line, dropped int, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 {
		q.idle = nil
		return line{}, 0, false
	}
	l, dropped = q.lines[0], q.dropped
	q.lines[0] = line{}
	q.lines, q.dropped = q.lines[1:], 0
	return l, dropped, true
}

// Close stops accepting lines, and waits until the handler has processed the queued ones. After
// CloseTimeout, it discards the rest, so a call from the handler itself is slow but does not
// deadlock. A closed queue keeps no reference to the handler.
func (q *Queue) Close() {
	q.mu.Lock()
	for msg := range q.bursts {
		q.endBurst(msg)
	}
	q.closed = true
	idle := q.idle
	q.mu.Unlock()
	if idle != nil {
		select {
		case <-idle:
		case <-time.After(CloseTimeout):
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.next, q.lines, q.limiters = nil, nil, nil
}

// handler is the slog.Handler of a Queue's loggers.
type handler struct {
	queue *Queue
	next  slog.Handler
}

func (h handler) Enabled(_ context.Context, level slog.Level) bool { return mayAccept(h.next, level) }

func (h handler) Handle(_ context.Context, r slog.Record) error {
	h.queue.mu.Lock()
	defer h.queue.mu.Unlock()
	h.queue.put(line{h.next, r})
	return nil
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.queue, h.next.WithAttrs(attrs)}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.queue, h.next.WithGroup(name)}
}
