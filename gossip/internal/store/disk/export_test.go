package disk

import (
	"iter"
	"os"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/dirs"
)

// BlockWrites keeps the store from writing until release is called.
func (s *Store) BlockWrites() (release func()) {
	s.io.Lock()
	return s.io.Unlock
}

// OnSyncDir calls f with the path of each directory that is synced, until the test ends.
func OnSyncDir(t testing.TB, f func(path string)) {
	t.Helper()
	sync := dirs.SyncOpen
	dirs.SyncOpen = func(dir *os.File) error {
		f(dir.Name())
		return sync(dir)
	}
	t.Cleanup(func() { dirs.SyncOpen = sync })
}

// WriteSnapshot creates a store in dir whose snapshot holds state.
func WriteSnapshot(t testing.TB, dir string, state iter.Seq[[]byte]) {
	s, err := Open(dir, Config{State: state}, func([]byte) func() error { return func() error { return nil } })
	if err != nil {
		t.Fatal(err)
	}
	if err := s.snapshot(); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// BlockOpens keeps all stores from using the reserve of descriptors until release is called.
func BlockOpens() (release func()) {
	reserve.mu.Lock()
	return reserve.mu.Unlock
}
