package main

import (
	"fmt"
	"io"
	"log/slog"
)

// newLogger returns the daemon's logger, in the format of -log-format.
func (o *options) newLogger(w io.Writer) *slog.Logger {
	if o.jsonLogs {
		return jsonLogger(w, o.level)
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: o.level}))
}

func jsonLogger(w io.Writer, level slog.Level) *slog.Logger {
	return slog.New(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: asInText}))
}

// asInText makes durations, replica IDs, and similar values read as they do in a text log. Package
// json would show their representation, such as a number of nanoseconds.
func asInText(_ []string, a slog.Attr) slog.Attr {
	if _, ok := a.Value.Any().(fmt.Stringer); ok && a.Value.Kind() != slog.KindTime {
		a.Value = slog.StringValue(a.Value.String())
	}
	return a
}

// printServing prints the line that tells scripts the daemon's addresses, whatever the log level.
// It follows -log-format, because supervisors collect standard output together with the log.
func (o *options) printServing(stdout io.Writer, gossipAddr, httpAddr string) {
	if o.jsonLogs {
		jsonLogger(stdout, slog.LevelInfo).Info("serving", "name", o.name, "gossip", gossipAddr, "http", httpAddr)
		return
	}
	fmt.Fprintf(stdout, "serving name=%s gossip=%s http=%s\n", o.name, gossipAddr, httpAddr)
}

// printFatal prints why the daemon exits.
func (o *options) printFatal(stderr io.Writer, cause string) {
	if o.jsonLogs {
		jsonLogger(stderr, slog.LevelError).Error("exiting", "err", cause)
		return
	}
	fmt.Fprintf(stderr, "kv: %s\n", cause)
}
