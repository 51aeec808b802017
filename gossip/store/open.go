package store

import (
	"errors"
	"fmt"
)

// Open opens the store in files, or creates an empty one if there is none. It calls load with all
// committed records, in order: first each part of the snapshot, and then each write to the logs.
// load may retain the slices. If load returns an error, Open stops and returns it, wrapped.
//
// The caller must have exclusive write access to the directory. If Open returns [ErrDamaged] or
// [ErrNewer], the directory is unchanged, and the caller must discard the records that load
// received.
func Open(files Files, cfg Config, load func(records []byte) error) (*Store, error) {
	if cfg.Rand == nil {
		return nil, errors.New("store: Config.Rand is required")
	}
	// What a process saw that was killed since may not be durable: files are about to depend on it.
	if err := files.Sync(); err != nil {
		return nil, fmt.Errorf("store: sync directory: %w", err)
	}
	all, err := list(files)
	if err != nil {
		return nil, err
	}
	s := &Store{files: files, cfg: cfg.withDefaults()}
	s.clear()
	newest := file{kind: snapshotKind}
	for _, f := range all {
		s.number = max(s.number, f.number)
		if f.kind == snapshotKind && !f.fresh {
			newest.number = max(newest.number, f.number)
		}
	}
	r := reader{files: files, load: load, logSize: s.cfg.LogSize}
	if newest.number == 0 {
		if err := s.begin(&r, all, func(*Snapshot) error { return nil }); err != nil {
			return nil, err
		}
		return s, nil
	}
	h, err := r.snapshot(newest)
	if err != nil {
		return nil, err
	}
	s.line, s.base = h.line, r.read
	line, err := r.line(all, h)
	if err != nil {
		return nil, err
	}
	for i, l := range line {
		if i+1 < len(line) {
			err = r.log(l.file, line[i+1].before.end)
		} else {
			s.before.number = l.number
			s.before.end, err = r.lastLog(l.file, h.before, &s.waiting)
		}
		if err != nil {
			return nil, err
		}
	}
	s.logged = r.logs
	if err := remove(files, func(f file) bool { return f.fresh || f.number < newest.number }); err != nil {
		return nil, err
	}
	return s, nil
}

// begin makes a new store, which begins with a snapshot that fill adds parts to. A crash in an earlier
// attempt may have left files. After an error those of this one are gone.
func (s *Store) begin(r *reader, all []file, fill func(*Snapshot) error) error {
	for _, f := range all {
		if f.fresh {
			continue
		}
		h, b, err := r.whole(f)
		if err != nil {
			return err
		}
		if _, ok := readFrame(b, h.tag()); ok {
			return damaged(f, headerLen, "the log has records, but its snapshot is missing")
		}
	}
	before := s.number
	s.fault = errors.New("store: not initialized yet")
	p, err := s.Snapshot()
	if err == nil {
		if err := fill(p); p.err == nil {
			p.err = err // Publish returns it
		}
		err = s.Publish(p)
	}
	if err != nil {
		s.drop()
		_ = remove(s.files, func(f file) bool { return f.number > before }) // if that fails, the next attempt does it
	}
	return err
}
