package stream

import (
	"errors"
	"log/slog"
	"os"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/certs/secure"
)

// counter is an index into counters.
type counter int

const (
	linksDialed counter = iota
	linksAccepted
	linksDuplicate
	linksBroken
	linksEvicted
	dialsFailed
	evictedConns
	streamsOut
	streamBytesOut
	dropSendFull
	dropSendFailed
	rejectLabel
	rejectKey
	rejectCertificate
	rejectMalformed
	rejectStalled
	numCounters
)

var counterNames = [numCounters]string{
	linksDialed:       "links_dialed",
	linksAccepted:     "links_accepted",
	linksDuplicate:    "links_duplicate",
	linksBroken:       "links_broken",
	linksEvicted:      "links_evicted",
	dialsFailed:       "link_dials_failed",
	evictedConns:      "evicted_connections",
	streamsOut:        "streams_out",
	streamBytesOut:    "stream_bytes_out",
	dropSendFull:      "drop_send_queue_full",
	dropSendFailed:    "drop_send_failed",
	rejectLabel:       "reject_label",
	rejectKey:         "reject_key",
	rejectCertificate: "reject_certificate",
	rejectMalformed:   "reject_malformed",
	rejectStalled:     "reject_stalled",
}

// counters counts events since New.
type counters [numCounters]atomic.Uint64

func (c *counters) add(i counter, n int) { c[i].Add(uint64(n)) }
func (c *counters) inc(i counter)        { c[i].Add(1) }

// Counters returns the current value of every counter, by name. Counters never decrease. See
// gossip/design/transports.md for their meanings.
func (l *Links) Counters() map[string]uint64 {
	m := make(map[string]uint64, numCounters)
	for i, name := range counterNames {
		m[name] = l.count[i].Load()
	}
	return m
}

// notCounted stands for a connection that just ended, rather than being rejected.
const notCounted = numCounters

// classify returns the counter and log level for a connection's error. A wrong cluster name, key,
// or certificate is a misconfiguration. The other errors can also come from nodes that are stopping
// or moving.
func classify(err error) (counter, slog.Level) {
	switch {
	case errors.Is(err, ErrCluster):
		return rejectLabel, slog.LevelWarn
	case errors.Is(err, ErrCertificate):
		return rejectCertificate, slog.LevelWarn
	case errors.Is(err, ErrKey), secure.IsAlert(err, secure.LocalAlert):
		return rejectKey, slog.LevelWarn
	case errors.Is(err, errMalformed), errors.Is(err, errWrongPeer), errors.Is(err, errReplay), errors.Is(err, errSelf):
		return rejectMalformed, slog.LevelDebug
	case errors.Is(err, os.ErrDeadlineExceeded):
		return rejectStalled, slog.LevelDebug
	}
	return notCounted, slog.LevelDebug
}

// reportError counts and logs why a connection was rejected or broke.
func (l *Links) reportError(err error, msg string, args ...any) {
	reason, level := classify(err)
	args = append(args, "error", err)
	if reason == notCounted {
		l.logs.Limited("ended", level, msg, args...)
		return
	}
	l.reject(reason, level, msg, args...)
}

// reject increments a counter and logs a record, at most once a second for each counter. It may be
// called under any lock.
func (l *Links) reject(reason counter, level slog.Level, msg string, args ...any) {
	l.count.inc(reason)
	l.logs.Limited(counterNames[reason], level, msg, append(args, "counter", counterNames[reason])...)
}
