package processes

import (
	"fmt"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/scale/processes/node"
)

// views compares what each node has reported with the processes that are actually running. It is
// safe for concurrent use.
type views struct {
	tagged bool

	mu          sync.Mutex
	generations []uint16       // how often each node has started
	gone        []bool         // the node has been told to leave, or is suspended
	entries     [][]entry      // by observer, then by member
	failures    map[uint16]int // false failures, by accused member
}

// An entry is one node's view of one member.
type entry struct {
	changed    int64 // Unix nanoseconds of the last change of live or generation
	live       bool
	generation uint16 // 0 if the member shows no tag
	newest     uint16 // the highest generation that the member has shown
}

func newViews(nodes int, tagged bool) *views {
	v := &views{tagged: tagged, failures: map[uint16]int{}}
	for range nodes {
		v.add()
	}
	return v
}

// add makes room for one more node.
func (v *views) add() {
	v.mu.Lock()
	defer v.mu.Unlock()
	for observer := range v.entries {
		v.entries[observer] = append(v.entries[observer], entry{})
	}
	v.entries = append(v.entries, make([]entry, len(v.entries)+1))
	v.generations = append(v.generations, 0)
	v.gone = append(v.gone, false)
}

// remove records that a node is gone for good. Its own view no longer counts, and the others must
// drop it.
func (v *views) remove(index int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.gone[index] = true
}

// started records that a node has a new process, which knows no members yet, and returns its
// generation.
func (v *views) started(index int) uint16 {
	v.mu.Lock()
	defer v.mu.Unlock()
	clear(v.entries[index])
	v.generations[index]++
	return v.generations[index]
}

// apply records an event that the observer has reported.
func (v *views) apply(observer int, e node.Event) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if int(e.Member) >= len(v.entries) {
		return fmt.Errorf("reported the unknown member %d", e.Member)
	}
	old := v.entries[observer][e.Member]
	if old.live == e.Live && old.generation == e.Generation {
		return nil
	}

	// Until the observer has seen a restarted member's new tag, a failure may be about the killed
	// process, and therefore true.
	running := v.generations[e.Member]
	aboutRunning := running == 1 || old.newest == running
	dropped := old.live && !e.Live
	bothPresent := !v.gone[observer] && !v.gone[e.Member]
	if dropped && aboutRunning && bothPresent {
		v.failures[e.Member]++
	}

	v.entries[observer][e.Member] = entry{changed: e.UnixNano, live: e.Live, generation: e.Generation, newest: max(old.newest, e.Generation)}
	return nil
}

// completeSince reports whether every node lists every node as live and with its current tag, and
// since when. Nodes that are gone must not be listed as live.
func (v *views) completeSince() (time.Time, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var latest int64
	for observer, entries := range v.entries {
		if v.gone[observer] {
			continue
		}
		for member, e := range entries {
			present := !v.gone[member]
			lacksTag := present && v.tagged && e.generation != v.generations[member]
			if e.live != present || lacksTag {
				return time.Time{}, false
			}
			latest = max(latest, e.changed)
		}
	}
	return time.Unix(0, latest), true
}

// takeFailures returns the number of false failures since the last call, and the number of distinct
// members that they were about.
func (v *views) takeFailures() (failures, accused int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, n := range v.failures {
		failures += n
	}
	accused = len(v.failures)
	clear(v.failures)
	return failures, accused
}
