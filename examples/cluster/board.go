package main

import (
	"fmt"
	"time"
)

// maxEvents is how many events a board keeps.
const maxEvents = 8

// downSecond is the entry in a node's history for a second in which it was down.
const downSecond time.Duration = -1

// board is the state that a view displays.
type board struct {
	at     time.Duration // since the start of the run
	title  string
	faults string // the current network conditions; empty without -chaos
	rows   []row
	events []event // the newest maxEvents
}

// row describes one node. While the node is down, only name, state, and history are valid.
type row struct {
	name        string
	state       string // "up", "down", "side A", or "side B"
	up          bool
	keys        int
	missing     uint64 // writes that the node has not received
	in, out     float64
	kBIn, kBOut float64
	p50, p99    string        // age of updates on arrival
	behind      time.Duration // peak age of the oldest missing write in the last second
	clean       bool
	seen        int             // members that the node considers alive, including itself
	running     int             // nodes that are running, which seen should equal
	history     []time.Duration // behind, for each second
}

// event is something that happened to the cluster.
type event struct {
	at   time.Duration
	text string
}

func (e event) String() string { return fmt.Sprintf("%4.0fs  %s", e.at.Seconds(), e.text) }

// view displays a run. It is not safe for concurrent use.
type view interface {
	begin(b *board)
	event(b *board)          // called after an event is added
	show(b *board)           // the last output stays visible
	interval() time.Duration // between calls of show
}

// formatSeconds formats a number of seconds compactly, for a table.
func formatSeconds(s float64) string {
	d := time.Duration(s * float64(time.Second))
	switch {
	case d >= 10*time.Second:
		return d.Round(100 * time.Millisecond).String()
	case d >= time.Second:
		return d.Round(10 * time.Millisecond).String()
	case d >= 100*time.Millisecond:
		return d.Round(time.Millisecond).String()
	}
	return d.Round(100 * time.Microsecond).String()
}
