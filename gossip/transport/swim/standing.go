package swim

import (
	"bytes"
	"sync"
	"time"
)

// standing is what a process reports about itself to another process with the same name.
type standing struct {
	incarnation []byte
	settled     bool // it has started, and has had a peer or serves alone, so clients may depend on it
	returned    bool // it was suspended or cut off around or after the time the other one started
	successor   bool // it took the name because the other one did not answer during Start
	defers      bool // it yields to a successor; earlier releases do not
}

// yieldsTo reports whether a process gives up its name to another one. The earlier process keeps
// the name unless the later one has replaced it. Both ends reach the same result.
func (s standing) yieldsTo(other standing) bool {
	if bytes.Compare(s.incarnation, other.incarnation) > 0 {
		return !s.replaces(other)
	}
	return other.replaces(s)
}

// replaces reports whether this process has taken the place of an earlier one.
func (s standing) replaces(earlier standing) bool {
	return s.settled && (earlier.returned || s.successor && earlier.defers)
}

const (
	// maxStall is how long a process must be suspended to count as away. Peers give up on it
	// sooner, but a busy machine can stall a process for that long.
	maxStall = 3 * time.Second
	// clockMargin is how long before the start of a later process an absence still counts. The two
	// times come from different clocks.
	clockMargin = time.Minute
)

// standingTracker tracks the facts behind this process's standing. It brings them up to date on
// every call, because a name conflict can come up right after Start returns or the process resumes.
type standingTracker struct {
	counts func() (live, failed int) // of peers

	mu          sync.Mutex
	seen        time.Time // when the process was last known to run
	away        time.Time // when it was last suspended or cut off; zero means never
	suspended   bool      // it was suspended since the last call of tick
	minority    int       // size of its side of a partition while that side is not a majority, or else 0
	serving     bool      // it has had a live peer, or is ready without one
	started     bool      // Start has accepted the name
	yielded     bool      // it has given up the name
	predecessor []byte    // incarnation that had the name and did not answer during Start, if any
}

// update records that the process is running at the given time. The caller holds a.mu.
func (a *standingTracker) update(now time.Time) {
	now = now.Round(0) // use the wall clock, because the monotonic one stops while a machine sleeps
	if !a.seen.IsZero() && now.Sub(a.seen) > maxStall {
		a.away, a.suspended = now, true
	}
	a.seen = now

	live, failed := a.counts()
	a.serving = a.serving || live > 0
	if a.minority > 0 || failed > 0 && failed >= live {
		a.away = now
	}
	// A partition can outlast the memory of the failed peers. It ends only when a peer joins.
	if side := live + 1; failed >= side {
		a.minority = side
	} else if side > a.minority {
		a.minority = 0
	}
}

// tick must be called at least once a second. It reports whether the process was suspended since
// the previous call.
func (a *standingTracker) tick(now time.Time) (suspended bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.update(now)
	suspended, a.suspended = a.suspended, false
	return suspended
}

// start records that Start is about to return successfully. Until then the process is not settled,
// so a duplicate is refused even if the earlier process was away a moment ago.
func (a *standingTracker) start(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.update(now)
	a.started = true
}

// isStarting reports whether Start has not yet accepted the name.
func (a *standingTracker) isStarting() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.started
}

// markReady records that the process serves clients, even if it has no peers.
func (a *standingTracker) markReady() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.serving = true
}

// recordSilent records that another process with this name did not answer. This process becomes the
// other's successor only if that happens during Start. Otherwise it did not start in the other's
// place.
func (a *standingTracker) recordSilent(incarnation []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.started {
		a.predecessor = incarnation
	}
}

// standing returns the standing of this process toward another one, given both incarnations.
func (a *standingTracker) standing(now time.Time, own, other []byte) standing {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.standingLocked(now, own, other)
}

func (a *standingTracker) standingLocked(now time.Time, own, other []byte) standing {
	a.update(now)
	since := startOf(other)
	if since.After(a.seen) { // the other clock is ahead
		since = a.seen
	}
	return standing{
		incarnation: own,
		settled:     a.started && a.serving && !a.yielded,
		returned:    !a.away.IsZero() && since.Sub(a.away) < clockMargin,
		successor:   bytes.Equal(a.predecessor, other),
		defers:      true,
	}
}

// yieldTo decides whether this process gives up its name to the other one. A process that has
// yielded never becomes settled, which could make the other one yield as well.
func (a *standingTracker) yieldTo(now time.Time, incarnation []byte, other standing) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.yielded = a.yielded || a.standingLocked(now, incarnation, other.incarnation).yieldsTo(other)
	return a.yielded
}

// The flags that encode a standing in a reply.
const (
	flagSettled   = 1 << 0
	flagReturned  = 1 << 1
	flagSuccessor = 1 << 2
	flagDefers    = 1 << 3
)

func (s standing) encode() []byte {
	flags := byte(0)
	if s.settled {
		flags |= flagSettled
	}
	if s.returned {
		flags |= flagReturned
	}
	if s.successor {
		flags |= flagSuccessor
	}
	if s.defers {
		flags |= flagDefers
	}
	return append(bytes.Clone(s.incarnation), flags)
}

// decodeStanding parses a reply. Replies from a release without standings have no flags.
func decodeStanding(b []byte) (s standing, ok bool) {
	if len(b) != incarnationBytes && len(b) != incarnationBytes+1 {
		return standing{}, false
	}
	s.incarnation = bytes.Clone(b[:incarnationBytes])
	if len(b) > incarnationBytes {
		flags := b[incarnationBytes]
		s.settled, s.returned = flags&flagSettled != 0, flags&flagReturned != 0
		s.successor, s.defers = flags&flagSuccessor != 0, flags&flagDefers != 0
	}
	return s, true
}
