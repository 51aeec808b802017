package store_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/storetest"
)

// TestFindsMutants validates the simulation: its checks must detect each deliberate defect in the
// store or the disk.
func TestFindsMutants(t *testing.T) {
	for _, tt := range []struct {
		name string
		mutant
		want string // part of the expected error
	}{
		{"syncs do nothing", mutant{wrap: wrapIn(faultyFiles{sync: skipSync})}, "writes are there, want"},
		{"failed syncs are repeated", mutant{wrap: wrapIn(faultyFiles{sync: retrySync})}, "writes are there, want"},
		{"errors do not count", mutant{ignoreErrors: true}, "writes are there, want"},
		{"a write is two", mutant{splitWrites: true}, "writes: got"},
		{"no sums", mutant{wrap: wrapIn(faultyFiles{read: store.FixChecksums})}, "writes: got"},
		{"reads differ", mutant{wrap: func(d *storetest.Disk) store.Files { return unstableReads{d} }}, "loaded again"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			const maxSeeds = 2000
			for seed := range int64(maxSeeds) {
				w := newSimulation(seed)
				w.mutant = tt.mutant
				err := w.run(100)
				if err == nil {
					err = w.damage()
				}
				if err != nil && strings.Contains(err.Error(), tt.want) {
					t.Logf("seed %d: %v", seed, err)
					return
				}
			}
			t.Errorf("%q is not found within %d seeds", tt.want, maxSeeds)
		})
	}
}

// A mutant is a deliberate defect. The zero value is none.
type mutant struct {
	wrap         func(*storetest.Disk) store.Files // wraps the disk, if not nil
	splitWrites  bool                              // split each write into two commits
	ignoreErrors bool                              // treat failed commits as successful
}

func (w *simulation) files() store.Files {
	if w.wrap == nil {
		return w.disk
	}
	return w.wrap(w.disk)
}

func (w *simulation) commitRecords(b []byte, sync bool) error {
	if w.splitWrites && b != nil {
		_, _, rest, err := store.ReadRecord(b)
		if err = errors.Join(err, w.store.Commit(b[:len(b)-len(rest)], sync)); err != nil {
			return err
		}
		b = rest
	}
	return w.store.Commit(b, sync)
}

// faultyFiles overrides how files are synced or read.
type faultyFiles struct {
	store.Files
	sync func(store.File) error
	read func([]byte)
}

// wrapIn returns a function that wraps a disk in w.
func wrapIn(w faultyFiles) func(*storetest.Disk) store.Files {
	return func(d *storetest.Disk) store.Files {
		w.Files = d
		return w
	}
}

func skipSync(store.File) error { return nil }

// retrySync retries a failed sync and trusts the result, although the first attempt may have
// discarded the data.
func retrySync(f store.File) error {
	if f.Sync() == nil {
		return nil
	}
	return f.Sync()
}

func (w faultyFiles) Create(name string, size int64) (store.File, error) {
	f, err := w.Files.Create(name, size)
	if err == nil && w.sync != nil {
		f = faultyFile{f, w.sync}
	}
	return f, err
}

func (w faultyFiles) Open(name string) (io.ReadCloser, error) {
	f, err := w.Files.Open(name)
	if err != nil || w.read == nil {
		return f, err
	}
	b, err := io.ReadAll(f)
	w.read(b)
	return io.NopCloser(bytes.NewReader(b)), errors.Join(err, f.Close())
}

type faultyFile struct {
	store.File
	sync func(store.File) error
}

func (f faultyFile) Sync() error { return f.sync(f.File) }

// unstableReads is a disk whose reads randomly include or omit unsynced data.
type unstableReads struct{ *storetest.Disk }

func (d unstableReads) Open(name string) (io.ReadCloser, error) {
	if f, err := d.Crash().Open(name); err == nil {
		return f, nil
	}
	return d.Disk.Open(name)
}
