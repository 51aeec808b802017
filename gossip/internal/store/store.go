package store

import (
	"cmp"
	"errors"
	"fmt"
	"math"
)

// Sentinel errors. They are usually wrapped, so test for them with [errors.Is].
var (
	// ErrDamaged means that data that was durably stored is now corrupt or missing.
	ErrDamaged = errors.New("store: the data is damaged")
	// ErrNewer means that a later release wrote data that this release can neither read nor skip.
	ErrNewer = errors.New("store: the data is from a newer release")
	// ErrOvertaken means that a snapshot cannot be published, because the log that continues it
	// failed or another snapshot was started.
	ErrOvertaken = errors.New("store: the snapshot was superseded")
)

// Config configures a [Store]. A zero field selects its default.
type Config struct {
	// Rand returns unpredictable random numbers. It is required.
	Rand func() uint64
	// Release is the library version to record in each file, so that a release that cannot read the
	// file can name its writer. It is truncated to 68 bytes.
	Release string
	// LogSize is the size of a log file in bytes. A file is larger if a single write needs more.
	// By default, a new log is as large as the store's contents, from 64 KiB up to 16 MiB, but takes
	// at most a quarter of the free space of a [Volume].
	LogSize int
	// MaxWaiting limits the bytes of records buffered while writes fail. Beyond it, the buffer is
	// dropped and the store needs a snapshot. The default is 8 MiB.
	MaxWaiting int
	// SnapshotAfter is the total size of the logs, in bytes, above which a snapshot is due. If the
	// last snapshot is larger, its size applies instead. The default is 64 MiB, or the free space of
	// a [Volume] if that is less.
	SnapshotAfter int
	// Loaded, if set, is called by [Open] after the last call to load, and before Open changes any
	// file. If it returns an error, Open returns that error. It is for callers that finish loading
	// in the background.
	Loaded func() error
}

// A Store writes the snapshot and logs of one node. It is not safe for concurrent use.
type Store struct {
	files  Files
	cfg    Config
	number uint64 // the highest number of any file

	chain    uint64     // ID of the current chain of logs
	log      *logWriter // the open log, or nil if the next write must start one
	prev     position   // the position that the next log continues from
	uncopied int64      // bytes of frames after prev that the next log must copy before pending; see tail
	pending  []byte     // space for a frame header, followed by the records not yet written
	marked   marker     // the latest durable marker

	// fault, if not nil, is the error that made the files stop matching the caller's state. Commits
	// then fail until a snapshot replaces the files. That snapshot starts a new chain.
	fault     error
	lastValid uint64    // during a fault, the number of the last valid log
	snapshot  *Snapshot // the snapshot in progress, or nil

	logged       int64 // size of the logs since the latest snapshot, including the unused ends of closed logs
	written      int64 // the part of logged that holds frames
	snapshotSize int64 // size of the latest snapshot
	free         int64 // free disk space before the latest log was created
}

// Commit appends records to the log, and makes them durable if sync is true. The commit is atomic:
// after a crash, either all of its records are present or none are. A nil error also covers all
// earlier commits. Commit does not retain the slice.
//
// After an error, do not pass the same records again. Either the store has buffered them and the
// next Commit retries, even one without records, or [Store.Due] asks for a snapshot.
func (s *Store) Commit(records []byte, sync bool) error {
	return s.CommitAll([][]byte{records}, sync)
}

// CommitAll is like calling [Store.Commit] for each element of commits, but starts at most one log, and
// syncs the records together. It sets the elements to nil as it proceeds, so that their memory can be freed.
func (s *Store) CommitAll(commits [][]byte, sync bool) error {
	defer clear(commits)
	if s.fault != nil && s.snapshot == nil {
		return s.fault // the next snapshot will contain these records
	}
	if err := s.writeAll(commits); err != nil {
		return err
	}
	if sync {
		if err := s.sync(); err != nil {
			return err
		}
	}
	if s.fault != nil {
		return s.fault
	}
	return s.markLog()
}

// Lose tells the store that some changes were never passed to Commit, for the reason err. Commit
// then fails until a new snapshot is published.
func (s *Store) Lose(err error) { _ = s.lose(err) }

// Due reports whether the caller should start a snapshot, because the logs have grown large or an
// error has made the files unusable. It returns false while a snapshot is in progress.
func (s *Store) Due() bool {
	return s.snapshot == nil && (s.fault != nil || s.logged > max(s.cfg.snapshotAfter(s.free), s.snapshotSize))
}

// Oversized reports whether a snapshot would release most of the store's space, although it may not
// be due. It returns true if the logs take more than 128 KiB and twice the size of the last snapshot.
// A caller keeps a small store small by checking this occasionally.
//
// Oversized returns false if Config sets a size, while a snapshot is in progress, and if the disk may
// have no room for one.
func (s *Store) Oversized() bool {
	if !s.mayShrink() {
		return false
	}
	logs := s.logSpace()
	// A snapshot gives up the log's reserved space, which is all that a full disk has left for commits.
	return logs > 2*max(minLogSize, s.snapshotSize) && freeSpace(s.files) > 2*(s.snapshotSize+logs)
}

