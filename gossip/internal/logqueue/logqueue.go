// Package logqueue passes log lines to a slog.Handler that may do whatever it likes: it may
// be slow, or call the node whose lines it gets. Who logs may hold locks, so lines wait in a
// bounded queue, and one goroutine, which holds none, calls the handler.
package logqueue

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// maxLines is how many lines may wait for the handler. What comes then is lost, and the
	// next line that is written says how many were.
	maxLines = 256
	// pause is the least time between two limited lines of one kind.
	pause = time.Second
	// Patience is how long Close waits, at most, for the handler to take what waits.
	Patience = time.Second
)

// Queue is where lines wait. All methods are safe for concurrent use; but for Close, none
// waits, and none calls the handler.
type Queue struct {
	mu     sync.Mutex
	next   slog.Handler // takes the lines; nil: nobody does
	lines  []line       // that wait, oldest first
	lost   int          // lines for which there was no room
	kinds  map[string]*kind
	idle   chan struct{} // closed when all is written; nil: it is
	closed bool
}

// line is a line and who takes it: next, or what With made of that.
type line struct {
	to     slog.Handler
	record slog.Record
}

// kind is what is kept of the limited lines of one kind.
type kind struct {
	next    time.Time // when there may be another one
	omitted uint64    // since the last one
}

// New returns a queue of lines for a logger; nil: they go nowhere. If that logger is another
// queue's, lines go through to it at once: it has the goroutine.
func New(l *slog.Logger) *Queue {
	q := &Queue{kinds: map[string]*kind{}}
	if l != nil && l.Handler() != slog.DiscardHandler {
		q.next = l.Handler()
	}
	return q
}

// Logger returns a logger whose lines go into the queue. Those of all levels do: to ask the
// handler which it wants is left to the goroutine, too.
func (q *Queue) Logger() *slog.Logger {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(handler{q, q.next})
}

// Log logs a line. Nothing happens without a queue.
func (q *Queue) Log(level slog.Level, msg string, args ...any) {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.log(time.Now(), level, msg, args)
}

// Limited logs a line unless there was one of its kind less than a second ago. The next one
// says how many were omitted. Whoever can cause lines cannot fill the log with them. There
// must be few kinds: they are remembered. Nothing happens without a queue.
func (q *Queue) Limited(of string, level slog.Level, msg string, args ...any) {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil || q.closed {
		return
	}
	k := q.kinds[of]
	if k == nil {
		k = &kind{}
		q.kinds[of] = k
	}
	now := time.Now()
	if now.Before(k.next) {
		k.omitted++
		return
	}
	if k.omitted > 0 {
		args = append(args, "omitted", k.omitted)
	}
	*k = kind{next: now.Add(pause)}
	q.log(now, level, msg, args)
}

// log adds a line. q.mu is held.
func (q *Queue) log(now time.Time, level slog.Level, msg string, args []any) {
	if q.next == nil {
		return
	}
	r := slog.NewRecord(now, level, msg, 0)
	r.Add(args...)
	q.put(line{q.next, r})
}

// put adds a line. q.mu is held.
func (q *Queue) put(l line) {
	if q.closed {
		return
	}
	if outer, ok := l.to.(handler); ok {
		outer.queue.mu.Lock()
		defer outer.queue.mu.Unlock()
		outer.queue.put(line{outer.next, l.record})
		return
	}
	if len(q.lines) == maxLines {
		q.lost++
		return
	}
	q.lines = append(q.lines, l)
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.write(q.idle)
	}
}

// write calls the handler for each line until none waits.
func (q *Queue) write(idle chan struct{}) {
	defer close(idle)
	for l, lost, ok := q.take(); ok; l, lost, ok = q.take() {
		if lost > 0 {
			r := slog.NewRecord(time.Now(), slog.LevelWarn, "log lines were lost: the log handler is too slow", 0)
			r.Add("lines", lost)
			handle(l.to, r)
		}
		handle(l.to, l.record)
	}
}

func handle(to slog.Handler, r slog.Record) {
	if ctx := context.Background(); to.Enabled(ctx, r.Level) {
		_ = to.Handle(ctx, r) // there is nobody to tell
	}
}

// take returns the oldest line, and how many were lost since the last call; false: there is
// none, and the goroutine ends.
func (q *Queue) take() (l line, lost int, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 {
		q.idle = nil
		return line{}, 0, false
	}
	l, lost = q.lines[0], q.lost
	q.lines[0] = line{}
	q.lines, q.lost = q.lines[1:], 0
	return l, lost, true
}

// Close takes no more lines, and returns when the handler has had those that wait, or after
// Patience: then it gets no more of them. So the handler may call it, but that takes as long.
// A closed queue does not hold on to the handler.
func (q *Queue) Close() {
	q.mu.Lock()
	q.closed = true
	idle := q.idle
	q.mu.Unlock()
	if idle != nil {
		timeout := time.NewTimer(Patience)
		defer timeout.Stop()
		select {
		case <-idle:
		case <-timeout.C:
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.next, q.lines, q.kinds = nil, nil, nil
}

// handler is the slog.Handler of a Queue's loggers.
type handler struct {
	queue *Queue
	next  slog.Handler
}

func (h handler) Enabled(context.Context, slog.Level) bool { return true }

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
