package swim

import (
	"log/slog"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
)

// A Counter identifies one of the counters.
type counter int

const (
	datagramsIn counter = iota
	datagramBytesIn
	datagramsOut
	datagramBytesOut
	streamsIn
	streamBytesIn
	udpBytesIn
	udpBytesOut
	tcpBytesIn
	tcpBytesOut
	dropReceiveFull
	dropSendFull
	dropSendFailed
	dropNoPeer
	rejectLabel
	rejectKey
	rejectCertificate
	rejectMalformed
	rejectStalled
	rejectMember
	rejectOverload
	evictedConns
	nameConflicts
	joinsFailed
	numCounters
)

var counterNames = [numCounters]string{
	datagramsIn:       "datagrams_in",
	datagramBytesIn:   "datagram_bytes_in",
	datagramsOut:      "datagrams_out",
	datagramBytesOut:  "datagram_bytes_out",
	streamsIn:         "streams_in",
	streamBytesIn:     "stream_bytes_in",
	udpBytesIn:        "udp_bytes_in",
	udpBytesOut:       "udp_bytes_out",
	tcpBytesIn:        "tcp_bytes_in",
	tcpBytesOut:       "tcp_bytes_out",
	dropReceiveFull:   "drop_receive_queue_full",
	dropSendFull:      "drop_send_queue_full",
	dropSendFailed:    "drop_send_failed",
	dropNoPeer:        "drop_no_peer",
	rejectLabel:       "reject_label",
	rejectKey:         "reject_key",
	rejectCertificate: "reject_certificate",
	rejectMalformed:   "reject_malformed",
	rejectStalled:     "reject_stalled",
	rejectMember:      "reject_member",
	rejectOverload:    "reject_overload",
	evictedConns:      "evicted_connections",
	nameConflicts:     "name_conflicts",
	joinsFailed:       "joins_failed",
}

// Counters counts events, and logs rejected traffic. It is safe for concurrent use. It refers to
// nothing else in the transport, because memberlist's goroutines may keep it after Close.
type counters struct {
	n   [numCounters]atomic.Uint64
	log *logqueue.Queue
}

func newCounters(log *logqueue.Queue) *counters { return &counters{log: log} }

func (c *counters) add(i counter, n int) { c.n[i].Add(uint64(n)) }
func (c *counters) inc(i counter)        { c.n[i].Add(1) }

// Reject increments a counter and logs a warning, at most once a second for each counter. It never
// blocks and may be called under any lock.
func (c *counters) refuse(i counter, msg string, args ...any) {
	c.refuseAt(slog.LevelWarn, i, msg, args...)
}

// RejectAt is like Reject, but logs at the given level.
func (c *counters) refuseAt(level slog.Level, i counter, msg string, args ...any) {
	c.inc(i)
	c.log.Limited(counterNames[i], level, msg, append(args, "counter", counterNames[i])...)
}

// Counters returns the current value of every counter, by name. Counters never decrease. See
// gossip/docs/networking.md for their meanings.
func (t *Transport) Counters() map[string]uint64 {
	m := make(map[string]uint64, numCounters)
	for i, name := range counterNames {
		m[name] = t.count.n[i].Load()
	}
	for name, v := range t.links.Counters() {
		m[name] += v
	}
	return m
}