// Shrunk reports whether a snapshot of the given size in bytes would release most of the store's space. It
// returns true if the files take more than 192 KiB and three times that size. Unlike [Store.Oversized], it
// detects a snapshot whose data has been deleted. It has the same exceptions.
func (s *Store) Shrunk(size int64) bool {
	if !s.mayShrink() {
		return false
	}
	logs := s.logSpace()
	needed := size + min(logs, maxLogSize)
	return s.snapshotSize+logs > 3*max(minLogSize, size) && freeSpace(s.files) > 2*needed
}

// mayShrink reports whether a snapshot may start only to save space.
func (s *Store) mayShrink() bool {
	return s.snapshot == nil && s.cfg.LogSize == 0 && s.cfg.SnapshotAfter == 0
}

// logSpace returns the size of the logs, including the space that the open one has reserved.
func (s *Store) logSpace() int64 {
	if s.log == nil {
		return s.written
	}
	return s.written + max(0, s.log.size-s.log.end)
}

// ReleaseBuffer frees the memory that the store keeps for the next commit.
func (s *Store) ReleaseBuffer() {
	if len(s.pending) == frameHeaderLen {
		s.pending = make([]byte, frameHeaderLen)
	}
}

// Close makes all committed records durable, discards any unpublished snapshot, and closes the
// files. Neither the store nor that snapshot may be used afterward.
func (s *Store) Close() error {
	err := s.Commit(nil, true)
	if s.snapshot != nil {
		s.Discard(s.snapshot)
	}
	if err == nil && s.log != nil && s.log.end > headerLen {
		// The exact end lets Open tell a truncated log from a crash. The records are safe without it.
		_ = s.mark(position{number: s.log.number, end: s.log.end})
	}
	if s.log != nil {
		s.log.w.Close()
	}
	return err
}

// writeAll appends the pending records and the commits to the log, with one frame for each commit.
func (s *Store) writeAll(commits [][]byte) error {
	if len(commits) == 0 {
		return s.write(nil)
	}
	for i := range commits {
		s.pending = append(s.pending, commits[i]...)
		commits[i] = nil
		if err := s.write(commits[i+1:]); err != nil {
			return err
		}
	}
	return nil
}

// totalSize returns the number of bytes in commits.
func totalSize(commits [][]byte) (size int64) {
	for _, records := range commits {
		size += int64(len(records))
	}
	return size
}

// write appends the pending records to the log as one frame. It starts a new log unless there is also room
// for the commits that follow, because each new log costs several syncs. After an error, those commits are
// pending too, or the store has a fault.
func (s *Store) write(following [][]byte) error {
	size := int64(len(s.pending))
	if size == frameHeaderLen {
		return nil
	}
	if size-frameHeaderLen > maxRecords {
		return s.lose(fmt.Errorf("store: %d bytes of records do not fit into a frame", size-frameHeaderLen))
	}
	reserve := totalSize(following) + int64(len(following))*frameHeaderLen
	if s.log != nil && s.log.end > headerLen && s.log.end+size+reserve > s.log.size {
		if err := s.endLog(); err != nil {
			return err
		}
	}
	if s.log == nil {
		if err := s.startLog(s.snapshotSize+s.written, reserve); err != nil {
			return s.writeFailed(err, following)
		}
		return nil
	}
	if err := s.log.write(s.pending); err != nil {
		return s.writeFailed(err, following)
	}
	s.logged += size
	s.written += size
	s.resetPending()
	return nil
}

// writeFailed keeps the pending records and the commits that follow for a retry, unless they exceed
// MaxWaiting. It returns err.
func (s *Store) writeFailed(err error, following [][]byte) error {
	waiting := int64(len(s.pending)-frameHeaderLen) + totalSize(following)
	// A tail counts too, because a full disk may have room for a snapshot, but not for a copy of the tail.
	if s.uncopied+waiting > int64(cmp.Or(s.cfg.MaxWaiting, defaultMaxWaiting)) {
		return s.lose(err)
	}
	for _, records := range following {
		s.pending = append(s.pending, records...)
	}
	return err
}

// resetPending empties s.pending, except for the space for a frame header.
func (s *Store) resetPending() {
	if cap(s.pending) > 1<<20 {
		s.pending = nil // don't keep the memory of one large write
	}
	s.pending = append(s.pending[:0], make([]byte, frameHeaderLen)...)
}

func (s *Store) sync() error {
	if s.log == nil {
		return nil
	}
	if err := s.log.sync(); err != nil {
		return s.lose(err)
	}
	return nil
}

