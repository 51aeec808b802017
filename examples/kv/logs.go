package main

import (
	"fmt"
	"io"
	"log/slog"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/wording"
)

// newLogger returns the daemon's logger, in the format of -log-format.
func (o *options) newLogger(w io.Writer) *slog.Logger {
	if o.jsonLogs {
		return jsonLogger(w, o.level)
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: o.level, ReplaceAttr: forOperator}))
}

func jsonLogger(w io.Writer, level slog.Level) *slog.Logger {
	return slog.New(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: forOperator}))
}

// forOperator makes messages and errors name flags. It also formats durations, which JSON would
// show as a number of nanoseconds.
func forOperator(_ []string, a slog.Attr) slog.Attr {
	switch err, isError := a.Value.Any().(error); {
	case isError:
		a.Value = slog.StringValue(wording.Error(err))
	case a.Key == slog.MessageKey:
		a.Value = slog.StringValue(wording.Message(a.Value.String()))
	case a.Value.Kind() == slog.KindDuration:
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

// printFatal prints why the daemon exits. In JSON, both "error" and "err" hold the cause, because
// scripts may read either.
func (o *options) printFatal(stderr io.Writer, cause string) {
	if o.jsonLogs {
		jsonLogger(stderr, slog.LevelError).Error("exiting", "error", cause, "err", cause)
		return
	}
	fmt.Fprintf(stderr, "kv: %s\n", cause)
}
