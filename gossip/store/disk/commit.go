package disk

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"
)

const (
	retry = time.Second          // between attempts after an error
	rest  = 2 * time.Millisecond // between writes that nobody waits for
)

var (
	errBehind = errors.New("disk: the disk cannot keep up; the next snapshot will store the backlog")
	errGone   = errors.New("disk: the directory was removed or replaced")
)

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
		err := s.flush(sync) // those who wait have it, too
		if sync {
			synced = time.Now()
		}
		if !s.scanning && !s.homeless && s.files.Due() {
			s.scanning = true
			s.running.Go(s.snapshots)
		}
		s.io.Unlock()
		if err != nil {
			s.look() // before anything is written to another folder
		}
		if s.cfg.Sync == SyncAlways {
			runtime.Gosched() // who was woken writes again: the next group has them all
		} else {
			s.pause(rest)
		}
	}
}

// look notices when the folder is no longer there: files that are open would take records all the same, and
// nobody would find them. Once there is a folder again, a snapshot puts everything there.
func (s *Store) look() {
	if hasName(s.lock) {
		return
	}
	err := s.move(filepath.Dir(s.lock.Name()))
	s.homeless = err != nil
	s.io.Lock()
	defer s.io.Unlock()
	s.files.Lose(cmp.Or(err, errGone))
}

// move takes a folder in the place of the one that is gone. It must have no store: that may be somebody's.
func (s *Store) move(dir string) error {
	if _, err := os.Stat(dir); err != nil {
		return fmt.Errorf("%w: %w", errGone, err)
	}
	lock, err := lockFolder(dir)
	if err != nil {
		return fmt.Errorf("%w: %w", errGone, err)
	}
	names, err := folder(dir).Names()
	if i := slices.IndexFunc(names, isOfStore); err == nil && i >= 0 {
		err = fmt.Errorf("it now contains the file %s of another store; move that store away", names[i])
	}
	if err != nil {
		removeLock(lock)
		return fmt.Errorf("%w: %w", errGone, err)
	}
	s.lock.Close()
	s.lock = lock
	return nil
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

// snapshots writes a snapshot. After an error the next one waits a while.
func (s *Store) snapshots() {
	if err := s.snapshot(); err != nil && !errors.Is(err, ErrClosed) {
		s.cfg.Logger.Warn("snapshot failed", "error", err)
		s.pause(retry)
	}
	s.io.Lock()
	s.scanning = false
	s.io.Unlock()
}

func (s *Store) snapshot() error {
	s.io.Lock()
	p, err := s.files.Snapshot()
	s.io.Unlock()
	if err != nil {
		return err
	}
	for part := range s.cfg.State {
		begin := time.Now()
		if p.Add(part) != nil {
			break // Publish returns it
		}
		pause := 3 * time.Since(begin) // others need the disk
		if s.Err() != nil {
			pause = 0 // not before this is done
		}
		if !s.pause(pause) {
			return ErrClosed // which removes it
		}
	}
	s.io.Lock()
	_ = s.flush(true) // what the scan may have seen; Publish has the error
	err = s.files.Publish(p)
	if err == nil {
		if s.Err() != nil {
			_ = p.Clean() // if the disk was full, what comes next needs the room of the old files; the call below returns the error
		}
		s.note(nil)
	}
	s.io.Unlock()
	if err != nil {
		return err
	}
	s.count(Stats{Snapshots: 1})
	return p.Clean()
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
