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
	v := &views{tagged: tagged, generations: make([]uint16, nodes), failures: map[uint16]int{}}
	for range nodes {
		v.entries = append(v.entries, make([]entry, nodes))
	}
	return v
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
	if dropped && aboutRunning {
		v.failures[e.Member]++
	}

	v.entries[observer][e.Member] = entry{changed: e.UnixNano, live: e.Live, generation: e.Generation, newest: max(old.newest, e.Generation)}
	return nil
}

// completeSince reports whether every node lists every node as live and with its current tag, and
// since when.
func (v *views) completeSince() (time.Time, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var latest int64
	for _, entries := range v.entries {
		for member, e := range entries {
			lacksTag := v.tagged && e.generation != v.generations[member]
			if !e.live || lacksTag {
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
