//go:build long

package aging

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// warnings counts the warnings and errors of all processes, by message.
type warnings struct {
	mu    sync.Mutex
	count map[string]int
	first map[string][]slog.Attr
}

func newWarnings() *warnings {
	return &warnings{count: map[string]int{}, first: map[string][]slog.Attr{}}
}

func (w *warnings) add(r slog.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.count[r.Message] == 0 {
		w.first[r.Message] = slices.Collect(r.Attrs)
	}
	w.count[r.Message]++
}

// unexpected describes each logged message. Neither a deploy nor an ordinary crash should cause one.
func (w *warnings) unexpected() (lines []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, message := range slices.Sorted(maps.Keys(w.count)) {
		lines = append(lines, fmt.Sprintf("logged %d times: %s %v", w.count[message], message, w.first[message]))
	}
	return lines
}

// A handler passes on the warnings of one process, until the process crashes.
type handler struct {
	warnings *warnings
	crashed  atomic.Bool
}

func (h *handler) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }
func (h *handler) WithAttrs([]slog.Attr) slog.Handler           { return h }
func (h *handler) WithGroup(string) slog.Handler                { return h }

func (h *handler) Handle(_ context.Context, r slog.Record) error {
	if !h.crashed.Load() {
		h.warnings.add(r)
	}
	return nil
}
