package disk

import (
	"errors"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/pieces"
)

// Records wait in memory while the disk is busy. The caller's state has their changes too, so the store can drop
// them, and write a snapshot instead. If the state is smaller than the records, that takes no longer, so it is not
// a failure: the callers that wait for the records wait for the snapshot.

const (
	// maxBacklog is the number of bytes of records that may wait for a busy disk. Beyond it, the
	// records are dropped, and the store fails until a snapshot has stored their changes.
	maxBacklog = 64 << 20
	// A snapshot replaces only a backlog of at least this size and age, so that a burst on a healthy disk causes none.
	minReplacedSize = 16 << 20
	minReplacedAge  = time.Second
)

var (
	errBacklog  = errors.New("disk: the disk cannot keep up; the next snapshot will store the backlog")
	errReplaced = errors.New("disk: the snapshot that stores the backlog is not complete")
)

// enqueue adds records to a group, or drops all of the group's records. The caller holds s.mu.
func (s *Store) enqueue(g *group, records []byte) {
	if g.dropped != nil {
		return
	}
	if g.records.Len() == 0 {
		g.began = time.Now()
	}
	switch size := g.records.Len() + len(records); {
	case s.shouldReplace(g, size):
		g.dropped = errReplaced
	case size > maxBacklog:
		g.dropped = errBacklog
	default:
		g.records.Append(records)
		return
	}
	g.records = pieces.Buffer{}
}

// shouldReplace reports whether a snapshot should replace a group of the given size. The caller holds s.mu.
func (s *Store) shouldReplace(g *group, size int) bool {
	// Dropping records invalidates a snapshot in progress. On a disk that stays slow, none would ever complete.
	if len(s.held) > 0 || s.err != nil {
		return false
	}
	outweighsState := s.lastSize != unknownSize && int64(size) > max(s.lastSize, minReplacedSize)
	return outweighsState && time.Since(g.began) >= minReplacedAge
}

// hold makes a group whose commit returned err wait for the snapshot that replaces a backlog, and reports
// whether it did. A snapshot that takes too long is a failure, like any other write.
func (s *Store) hold(g *group, err error) bool {
	if !errors.Is(err, errReplaced) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.held) == 0 {
		s.heldAt = time.Now()
	}
	if s.err != nil || time.Since(s.heldAt) >= hangTimeout {
		return false
	}
	s.held = append(s.held, g)
	return true
}

// isHolding reports whether groups are waiting for a snapshot.
func (s *Store) isHolding() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.held) > 0
}

// finishHeld gives the held groups the result of their snapshot, or of a later commit. No commit succeeds
// until a snapshot has made them durable.
func (s *Store) finishHeld(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.held {
		g.finish(err)
	}
	s.held = nil
}
