package swim

import (
	"bytes"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
)

// tenure is what a process reports about itself to another process with the same name: when
// it started, and how firmly it holds the name. Their tenures decide which of the two keeps it.
type tenure struct {
	incarnation []byte
	settled     bool // it has started, and has had a peer or serves alone, so clients may depend on it
	returned    bool // it was suspended or cut off around or after the time the other one started
	successor   bool // during Start, it superseded the other one or a later one

	// These fields are not reported. They come from the two processes' announcements, if known.
	supersedes, superseded bool // it supersedes the other one, or the other one supersedes it
}

// yieldsTo reports whether a process gives up its name to another one. The earlier process keeps
// the name unless the later one has replaced it. Both ends reach the same result.
func (s tenure) yieldsTo(other tenure) bool {
	isLater := bytes.Compare(s.incarnation, other.incarnation) > 0
	otherIsSuccessor := other.supersedes && other.successor
	isSuccessor := other.superseded && s.successor
	if otherIsSuccessor || isSuccessor {
		isLater = other.superseded // whatever their clocks say
	}
	if isLater {
		return !s.replaces(other)
	}
	return other.replaces(s)
}

// replaces reports whether this process has taken the place of an earlier one.
func (s tenure) replaces(earlier tenure) bool {
	return s.settled && (earlier.returned || s.successor)
}

const (
	// maxStall is how long a process must be suspended to count as away. Peers give up on it
	// sooner, but a busy machine can stall a process for that long.
	maxStall = 3 * time.Second
	// clockMargin is how long before the start of a later process an absence still counts. The two
	// times come from different clocks.
	clockMargin = time.Minute
)

// tenureTracker tracks the facts behind this process's tenure. It brings them up to date on
// every call, because a name conflict can come up right after Start returns or the process resumes.
type tenureTracker struct {
	counts func() (live, failed int) // of peers

	mu        sync.Mutex
	seen      time.Time    // when the process was last known to run
	away      time.Time    // when it was last suspended or cut off; zero means never
	suspended bool         // it was suspended since the last call of tick
	minority  int          // size of its side of a partition while that side is not a majority, or else 0
	serving   bool         // it has had a live peer, or is ready without one
	started   bool         // Start has accepted the name
	yielded   bool         // it has given up the name
	process   meta.Process // this process at the end of Start
}

// update records that the process is running at the given time. The caller holds t.mu.
func (t *tenureTracker) update(now time.Time) {
	now = now.Round(0) // use the wall clock, because the monotonic one stops while a machine sleeps
	if !t.seen.IsZero() && now.Sub(t.seen) > maxStall {
		t.away, t.suspended = now, true
	}
	t.seen = now

	live, failed := t.counts()
	t.serving = t.serving || live > 0
	halfFailed := failed > 0 && failed >= live
	if t.minority > 0 || halfFailed {
		t.away = now
	}
	// A partition can outlast the memory of the failed peers. It ends only when a peer joins.
	if side := live + 1; failed >= side {
		t.minority = side
	} else if side > t.minority {
		t.minority = 0
	}
}

// tick must be called at least once a second. It reports whether the process was suspended since
// the previous call.
func (t *tenureTracker) tick(now time.Time) (suspended bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.update(now)
	suspended, t.suspended = t.suspended, false
	return suspended
}

// start records that Start is about to return successfully. Until then the process is not settled,
// so a duplicate is refused even if the earlier process was away a moment ago.
func (t *tenureTracker) start(now time.Time, p meta.Process) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.update(now)
	t.started, t.process = true, p
}

// isStarting reports whether Start has not yet accepted the name.
func (t *tenureTracker) isStarting() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.started
}

// markReady records that the process serves clients, even if it has no peers.
func (t *tenureTracker) markReady() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.serving = true
}

// toward returns the tenure that this process reports to another one, given both incarnations.
func (t *tenureTracker) toward(now time.Time, own, other []byte) tenure {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.towardLocked(now, own, other)
}

func (t *tenureTracker) towardLocked(now time.Time, own, other []byte) tenure {
	t.update(now)
	since := meta.StartTime(other)
	if since.After(t.seen) { // the other clock is ahead
		since = t.seen
	}
	return tenure{
		incarnation: own,
		settled:     t.started && t.serving && !t.yielded,
		returned:    !t.away.IsZero() && since.Sub(t.away) < clockMargin,
		successor:   t.process.Supersedes(meta.Process{Incarnation: meta.IDOf(other)}),
	}
}

// yieldTo decides whether this process gives up its name to the other one. A process that has
// yielded never becomes settled, which could make the other one yield as well.
func (t *tenureTracker) yieldTo(now time.Time, incarnation []byte, other tenure) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.yielded = t.yielded || t.towardLocked(now, incarnation, other.incarnation).yieldsTo(other)
	return t.yielded
}

// The flags that encode a tenure in a reply.
const (
	flagSettled   = 1 << 0
	flagReturned  = 1 << 1
	flagSuccessor = 1 << 2
	// Release 0.14 also sets 1 << 3, which no node reads.
)

func (s tenure) encode() []byte {
	var flags byte
	if s.settled {
		flags |= flagSettled
	}
	if s.returned {
		flags |= flagReturned
	}
	if s.successor {
		flags |= flagSuccessor
	}
	return append(bytes.Clone(s.incarnation), flags)
}

// decodeTenure parses a reply.
func decodeTenure(b []byte) (s tenure, ok bool) {
	if len(b) != meta.IncarnationSize+1 {
		return tenure{}, false
	}

	flags := b[meta.IncarnationSize]
	return tenure{
		incarnation: bytes.Clone(b[:meta.IncarnationSize]),
		settled:     flags&flagSettled != 0,
		returned:    flags&flagReturned != 0,
		successor:   flags&flagSuccessor != 0,
	}, true
}
