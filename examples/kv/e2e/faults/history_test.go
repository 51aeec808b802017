//go:build system && linux

package faults

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// The versions of a key count from 1. These two stand for other results.
const (
	absent  = 0  // a read found no value, or a write is a delete
	garbled = -1 // a read found a value that no client writes
)

// A state maps the keys that a daemon shows to their versions.
type state map[string]int

// A process identifies a daemon. The processes of one node share its name and data directory.
type process struct {
	node  string
	start int // unique in the cluster
}

func (p process) String() string { return fmt.Sprint(p.node, "#", p.start) }

// An eventKind is the type of an event. For a write, it includes the outcome that the client saw.
type eventKind string

const (
	read      eventKind = "read"
	unknown   eventKind = "write, outcome unknown" // it may take effect at any later time, or never
	stored    eventKind = "write, stored"          // it is on the disk of the node that accepted it
	confirmed eventKind = "write, confirmed"       // it is on the disks of two nodes
	discarded eventKind = "directory discarded"    // the node is gone for good; there is no key
	converged eventKind = "all nodes show"         // the result of an earlier check
)

// An event is a request and its result. The times count from the start of the run.
type event struct {
	kind       eventKind
	begin, end time.Duration
	at         process
	key        string
	version    int
}

func (e event) isWrite() bool { return e.kind == unknown || e.kind == stored || e.kind == confirmed }

func (e event) String() string {
	at, what := e.at.String(), versionName(e.version)
	if e.kind == converged {
		at = ""
	} else if e.isWrite() && e.version == absent {
		what = "delete"
	}
	return fmt.Sprintf("%8.3fs to %8.3fs  %-7s %s: %s", e.begin.Seconds(), e.end.Seconds(), at, e.kind, what)
}

func versionName(version int) string {
	switch version {
	case absent:
		return "no value"
	case garbled:
		return "a garbled value"
	}
	return fmt.Sprint("version ", version)
}

// A history records events. It is safe for concurrent use.
type history struct {
	start  time.Time
	mu     sync.Mutex
	events []event
}

func (h *history) now() time.Duration { return time.Since(h.start) }

// record adds an event that has just ended.
func (h *history) record(e event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e.end = h.now()
	h.events = append(h.events, e)
}

// all returns the events in the order in which they ended.
func (h *history) all() []event {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.events)
}
