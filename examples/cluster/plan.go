package main

import (
	"fmt"
	"time"
)

// plan is the schedule of writes: the lines of the input in order, either once or repeatedly with
// new values.
type plan struct {
	lines    []entry
	interval time.Duration // between writes
	total    int           // number of writes
	limit    time.Duration // ends the run early; 0 means no limit
}

func newPlan(lines []entry, o options) plan {
	p := plan{lines: lines, total: len(lines), interval: o.duration / time.Duration(len(lines))}
	if o.rate > 0 {
		p.interval = time.Duration(float64(time.Second) / o.rate)
	}
	if o.cycle {
		p.limit = o.duration
		p.total = max(1, int(o.duration.Seconds()*o.rate))
	}
	return p
}

// entry returns write i and the index of its key. After the first pass through the input, the value
// includes the number of the pass.
func (p plan) entry(i int) (key int, e entry) {
	key = i % len(p.lines)
	e = p.lines[key]
	if pass := i / len(p.lines); pass > 0 {
		e.value = fmt.Sprintf("%s (%d)", e.value, pass+1)
	}
	return key, e
}

// reached reports whether the given fraction of the run has passed before write i, by either count
// or time.
func (p plan) reached(part float64, i int, elapsed time.Duration) bool {
	return i >= int(part*float64(p.total)) || p.limit > 0 && elapsed.Seconds() >= part*p.limit.Seconds()
}

// expired reports whether the time limit has passed. On a slow machine, that happens before all
// writes are done.
func (p plan) expired(elapsed time.Duration) bool { return p.limit > 0 && elapsed >= p.limit }

func (p plan) String() string {
	keys := min(len(p.lines), p.total)
	last := time.Duration(p.total) * p.interval
	return fmt.Sprintf("%d keys, a write every %v for %v", keys, p.interval.Round(time.Microsecond), last.Round(time.Millisecond))
}
