package disk_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/disk"
)

// Concurrent writes survive a restart under each sync policy.
func TestRestart(t *testing.T) {
	for name, mode := range map[string]disk.Sync{"always": disk.SyncAlways, "interval": disk.SyncInterval, "never": disk.SyncNever} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "a", "b")
			want := map[uint32]uint64{}
			for range 3 {
				n, err := openNode(dir, disk.Config{Sync: mode, Files: small})
				if err != nil {
					t.Fatal(err)
				}
				if !maps.Equal(n.last, want) {
					t.Fatalf("got %v, want %v", n.last, want)
				}
				var writers sync.WaitGroup
				for w := range uint32(8) {
					writers.Go(func() {
						for range 300 {
							if _, p := n.write(w); n.Wait(t.Context(), p) != nil {
								t.Error("Wait:", n.Wait(t.Context(), p))
							}
						}
					})
				}
				writers.Wait()
				if err := n.Close(); err != nil {
					t.Fatal(err)
				}
				want = n.last
			}
			names, err := os.ReadDir(dir)
			if err != nil || len(names) > 20 { // without snapshots, 7,200 records of 15 bytes or more would need many more
				t.Errorf("%d files are left, error %v", len(names), err)
			}
		})
	}
}

// Writes fail once the directory is removed, although its files are still open. When the directory
// exists again, the store rewrites its state there.
func TestDirectoryIsRemoved(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	n, err := openNode(dir, disk.Config{Files: small})
	if err != nil {
		t.Fatal(err)
	}
	write := func() error {
		_, p := n.write(1)
		return n.Wait(t.Context(), p)
	}
	if err := write(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	for err = nil; err == nil; { // until the store notices
		err = write()
	}
	if !errors.Is(err, disk.ErrNotDurable) {
		t.Errorf("without its folder: %v", err)
	}
	// The store must not touch another store that takes its place.
	foreign := filepath.Join(dir, "snap-00000009")
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(foreign, []byte("other"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for err = nil; err == nil || !strings.Contains(err.Error(), "of another store"); {
		err = write()
	}
	if text, err := os.ReadFile(foreign); err != nil || string(text) != "other" {
		t.Errorf("a file of another store has %q, error %v", text, err)
	}
	if err := os.Remove(foreign); err != nil {
		t.Fatal(err)
	}
	for err != nil {
		err = write()
	}
	if _, err := openNode(dir, disk.Config{}); !errors.Is(err, disk.ErrLocked) {
		t.Errorf("another process opens the new folder: %v", err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := openNode(dir, disk.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if !maps.Equal(again.last, n.last) {
		t.Errorf("got %v, want %v", again.last, n.last)
	}
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestLocked(t *testing.T) {
	dir := t.TempDir()
	n, err := openNode(dir, disk.Config{})
	if err != nil {
		t.Fatal(err)
	}
	_, err = openNode(dir, disk.Config{})
	if !errors.Is(err, disk.ErrLocked) || !strings.Contains(err.Error(), fmt.Sprintf("process %d ", os.Getpid())) {
		t.Errorf("the second: got %v, want ErrLocked with the process", err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	if n, err = openNode(dir, disk.Config{}); err != nil {
		t.Fatalf("after Close: %v", err)
	}
	n.Close()
}

func TestClosed(t *testing.T) {
	n, err := openNode(t.TempDir(), disk.Config{})
	if err != nil {
		t.Fatal(err)
	}
	_, before := n.write(1)
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	_, after := n.write(1)
	if err := n.Wait(t.Context(), before); err != nil {
		t.Errorf("appended before Close: %v", err)
	}
	if err := n.Wait(t.Context(), after); !errors.Is(err, disk.ErrClosed) {
		t.Errorf("appended after Close: got %v, want ErrClosed", err)
	}
	if err := n.Close(); !errors.Is(err, disk.ErrClosed) {
		t.Errorf("Close again: got %v, want ErrClosed", err)
	}
}

// Canceling Wait on a slow disk does not keep the records from being stored.
func TestWaitCanceled(t *testing.T) {
	dir := t.TempDir()
	n, err := openNode(dir, disk.Config{})
	if err != nil {
		t.Fatal(err)
	}
	release := n.BlockWrites()
	_, p := n.write(1)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := n.Wait(ctx, p); !errors.Is(err, disk.ErrNotDurable) || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want ErrNotDurable and why", err)
	}
	release()
	if err := errors.Join(n.Wait(t.Context(), p), n.Close()); err != nil {
		t.Fatal(err)
	}
	if n, err = openNode(dir, disk.Config{}); err != nil || n.last[1] != 1 {
		t.Fatalf("got %v, error %v, want the write", n.last, err)
	}
	n.Close()
}

// A backlog that is too large for a slow disk is stored by a snapshot.
func TestBacklog(t *testing.T) {
	dir := t.TempDir()
	log := make(logLines, 100)
	n, err := openNode(dir, disk.Config{Logger: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	n.pad = make([]byte, 1<<20)
	release := n.BlockWrites()
	for range 70 {
		n.write(1)
	}
	_, p := n.write(2)
	release()
	if err := n.Wait(t.Context(), p); !errors.Is(err, disk.ErrNotDurable) {
		t.Errorf("got %v, want ErrNotDurable", err)
	}
	if err := log.wait(t.Context(), "store recovered"); err != nil {
		t.Fatal(err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := openNode(dir, disk.Config{})
	if err != nil || !maps.Equal(again.last, n.last) {
		t.Fatalf("got %v, error %v, want %v", again.last, err, n.last)
	}
	again.Close()
}

// Open returns an error from any piece, and the store can be opened again afterward.
func TestLoadFails(t *testing.T) {
	dir := t.TempDir()
	n, err := openNode(dir, disk.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if _, p := n.write(1); n.Wait(t.Context(), p) != nil {
			t.Fatal(n.Err())
		}
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	for bad := 1; bad <= 20; bad++ {
		calls, want := 0, errors.New("not this one")
		_, err := disk.Open(dir, disk.Config{State: n.state}, func([]byte) func() error {
			return func() error {
				if calls++; calls == bad {
					return want
				}
				return nil
			}
		})
		if !errors.Is(err, want) || calls != bad {
			t.Errorf("piece %d is bad: got %v after %d pieces", bad, err, calls)
		}
	}
	if n, err = openNode(dir, disk.Config{}); err != nil || n.last[1] != 20 {
		t.Fatalf("got %v, error %v", n.last, err)
	}
	n.Close()
}

// Open rejects a path that does not hold a valid store, and gives the reason.
func TestOpenInvalidPath(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := openNode(file, disk.Config{}); err == nil || !strings.Contains(err.Error(), "not a directory") {
		t.Errorf("a file: got %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "snap-00000001"), []byte("something else"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := openNode(dir, disk.Config{}); !errors.Is(err, store.ErrDamaged) || !strings.Contains(err.Error(), dir) {
		t.Errorf("another file: got %v, want ErrDamaged with the folder", err)
	}
}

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
