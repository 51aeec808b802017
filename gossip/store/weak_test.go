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
func TestFindsWeakStores(t *testing.T) {
	for _, tt := range []struct {
		name string
		weakness
		want string // part of the expected error
	}{
		{"syncs do nothing", weakness{through: files(weakFiles{sync: never})}, "writes are there, want"},
		{"failed syncs are repeated", weakness{through: files(weakFiles{sync: twice})}, "writes are there, want"},
		{"errors do not count", weakness{careless: true}, "writes are there, want"},
		{"a write is two", weakness{halves: true}, "writes: got"},
		{"no sums", weakness{through: files(weakFiles{read: store.Reseal})}, "writes: got"},
		{"reads differ", weakness{through: func(d *storetest.Disk) store.Files { return forgetful{d} }}, "loaded again"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			const most = 2000
			for seed := range int64(most) {
				w := newWorld(seed)
				w.weakness = tt.weakness
				err := w.run(100)
				if err == nil {
					err = w.damage()
				}
				if err != nil && strings.Contains(err.Error(), tt.want) {
					t.Logf("seed %d: %v", seed, err)
					return
				}
			}
			t.Errorf("%q is not found within %d seeds", tt.want, most)
		})
	}
}

// A mutant is a deliberate defect. The zero value is none.
type weakness struct {
	through  func(*storetest.Disk) store.Files // wraps the disk, if not nil
	halves   bool                              // split each write into two commits
	careless bool                              // treat failed commits as successful
}

func (w *world) disks() store.Files {
	if w.through == nil {
		return w.disk
	}
	return w.through(w.disk)
}

func (w *world) commitWhole(b []byte, sync bool) error {
	if w.halves && b != nil {
		_, _, rest, err := store.ReadRecord(b)
		if err = errors.Join(err, w.store.Commit(b[:len(b)-len(rest)], sync)); err != nil {
			return err
		}
		b = rest
	}
	return w.store.Commit(b, sync)
}

// faultyFiles overrides how files are synced or read.
type weakFiles struct {
	store.Files
	sync func(store.File) error
	read func([]byte)
}

// wrapIn returns a function that wraps a disk in w.
func files(w weakFiles) func(*storetest.Disk) store.Files {
	return func(d *storetest.Disk) store.Files {
		w.Files = d
		return w
	}
}

func never(store.File) error { return nil }

// retrySync retries a failed sync and trusts the result, although the first attempt may have
// discarded the data.
func twice(f store.File) error {
	if f.Sync() == nil {
		return nil
	}
	return f.Sync()
}

func (w weakFiles) Create(name string, size int64) (store.File, error) {
	f, err := w.Files.Create(name, size)
	if err == nil && w.sync != nil {
		f = weakFile{f, w.sync}
	}
	return f, err
}

func (w weakFiles) Open(name string) (io.ReadCloser, error) {
	f, err := w.Files.Open(name)
	if err != nil || w.read == nil {
		return f, err
	}
	b, err := io.ReadAll(f)
	w.read(b)
	return io.NopCloser(bytes.NewReader(b)), errors.Join(err, f.Close())
}

type weakFile struct {
	store.File
	sync func(store.File) error
}

func (f weakFile) Sync() error { return f.sync(f.File) }

// unstableReads is a disk whose reads randomly include or omit unsynced data.
type forgetful struct{ *storetest.Disk }

func (d forgetful) Open(name string) (io.ReadCloser, error) {
	if f, err := d.Crash().Open(name); err == nil {
		return f, nil
	}
	return d.Disk.Open(name)
}
