//go:build long || race

package blob

import (
	"context"
	"sync/atomic"
	"syscall"
	"time"
)

// Vouch asks another store to confirm its copy, as a store does before it deletes a surplus copy.
func (s *Store) Vouch(ctx context.Context, node, name string, ref Ref) error {
	return s.peers.confirm(ctx, member{name: node}, namedPin{Pin{Ref: ref}, name}.request(opVouch))
}

// wrapFiles wraps the files that the store opens from now on. The store must be idle.
func (s *Store) wrapFiles(wrap func(diskFile) diskFile) {
	s.dir.mu.Lock()
	defer s.dir.mu.Unlock()
	open := s.dir.openFile
	s.dir.openFile = func(name string) (diskFile, error) {
		f, err := open(name)
		return wrap(f), err
	}
}

// DelayReads makes each read of a blob's first chunk take d.
func (s *Store) DelayReads(d time.Duration) {
	s.wrapFiles(func(f diskFile) diskFile { return slowFile{f, d} })
}

type slowFile struct {
	diskFile
	delay time.Duration
}

func (f slowFile) ReadAt(b []byte, offset int64) (int, error) {
	if offset == 0 { // the hash list is read under a mutex, where virtual time cannot pass
		time.Sleep(f.delay)
	}
	return f.diskFile.ReadAt(b, offset)
}

// LimitDisk makes writes fail as on a full disk, once they have used up free.
func (s *Store) LimitDisk(free *atomic.Int64) {
	s.wrapFiles(func(f diskFile) diskFile { return limitedFile{f, free} })
}

type limitedFile struct {
	diskFile
	free *atomic.Int64
}

func (f limitedFile) WriteAt(b []byte, offset int64) (int, error) {
	if int64(len(b)) > f.free.Load() {
		return 0, syscall.ENOSPC
	}
	f.free.Add(-int64(len(b)))
	return f.diskFile.WriteAt(b, offset)
}

// FailSyncs makes syncs fail while failing is set.
func (s *Store) FailSyncs(failing *atomic.Bool) {
	s.wrapFiles(func(f diskFile) diskFile { return failingFile{f, failing} })
}

type failingFile struct {
	diskFile
	failing *atomic.Bool
}

func (f failingFile) Sync() error {
	if f.failing.Load() {
		return syscall.EIO
	}
	return f.diskFile.Sync()
}

// MakeRoom deletes one copy that is not needed, or returns ErrFull. Unlike a Put, it moves no copy.
func (s *Store) MakeRoom(ctx context.Context) error {
	if !s.collector.evict(ctx) {
		return ErrFull
	}
	return nil
}

// MakeReadOnly makes the store fail to open any copy for writing.
func (s *Store) MakeReadOnly() {
	s.dir.mu.Lock()
	defer s.dir.mu.Unlock()
	s.dir.openFile = func(string) (diskFile, error) { return nil, syscall.EROFS }
}

// Intercept calls beforeOpen before a copy is opened for writing, and beforeWrite before each write to one.
// An error fails that operation.
func (s *Store) Intercept(beforeOpen, beforeWrite func() error) {
	s.dir.mu.Lock()
	defer s.dir.mu.Unlock()
	open := s.dir.openFile
	s.dir.openFile = func(name string) (diskFile, error) {
		if err := beforeOpen(); err != nil {
			return nil, err
		}
		f, err := open(name)
		return interceptedFile{f, beforeWrite}, err
	}
}

type interceptedFile struct {
	diskFile
	beforeWrite func() error
}

func (f interceptedFile) WriteAt(b []byte, offset int64) (int, error) {
	if err := f.beforeWrite(); err != nil {
		return 0, err
	}
	return f.diskFile.WriteAt(b, offset)
}

// StallReadsUntil makes each read of a blob's first chunk wait until t.
func (s *Store) StallReadsUntil(t time.Time) {
	s.wrapFiles(func(f diskFile) diskFile { return stalledFile{f, t} })
}

type stalledFile struct {
	diskFile
	until time.Time
}

func (f stalledFile) ReadAt(b []byte, offset int64) (int, error) {
	return slowFile{f.diskFile, time.Until(f.until)}.ReadAt(b, offset)
}
