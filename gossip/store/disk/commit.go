package disk

import (
	"errors"
	"runtime"
	"time"
)

const (
	retryInterval = time.Second          // time between attempts after an error
	writeInterval = 2 * time.Millisecond // time between writes, unless the policy is SyncAlways
)

var errBacklog = errors.New("disk: the disk cannot keep up; the next snapshot will store the backlog")

// commitLoop writes the appended records and starts snapshots, until the store is closed.
func (s *Store) commitLoop() {
	tick := time.NewTicker(min(s.cfg.Interval, retryInterval))
	defer tick.Stop()
	synced := time.Now()
	for {
		select {
		case <-s.closing:
			return
		case <-s.wake:
		case <-tick.C: // also retries a failed write
			s.checkFiles()
		}
		sync := s.cfg.Sync == SyncAlways || s.cfg.Sync == SyncInterval && time.Since(synced) >= s.cfg.Interval
		s.io.Lock()
		_ = s.flush(sync) // Wait and Err return the error
		if sync {
			synced = time.Now()
		}
		if !s.noDir {
			s.startSnapshot()
		}
		s.io.Unlock()
		if s.cfg.Sync == SyncAlways {
			runtime.Gosched() // let the woken writers append again, so that they share the next sync
		} else {
			s.sleep(writeInterval)
		}
	}
}

// checkFiles checks that the store's files are still in place. An open log accepts writes even
// after it or its directory was removed, but those writes would be lost. A snapshot then replaces
// all files, as soon as there is a directory for it.
func (s *Store) checkFiles() {
	usable, lost := s.dir.check()
	s.noDir = !usable
	if lost != nil {
		s.io.Lock()
		defer s.io.Unlock()
		s.files.Lose(lost)
	}
}

// flush writes the records appended so far. The caller holds s.io.
func (s *Store) flush(sync bool) error {
	s.mu.Lock()
	g := s.next
	s.next = &group{records: s.spare[:0], done: make(chan struct{})}
	s.mu.Unlock()
	if g.lost {
		s.files.Lose(errBacklog)
	}
	g.err = s.files.Commit(g.records, sync)
	s.setErr(g.err)
	if g.err == nil && len(g.records) > 0 {
		s.addStats(Stats{Bytes: uint64(len(g.records)), Commits: 1})
	}
	close(g.done)
	if s.spare = nil; cap(g.records) <= 1<<20 {
		s.spare = g.records
	}
	return g.err
}

func (s *Store) addStats(more Stats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stats.Bytes += more.Bytes
	s.stats.Commits += more.Commits
	s.stats.Snapshots += more.Snapshots
}

// setErr records the result of a write, and logs when the disk fails or recovers.
func (s *Store) setErr(err error) {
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

// sleep waits for d. It returns false early if the store is closed.
func (s *Store) sleep(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-s.closing:
		return false
	}
}
