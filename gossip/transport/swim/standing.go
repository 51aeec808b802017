package swim

import (
	"bytes"
	"sync"
	"time"
)

// standing is what a process reports about itself when another process has the same name.
type standing struct {
	incarnation []byte
	settled     bool // it has started and joined others, so clients may depend on it
	returned    bool // it was recently suspended, or cut off from at least half of its peers
}

// yieldsTo reports whether a process gives its name up for another one. The one that started
// earlier keeps it, unless it was away, and the later one has taken its place. Both ends come to
// the same answer.
func (s standing) yieldsTo(other standing) bool {
	if bytes.Compare(s.incarnation, other.incarnation) > 0 {
		return !(other.returned && s.settled)
	}
	return s.returned && other.settled
}

const (
	// longStop is how long a process must be suspended to count as away. Peers give up on it
	// sooner, but a busy machine can stall a process for that long.
	longStop = 3 * time.Second
	// probation is how long a process counts as returned after an absence. It learns of a
	// replacement when it first exchanges member lists.
	probation = time.Minute
)

// attendance tracks the facts behind this process's standing. Every method brings them up to date
// first, because a name conflict can come up right after Start returns or the process resumes.
type attendance struct {
	counts func() (present, failed int) // of the peers

	mu        sync.Mutex
	seen      time.Time // when the process was last known to run
	away      time.Time // when it was last suspended or cut off; zero means never
	suspended bool      // it was suspended since the last call of tick
	minority  int       // size of its side of a partition while that is no majority, or else 0
	joined    bool      // it has had a live peer
	started   bool      // Start has accepted the name
	yielded   bool      // it has given up the name
}

// update records that the process is running at the given time. The caller holds a.mu.
func (a *attendance) update(now time.Time) {
	now = now.Round(0) // use the wall clock, because the monotonic one stops while a machine sleeps
	if !a.seen.IsZero() && now.Sub(a.seen) > longStop {
		a.away, a.suspended = now, true
	}
	a.seen = now

	present, failed := a.counts()
	a.joined = a.joined || present > 0
	if a.minority > 0 || failed > 0 && failed >= present {
		a.away = now
	}
	// A partition can outlast the memory of the failed peers. It ends only when a peer joins.
	if side := present + 1; failed >= side {
		a.minority = side
	} else if side > a.minority {
		a.minority = 0
	}
}

// tick must be called at least once a second. It reports whether the process was suspended since
// the previous call.
func (a *attendance) tick(now time.Time) (suspended bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.update(now)
	suspended, a.suspended = a.suspended, false
	return suspended
}

// start records that Start is about to return successfully. Until then the process is not settled,
// so a duplicate is refused even if the earlier process was away a moment ago.
func (a *attendance) start(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.update(now)
	a.started = true
}

// standing returns the standing of this process, which has the given incarnation.
func (a *attendance) standing(now time.Time, incarnation []byte) standing {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.standingLocked(now, incarnation)
}

func (a *attendance) standingLocked(now time.Time, incarnation []byte) standing {
	a.update(now)
	return standing{
		incarnation: incarnation,
		settled:     a.started && a.joined && !a.yielded,
		returned:    !a.away.IsZero() && a.seen.Sub(a.away) < probation,
	}
}

// yieldTo decides whether this process gives up its name to the other one. A process that has
// yielded never becomes settled, which could make the other one yield as well.
func (a *attendance) yieldTo(now time.Time, incarnation []byte, other standing) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.yielded = a.yielded || a.standingLocked(now, incarnation).yieldsTo(other)
	return a.yielded
}

// Standing in an answer.
const (
	isSettled  = 1 << 0
	isReturned = 1 << 1
)

func (s standing) encode() []byte {
	flags := byte(0)
	if s.settled {
		flags |= isSettled
	}
	if s.returned {
		flags |= isReturned
	}
	return append(bytes.Clone(s.incarnation), flags)
}

// decodeStanding reads an answer. Without flags it comes from a release that knows none.
func decodeStanding(b []byte) (s standing, ok bool) {
	if len(b) != incarnationBytes && len(b) != incarnationBytes+1 {
		return standing{}, false
	}
	s.incarnation = bytes.Clone(b[:incarnationBytes])
	if len(b) > incarnationBytes {
		s.settled, s.returned = b[incarnationBytes]&isSettled != 0, b[incarnationBytes]&isReturned != 0
	}
	return s, true
}
