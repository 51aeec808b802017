package main

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// maxTimes limits the number of write times that the ledger keeps per replica. Older writes count
// as having the oldest time that is kept.
const maxTimes = 1 << 16

// ledger records all writes. It is the reference against which the nodes are measured and checked.
// It is not safe for concurrent use.
type ledger struct {
	keys     []string               // in the order of their first write
	values   map[string]writeRecord // the last write of each key
	replicas map[clock.Replica]*writeTimes
}

// writeRecord describes one write.
type writeRecord struct {
	value string
	by    *member
	at    time.Time
}

// writeTimes holds the times of one replica's writes, in version order.
type writeTimes struct {
	first clock.Version // the version of times[0]
	times []time.Time
}

func newLedger() *ledger {
	return &ledger{values: make(map[string]writeRecord), replicas: make(map[clock.Replica]*writeTimes)}
}

// add records a write. Its dot must be the newest of its replica.
func (l *ledger) add(key string, w writeRecord, dot clock.Dot) {
	if _, ok := l.values[key]; !ok {
		l.keys = append(l.keys, key)
	}
	l.values[key] = w
	c := l.replicas[dot.Replica]
	if c == nil {
		c = &writeTimes{first: 1}
		l.replicas[dot.Replica] = c
	}
	for c.head() < dot.Version {
		c.times = append(c.times, w.at)
	}
	if n := len(c.times); n > maxTimes {
		c.first += clock.Version(n / 2)
		c.times = slices.Clone(c.times[n/2:])
	}
}

// head returns the newest version.
func (c *writeTimes) head() clock.Version { return c.first + clock.Version(len(c.times)) - 1 }

// lag returns the number of writes that a node with version vector v is missing, and the age of the
// oldest one.
func (l *ledger) lag(now time.Time, v clock.Vector) (missing uint64, behind time.Duration) {
	for r, c := range l.replicas {
		known := v.Version(r)
		if known >= c.head() {
			continue
		}
		missing += uint64(c.head() - known)
		oldest := max(known+1, c.first)
		behind = max(behind, now.Sub(c.times[oldest-c.first]))
	}
	return missing, behind
}

// heads returns the version vector that covers all writes.
func (l *ledger) heads() clock.Vector {
	var v clock.Vector
	for r, c := range l.replicas {
		v.Set(r, c.head())
	}
	return v
}
