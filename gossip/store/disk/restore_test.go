package disk_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/disk"
)

// A failed Restore leaves no files in an existing directory, and removes any directories that it
// created.
func TestRestoreLeavesNothing(t *testing.T) {
	var backup bytes.Buffer
	b, err := store.NewBackup(&backup, store.Config{Rand: rand.Uint64})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(b.Add([]byte("records")), b.End()); err != nil {
		t.Fatal(err)
	}
	restore := func(dir string, from io.Reader) error {
		return disk.Restore(dir, store.Config{}, from, func(b []byte) ([]byte, error) { return b, nil })
	}
	existing := t.TempDir()
	if err := os.WriteFile(filepath.Join(existing, "notes"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{existing, filepath.Join(existing, "new", "store")} {
		if err := restore(dir, bytes.NewReader(backup.Bytes()[:backup.Len()-1])); !errors.Is(err, store.ErrDamaged) {
			t.Errorf("cut off: got %v, want ErrDamaged", err)
		}
		if left, err := os.ReadDir(existing); err != nil || len(left) != 1 {
			t.Errorf("%s: there are %v, error %v, want the notes only", dir, left, err)
		}
	}
	for _, dir := range []string{existing, filepath.Join(existing, "new", "store")} {
		if err := restore(dir, bytes.NewReader(backup.Bytes())); err != nil {
			t.Errorf("%s: %v", dir, err)
		}
		if err := restore(dir, bytes.NewReader(backup.Bytes())); !errors.Is(err, store.ErrExists) {
			t.Errorf("%s again: got %v, want ErrExists", dir, err)
		}
		if _, err := os.Stat(filepath.Join(dir, "lock")); err != nil {
			t.Error(err)
		}
	}
}
