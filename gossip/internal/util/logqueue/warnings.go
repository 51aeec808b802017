package logqueue

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"
	"unicode"
)

const (
	// burstTime is how long a burst lasts.
	burstTime = time.Minute
	// burstLines is the number of lines after which a burst admits only new causes.
	burstLines = 3
	// maxBurstLines limits even those, because a cause can include the names of nodes.
	maxBurstLines = 12
)

// Warnings returns a logger through which any number of groups and blobs can share q. It passes on
// only warnings and errors, and only a few lines per minute with the same message. At the end of
// that minute, the last suppressed line reports how many others were omitted.
//
// The logger never calls the application's handler, not even to add attributes.
func (q *Queue) Warnings() *slog.Logger {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(warnings{queue: q})
}

// warnings is the slog.Handler of [Queue.Warnings].
type warnings struct {
	queue *Queue
	attrs []slog.Attr
}

func (w warnings) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }

func (w warnings) Handle(_ context.Context, r slog.Record) error {
	w.put(r)
	return nil
}

// WithAttrs drops the name of a group's node, because the queue's handler adds the same name.
func (w warnings) WithAttrs(attrs []slog.Attr) slog.Handler {
	isNode := func(a slog.Attr) bool { return a.Key == "node" }
	w.attrs = slices.DeleteFunc(slices.Concat(w.attrs, attrs), isNode)
	return w
}

// WithGroup has no effect, because the library's lines have no nested fields.
func (w warnings) WithGroup(string) slog.Handler { return w }

func (w warnings) put(r slog.Record) {
	if r.Level < slog.LevelWarn {
		return
	}
	full := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	full.AddAttrs(w.attrs...)
	full.AddAttrs(slices.Collect(r.Attrs)...)

	q := w.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	if admitted := q.burstOf(r.Message).add(full); admitted {
		q.put(line{q.next, full})
	}
}

// burstOf returns the burst of a message, and starts it if necessary. The caller holds q.mu.
func (q *Queue) burstOf(msg string) *burst {
	if b := q.bursts[msg]; b != nil {
		return b
	}
	if q.bursts == nil {
		q.bursts = map[string]*burst{}
	}
	end := func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.endBurst(msg)
	}
	b := &burst{timer: time.AfterFunc(burstTime, end)}
	q.bursts[msg] = b
	return b
}

// endBurst reports the lines that a burst has suppressed. The caller holds q.mu.
func (q *Queue) endBurst(msg string) {
	b := q.bursts[msg]
	if b == nil { // Close has ended it
		return
	}
	delete(q.bursts, msg)
	b.timer.Stop()
	if b.suppressed > 0 {
		q.put(line{q.next, b.summary()})
	}
}

// A burst holds the recent lines that have the same message.
type burst struct {
	timer      *time.Timer
	logged     []topic
	suppressed uint64      // includes the lines that a group's own rate limit has omitted
	last       slog.Record // the last suppressed line
}

// add records a line, and reports whether to log it now. A repetition is never logged, so that one
// noisy group cannot hide the others.
func (b *burst) add(r slog.Record) (admitted bool) {
	t := topicOf(r)
	limit := maxBurstLines
	if slices.ContainsFunc(b.logged, func(old topic) bool { return old.cause == t.cause }) {
		limit = burstLines
	}
	if len(b.logged) < limit && !slices.Contains(b.logged, t) {
		b.logged = append(b.logged, t)
		return true
	}

	b.suppressed++
	var kept []slog.Attr
	for a := range r.Attrs {
		if a.Key == "omitted" && a.Value.Kind() == slog.KindUint64 {
			b.suppressed += a.Value.Uint64()
		} else {
			kept = append(kept, a)
		}
	}
	b.last = slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	b.last.AddAttrs(kept...)
	return false
}

// summary returns the last suppressed line, with the number of the others.
func (b *burst) summary() slog.Record {
	r := b.last.Clone()
	if b.suppressed > 1 {
		r.Add("omitted", b.suppressed-1)
	}
	return r
}

// A topic distinguishes lines that have the same message.
type topic struct {
	subject string // the group, space, or blob
	cause   string // the kind of problem, without its figures
}

func topicOf(r slog.Record) (t topic) {
	for a := range r.Attrs {
		switch a.Key {
		case "group", "space", "blob":
			t.subject += a.Value.String() + "\x00"
		case "reason", "problem", "causes":
			t.cause += strings.Join(strings.FieldsFunc(a.Value.String(), unicode.IsDigit), "")
		}
	}
	return t
}
