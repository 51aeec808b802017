package memnet

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Calls take turns on a line, one segment at a time. Smaller segments would need more timers.
const (
	segmentsPerSecond = 100
	minSegment        = 1460 // bytes
)

// A line is one direction of a node's connection to the network. A nil line has no limit.
type line struct {
	bitsPerSecond int64
	idleAt        time.Time // when it will have carried everything sent so far
	callsEnd      time.Time // when it will have carried the latest segment of a call
}

// reserve adds bytes to the line's load, and returns how long they would take on an idle line.
func (l *line) reserve(now time.Time, size int) time.Duration {
	own := time.Duration(int64(size) * 8 * int64(time.Second) / l.bitsPerSecond)
	l.idleAt = now.Add(max(0, l.idleAt.Sub(now)) + own)
	return own
}

// carry adds a message to the line, and returns how long the message takes.
func (l *line) carry(ch transport.Channel, size int) time.Duration {
	if l == nil {
		return 0
	}
	now := time.Now()
	own := l.reserve(now, size)
	if ch == transport.Datagram {
		return own
	}
	return l.idleAt.Sub(now)
}

// segmentSize returns how many of a call's waiting bytes the line carries in one turn.
func (l *line) segmentSize(waiting int) int {
	if l == nil {
		return waiting
	}
	limit := max(l.bitsPerSecond/8/segmentsPerSecond, minSegment)
	return int(min(int64(waiting), limit))
}

// carrySegment adds a segment of a call to the line, and returns how long the segment takes. Each call is a
// connection of its own, so a segment waits for those of other calls, but not for the queued stream messages.
func (l *line) carrySegment(size int) time.Duration {
	if l == nil {
		return 0
	}
	now := time.Now()
	wait := max(0, l.callsEnd.Sub(now))
	others := max(0, l.idleAt.Sub(now.Add(wait))) // the time that messages still need after that wait
	own := l.reserve(now, size)
	total := wait + own + min(own, others)
	l.callsEnd = now.Add(total)
	return total
}
