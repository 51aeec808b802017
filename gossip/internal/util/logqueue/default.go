package logqueue

import (
	"context"
	"log/slog"
	"slices"
)

// Default returns the logger for a configuration that has none. It passes warnings and errors to
// [slog.Default], which it looks up for each line, because a program may set it later.
func Default() *slog.Logger { return slog.New(fallback{}) }

// fallback is the slog.Handler of [Default].
type fallback struct {
	derive func(slog.Handler) slog.Handler // adds the attributes and groups; nil if there are none
}

func (f fallback) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && slog.Default().Enabled(ctx, level)
}

func (f fallback) Handle(ctx context.Context, r slog.Record) error {
	return f.applyTo(slog.Default().Handler()).Handle(ctx, r)
}

func (f fallback) WithAttrs(attrs []slog.Attr) slog.Handler {
	return fallback{func(h slog.Handler) slog.Handler { return f.applyTo(h).WithAttrs(slices.Clone(attrs)) }}
}

func (f fallback) WithGroup(name string) slog.Handler {
	return fallback{func(h slog.Handler) slog.Handler { return f.applyTo(h).WithGroup(name) }}
}

func (f fallback) applyTo(h slog.Handler) slog.Handler {
	if f.derive == nil {
		return h
	}
	return f.derive(h)
}

// mayAccept reports whether h may handle lines of a level. It never calls the application's
// handler. Lines that the default logger would drop thus cost little, and cannot fill a queue.
func mayAccept(h slog.Handler, level slog.Level) bool {
	switch h := h.(type) {
	case nil:
		return false
	case fallback:
		return level >= slog.LevelWarn
	case handler:
		return mayAccept(h.next, level)
	}
	return true
}
