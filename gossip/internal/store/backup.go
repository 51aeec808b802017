package store

import (
	"errors"
	"fmt"
	"io"
)

// ErrExists is returned by [Restore] if the directory already contains a store.
var ErrExists = errors.New("store: the directory already contains data")

// A Backup writes a snapshot to a stream. Pass both the parts of the state and the changes made in
// the meantime to [Backup.Add]. The two may be interleaved, but the changes must stay in order. A
// Backup is not safe for concurrent use.
type Backup struct {
	header
	w     io.Writer
	parts partEncoder
}

// NewBackup writes a backup header to w and returns the Backup. It uses only cfg.Rand, which is
// required, and cfg.Release.
func NewBackup(w io.Writer, cfg Config) (*Backup, error) {
	b := &Backup{w: w, kind: backupKind, chain: cfg.Rand(), release: cfg.Release}
	if _, err := w.Write(b.encode()); err != nil {
		return nil, fmt.Errorf("store: write backup: %w", err)
	}
	return b, nil
}

// Add writes records as one part of the backup. It does not retain the slice.
func (b *Backup) Add(records []byte) error {
	if len(records) == 0 {
		return nil
	}
	return b.write(records)
}

// End writes the end marker. Without it, [Restore] and [ReadBackup] reject the backup as
// incomplete. End does not close the underlying writer.
func (b *Backup) End() error { return b.write(nil) }

func (b *Backup) write(records []byte) error {
	frame, err := b.parts.next(b.tag(), records)
	if err != nil {
		return err
	}
	if _, err := b.w.Write(frame); err != nil {
		return fmt.Errorf("store: write backup: %w", err)
	}
	return nil
}

// Restore creates a store from a backup. It calls change with each part of the backup, and stores
// the records that change returns. change may retain its argument.
//
// Restore returns [ErrExists] if the directory already contains a store, and [ErrDamaged] if the
// backup is corrupt or incomplete. After an error, it removes the files that it created, so the
// call can be retried.
func Restore(files Files, cfg Config, backup io.Reader, change func(records []byte) ([]byte, error)) error {
	if cfg.Rand == nil {
		return errors.New("store: Config.Rand is required")
	}
	all, err := listFiles(files)
	if err != nil {
		return err
	}
	s := &Store{files: files, cfg: cfg}
	for _, f := range all {
		if f.kind == snapshotKind && !f.temp {
			return fmt.Errorf("%w: %v", ErrExists, f)
		}
		s.number = max(s.number, f.number)
	}
	s.resetPending()
	r := reader{files: files}
	err = s.initialize(&r, all, func(p *Snapshot) error {
		r.load = func(records []byte) error {
			records, err := change(records)
			if err != nil {
				return err
			}
			return p.Add(records)
		}
		return r.backup(backup)
	})
	if err != nil {
		return err
	}
	_ = s.Close() // the store is already complete; Close only adds a marker
	return nil
}

// ReadBackup calls load with each part of a backup, in order. load may retain the slices.
// ReadBackup stops at the first error from load and returns it, wrapped. It returns [ErrDamaged] if
// the backup is corrupt or incomplete.
func ReadBackup(backup io.Reader, load func(records []byte) error) error {
	r := reader{load: load}
	return r.backup(backup)
}

// backup verifies the header of a backup and loads its parts.
func (r *reader) backup(in io.Reader) error {
	f := file{kind: backupKind}
	b := make([]byte, headerLen)
	n, err := io.ReadFull(in, b)
	if err != nil && !isEOF(err) {
		return fmt.Errorf("store: read %v: %w", f, err)
	}
	if known := min(n, len(backupMagic)); string(b[:known]) != backupMagic[:known] {
		return badBackup("this is not a backup")
	}
	if n < headerLen {
		return truncated(f, int64(n))
	}
	h, err := decodeHeader(f, b)
	if err != nil {
		return err
	}
	return r.parts(h, in)
}