// lose records a fault and abandons the log, because the files no longer match the caller's state.
// It returns err.
func (s *Store) lose(err error) error {
	if s.fault == nil {
		s.lastValid = s.prev.number
		if s.log != nil {
			s.lastValid = s.log.number
		}
	}
	s.fault, s.snapshot = err, nil
	s.dropLog()
	return err
}

// dropLog closes the log without syncing it, and discards the pending records.
func (s *Store) dropLog() {
	if s.log != nil {
		s.log.w.Close()
	}
	s.log, s.prev = nil, position{}
	s.uncopied = 0
	s.resetPending()
}

// startLog starts the log that continues from s.prev, and writes the pending records to it. The log
// reserves space for about expected bytes, and for at least reserve bytes after those records.
//
// The records must be durable before the log gets its final name. After Open, they may include
// records that are already durable in the previous log, beyond s.prev, and the new log makes
// readers ignore those copies.
func (s *Store) startLog(expected, reserve int64) error {
	s.number++
	end := headerLen + s.uncopied
	if len(s.pending) > frameHeaderLen {
		end += int64(len(s.pending))
	}
	h := header{kind: logKind, number: s.number, chain: s.chain, prev: s.prev, durable: end, release: s.cfg.Release}
	free := freeSpace(s.files)
	size := max(s.cfg.logSize(expected, free), end+reserve)
	w, err := createTemp(s.files, h, size)
	if err != nil {
		return err
	}
	l := &logWriter{header: h, w: w, size: size, end: headerLen}
	if err := s.copyTail(l); err != nil {
		discard(s.files, h.file, w)
		return err
	}
	if len(s.pending) > frameHeaderLen {
		if err := l.write(s.pending); err != nil {
			discard(s.files, h.file, w)
			return err
		}
	}
	if l.w, err = publishOpen(s.files, h.file, w); err != nil {
		// The file may have either name. If it stayed, each retry would reserve another log.
		_ = s.files.Remove(h.file.String())
		_ = s.files.Remove(h.file.String() + tempSuffix)
		return err
	}
	l.synced, s.free = l.end, free
	s.log = l
	s.uncopied = 0
	s.logged += l.end - headerLen
	s.written += l.end - headerLen
	s.resetPending()
	return nil
}

// endLog syncs and closes the log. The next write starts a new one.
func (s *Store) endLog() error {
	if err := s.sync(); err != nil || s.log == nil {
		return err
	}
	s.log.w.Close()
	s.logged += max(0, s.log.size-s.log.end)
	s.prev, s.log = position{number: s.log.number, end: s.log.end}, nil
	trim(s.files, s.prev)
	return nil
}

// logWriter appends frames to a log file.
type logWriter struct {
	header
	w      File
	size   int64 // preallocated size
	end    int64 // offset of the next frame
	synced int64 // offset up to which the file is durable
}

// write fills in the header of frame and appends it to the log. After an error, the next frame
// overwrites this one, so it must be at least as long.
func (l *logWriter) write(frame []byte) error {
	putFrameHeader(frame, l.tag(), uint64(l.synced))
	return l.writeFrames(frame)
}

// writeFrames appends encoded frames to the log.
func (l *logWriter) writeFrames(frames []byte) error {
	if _, err := l.w.WriteAt(frames, l.end); err != nil {
		return fmt.Errorf("store: write %v: %w", l.file, err)
	}
	l.end += int64(len(frames))
	return nil
}

// sync makes all frames durable. After an error, any frame since the last sync may be lost.
func (l *logWriter) sync() error {
	if l.synced == l.end {
		return nil
	}
	if err := l.w.Sync(); err != nil {
		return fmt.Errorf("store: sync %v: %w", l.file, err)
	}
	l.synced = l.end
	return nil
}

const (
	maxLogSize           = 16 << 20
	minLogSize           = 64 << 10
	defaultSnapshotAfter = 64 << 20
	defaultMaxWaiting    = 8 << 20
)

// freeSpace returns the number of bytes by which the files can grow, or math.MaxInt64 if that is
// unknown.
func freeSpace(files Files) int64 {
	if v, ok := files.(Volume); ok {
		return v.Free()
	}
	return math.MaxInt64
}

// logSize returns the number of bytes that a new log reserves. By default it leaves most of a
// nearly full disk for the snapshot that will replace the logs.
func (c Config) logSize(expected, free int64) int64 {
	return cmp.Or(int64(c.LogSize), max(minLogSize, min(expected, maxLogSize, free/4)))
}

// snapshotAfter returns the size of the logs above which a snapshot is due. By default, that is
// before the logs have taken the space that the snapshot needs.
func (c Config) snapshotAfter(free int64) int64 {
	return cmp.Or(int64(c.SnapshotAfter), min(defaultSnapshotAfter, free))
}

// trim releases the space that a closed log has reserved beyond its end. If that fails, the space
// is released when a snapshot replaces the log.
func trim(files Files, p position) {
	if v, ok := files.(Volume); ok {
		_ = v.Truncate(file{kind: logKind, number: p.number}.String(), p.end)
	}
}
