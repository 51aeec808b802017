// Package stats counts the events of a transport, and limits how often they are logged.
package stats

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/logqueue"
)

// A Counter identifies one of the counters.
type Counter int

// The counters. See gossip/design/transports.md for their meanings.
const (
	DatagramsIn Counter = iota
	DatagramBytesIn
	DatagramsOut
	DatagramBytesOut
	StreamsIn
	StreamBytesIn
	UDPBytesIn
	UDPBytesOut
	TCPBytesIn
	TCPBytesOut
	DropReceiveFull
	DropSendFull
	DropSendFailed
	DropNoPeer
	RejectLabel
	RejectRecipient
	RejectKey
	RejectCertificate
	RejectMalformed
	RejectStalled
	RejectMember
	RejectOverload
	EvictedConns
	NameConflicts
	JoinsFailed
	numCounters
)

var counterNames = [numCounters]string{
	DatagramsIn:       "datagrams_in",
	DatagramBytesIn:   "datagram_bytes_in",
	DatagramsOut:      "datagrams_out",
	DatagramBytesOut:  "datagram_bytes_out",
	StreamsIn:         "streams_in",
	StreamBytesIn:     "stream_bytes_in",
	UDPBytesIn:        "udp_bytes_in",
	UDPBytesOut:       "udp_bytes_out",
	TCPBytesIn:        "tcp_bytes_in",
	TCPBytesOut:       "tcp_bytes_out",
	DropReceiveFull:   "drop_receive_queue_full",
	DropSendFull:      "drop_send_queue_full",
	DropSendFailed:    "drop_send_failed",
	DropNoPeer:        "drop_no_peer",
	RejectLabel:       "reject_label",
	RejectRecipient:   "reject_recipient",
	RejectKey:         "reject_key",
	RejectCertificate: "reject_certificate",
	RejectMalformed:   "reject_malformed",
	RejectStalled:     "reject_stalled",
	RejectMember:      "reject_member",
	RejectOverload:    "reject_overload",
	EvictedConns:      "evicted_connections",
	NameConflicts:     "name_conflicts",
	JoinsFailed:       "joins_failed",
}

// Counters counts events, and logs rejected traffic. It is safe for concurrent use. It refers to
// nothing else in the transport, because memberlist's goroutines may keep it after Close.
type Counters struct {
	n   [numCounters]atomic.Uint64
	Log *logqueue.Queue
}

// New returns counters that log to the given queue.
func New(log *logqueue.Queue) *Counters { return &Counters{Log: log} }

// Add adds n to a counter.
func (c *Counters) Add(i Counter, n int) { c.n[i].Add(uint64(n)) }

// Inc increments a counter.
func (c *Counters) Inc(i Counter) { c.n[i].Add(1) }

// Reject increments a counter and logs a warning, at most once a second for each counter. It never
// blocks and may be called under any lock.
func (c *Counters) Reject(i Counter, msg string, args ...any) {
	c.RejectAt(slog.LevelWarn, i, msg, args...)
}

// RejectAt is like Reject, but logs at the given level.
func (c *Counters) RejectAt(level slog.Level, i Counter, msg string, args ...any) {
	c.Inc(i)
	c.Log.Limited(counterNames[i], level, msg, append(args, "counter", counterNames[i])...)
}

// Values returns the current value of every counter, by name.
func (c *Counters) Values() map[string]uint64 {
	m := make(map[string]uint64, numCounters)
	for i, name := range counterNames {
		m[name] = c.n[i].Load()
	}
	return m
}

const (
	minBackoff = 10 * time.Second
	maxBackoff = 10 * time.Minute
)

// A Reminder decides when to log a persistent condition: immediately, and then with exponential
// backoff. The zero value is ready to use.
type Reminder struct {
	next    time.Time
	backoff time.Duration
}

// IsDue reports whether to log now.
func (r *Reminder) IsDue(now time.Time) bool {
	if now.Before(r.next) {
		return false
	}
	r.backoff = min(max(2*r.backoff, minBackoff), maxBackoff)
	r.next = now.Add(r.backoff)
	return true
}

// Reset restarts the backoff. The next message is not due immediately, because the condition may be
// brief, as when peers restart.
func (r *Reminder) Reset(now time.Time) { *r = Reminder{next: now.Add(minBackoff)} }
