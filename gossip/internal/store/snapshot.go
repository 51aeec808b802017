package store

import "fmt"

// snapshotSyncBytes is the number of bytes between syncs of a snapshot. It keeps each sync short.
const snapshotSyncBytes = 1 << 20

// A Snapshot is a snapshot file in progress. It takes effect when it is passed to [Store.Publish].
type Snapshot struct {
	files Files
	header
	w         File
	parts     partEncoder
	end       int64 // offset of the next frame
	synced    int64 // offset up to which the file is durable
	err       error // the first error from Add
	logged    int64 // Store.logged when the snapshot started
	written   int64 // Store.written when the snapshot started
	published bool
}

// Snapshot starts a snapshot and a new log. The caller then reads its state and passes it to
// [Snapshot.Add]; state read before this call must not be used. An earlier unpublished snapshot is
// superseded, and publishing it fails with [ErrOvertaken].
func (s *Store) Snapshot() (*Snapshot, error) {
	s.snapshot = nil
	expected := s.snapshotSize
	if s.written > s.cfg.snapshotAfter(s.free)/2 {
		expected += s.written // a busy store keeps its large logs
	}
	if s.fault != nil {
		s.dropLog() // logs written since the fault are invalid
		if err := removeFiles(s.files, func(f file) bool { return f.number > s.lastValid }); err != nil {
			return nil, err
		}
		// Records were lost, so the new log must not appear to continue the old snapshot. The old chain
		// stays on disk, and Open uses it if the process crashes before Publish.
		s.chain = s.cfg.Rand()
	} else if err := s.endLog(); err != nil {
		return nil, err
	}
	// Start the log before the caller reads its state. Every change that the snapshot misses is then
	// in this log or a later one, so the earlier logs can be removed after Publish.
	if err := s.startLog(expected, 0); err != nil {
		return nil, err
	}
	h := header{kind: snapshotKind, number: s.number, chain: s.chain, release: s.cfg.Release}
	w, err := createTemp(s.files, h, 0)
	if err != nil {
		return nil, err
	}
	s.snapshot = &Snapshot{files: s.files, header: h, w: w, end: headerLen, logged: s.logged, written: s.written}
	return s.snapshot, nil
}

// Add writes one part of the snapshot. [Open] later passes these records to load in a single call.
// Add does not retain the slice. It may run concurrently with the methods of [Store], except
// [Store.Publish]. After an error, later calls and Publish return the same error.
func (p *Snapshot) Add(records []byte) error {
	if len(records) > 0 && p.err == nil {
		p.err = p.write(records)
	}
	return p.err
}

func (p *Snapshot) write(records []byte) error {
	frame, err := p.parts.next(p.tag(), records)
	if err != nil {
		return err
	}
	if _, err := p.w.WriteAt(frame, p.end); err != nil {
		return fmt.Errorf("store: write %v: %w", p.file, err)
	}
	p.end += int64(len(frame))
	if p.end-p.synced < snapshotSyncBytes {
		return nil
	}
	if err := p.w.Sync(); err != nil {
		return fmt.Errorf("store: sync %v: %w", p.file, err)
	}
	p.synced = p.end
	return nil
}

// finish writes the empty last frame, and rewrites the header with the final value of p.prev.
func (p *Snapshot) finish() error {
	if err := p.write(nil); err != nil {
		return err
	}
	if _, err := p.w.WriteAt(p.encode(), 0); err != nil {
		return fmt.Errorf("store: write %v: %w", p.file, err)
	}
	return nil
}

// Publish completes p and makes it the store's current snapshot. Every change that the parts of p
// may reflect must already have been passed to [Store.Commit].
//
// If Publish returns nil, all committed records are durable. Otherwise the snapshot is discarded.
// The error may come from an earlier call to [Snapshot.Add].
func (s *Store) Publish(p *Snapshot) error {
	err := s.publish(p)
	if err != nil {
		s.Discard(p)
	}
	return err
}

// Discard abandons p, which must not have been published, and removes its file.
func (s *Store) Discard(p *Snapshot) {
	discard(p.files, p.file, p.w)
	if s.snapshot == p {
		s.snapshot = nil
	}
}

func (s *Store) publish(p *Snapshot) error {
	if p.err != nil {
		return p.err
	}
	if s.snapshot != p {
		return ErrOvertaken
	}
	// The log must be durable before the snapshot gets its final name. Open reports damage if the
	// log ends before p.prev.
	if err := s.write(nil); err != nil {
		return err
	}
	if err := s.sync(); err != nil {
		return err
	}
	// The parts may reflect changes that were logged while they were read. They are consistent only
	// together with the log up to this point.
	p.prev = position{number: s.log.number, end: s.log.end}
	if err := p.finish(); err != nil {
		return err
	}
	if err := publish(s.files, p.file, p.w); err != nil {
		return err
	}
	p.published, s.snapshot = true, nil
	s.fault, s.snapshotSize = nil, p.end
	s.logged -= p.logged
	s.written -= p.written
	return nil
}

// Clean removes the files that p replaced. It does nothing unless p was published. It may run
// concurrently with the methods of [Store].
func (p *Snapshot) Clean() error {
	if !p.published {
		return nil
	}
	return removeFiles(p.files, func(f file) bool { return f.number < p.number })
}
