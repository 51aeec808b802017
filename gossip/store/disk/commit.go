package disk

import (
	"errors"
	"runtime"
	"time"
)

const (
	retry = time.Second          // between attempts after an error
	rest  = 2 * time.Millisecond // between writes that nobody waits for
)

var errBehind = errors.New("disk: the disk cannot keep up; the next snapshot will store the backlog")

// commit writes what is appended, until the store is closed.
func (s *Store) commit() {
	tick := time.NewTicker(min(s.cfg.Interval, retry))
	defer tick.Stop()
	synced := time.Now()
	for {
		select {
		case <-s.closing:
			return
		case <-s.wake:
		case <-tick.C: // after an error there may be something to try again
			s.look()
		}
		sync := s.cfg.Sync == SyncAlways || s.cfg.Sync == SyncInterval && time.Since(synced) >= s.cfg.Interval
		s.io.Lock()
		_ = s.flush(sync) // Wait and Err return the error
		if sync {
			synced = time.Now()
		}
		if !s.homeless {
			s.startSnapshot()
		}
		s.io.Unlock()
		if s.cfg.Sync == SyncAlways {
			runtime.Gosched() // who was woken writes again: the next group has them all
		} else {
			s.pause(rest)
		}
	}
}

// look checks that the store's files are still in place. An open log accepts writes even after it
// or its directory was removed, but nobody would find them. A snapshot then replaces all files, as
// soon as there is a directory for it.
func (s *Store) look() {
	usable, lost := s.folder.check()
	s.homeless = !usable
	if lost != nil {
		s.io.Lock()
		defer s.io.Unlock()
		s.files.Lose(lost)
	}
}

// flush writes what was appended so far. The caller has s.io.
func (s *Store) flush(sync bool) error {
	s.mu.Lock()
	g := s.next
	s.next = &group{records: s.spare[:0], done: make(chan struct{})}
	s.mu.Unlock()
	if g.lost {
		s.files.Lose(errBehind)
	}
	g.err = s.files.Commit(g.records, sync)
	s.note(g.err)
	if g.err == nil && len(g.records) > 0 {
		s.count(Stats{Bytes: uint64(len(g.records)), Commits: 1})
	}
	close(g.done)
	if s.spare = nil; cap(g.records) <= 1<<20 {
		s.spare = g.records
	}
	return g.err
}

func (s *Store) count(more Stats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stats.Bytes += more.Bytes
	s.stats.Commits += more.Commits
	s.stats.Snapshots += more.Snapshots
}

// note remembers, and logs, whether the disk works.
func (s *Store) note(err error) {
	s.mu.Lock()
	before := s.err
	s.err = err
	s.mu.Unlock()
	switch {
	case err != nil && before == nil:
		s.cfg.Logger.Error("cannot write to the store; changes stay in memory until the disk recovers", "error", err)
	case err == nil && before != nil:
		s.cfg.Logger.Info("store recovered; all changes are written")
	}
}

// pause waits, and returns false when the store is closed meanwhile.
func (s *Store) pause(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-s.closing:
		return false
	}
}
