package updates

import (
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// Check returns an error if the log is not valid for a replica whose vector entry is known.
func (l *Log) Check(id clock.Replica, known clock.Version) error {
	var last clock.Version
	n := 0
	for en := range l.After(0) {
		u := en.Update
		n++
		switch {
		case u.Replica != id:
			return fmt.Errorf("engine: %v is in the log of %v", u.Dot, id)
		case u.Version <= last:
			return fmt.Errorf("engine: %v follows version %d", u.Dot, last)
		case u.Version > known:
			return fmt.Errorf("engine: %v is retained above the vector's %d (I1)", u.Dot, known)
		}
		last = u.Version
	}
	if n != l.Len() {
		return fmt.Errorf("engine: %v retains %d updates, counted %d", id, n, l.Len())
	}
	return nil
}

// CheckSums returns an error if the sums of a chunk don't match its updates.
func (l *Log) CheckSums(id clock.Replica, h *Hasher) error {
	if l.chunks == nil {
		return nil
	}
	for _, c := range l.chunks.list {
		if c.sums != nil && !c.sums.equal(h.sumsOf(c.entries)) {
			return fmt.Errorf("engine: updates of %v from version %d on have another sum than was kept", id, c.entries[0].Update.Version)
		}
	}
	return nil
}
