package disk_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/disk"
)

// newest returns the last file in dir that matches pattern.
func newest(t *testing.T, dir, pattern string) string {
	t.Helper()
	all, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(all) == 0 {
		t.Fatalf("no file %s, error %v", pattern, err)
	}
	return all[len(all)-1]
}

// A file that is removed while the store runs is replaced, even if the store is closed right away.
func TestFileIsRemoved(t *testing.T) {
	for _, pattern := range []string{"log-*", "log-*1", "snap-*", "newest-*"} {
		for _, running := range []bool{true, false} {
			t.Run(fmt.Sprint(pattern, running), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					dir := t.TempDir()
					n := mustOpen(t, dir, disk.Config{Files: small})
					must(t, errors.Join(n.put(t), n.Close()))
					n = mustOpen(t, dir, disk.Config{Files: small})
					must(t, n.put(t))
					name := newest(t, dir, pattern)
					must(t, os.Rename(name, name+".1")) // as a log rotation does
					must(t, n.put(t))
					if running {
						settle()
						must(t, n.put(t))
						copied := t.TempDir() // the files that a killed process would leave
						must(t, os.CopyFS(copied, os.DirFS(dir)))
						if got := mustOpen(t, copied, disk.Config{}).last; !maps.Equal(got, n.last) {
							t.Errorf("stored %v, want %v", got, n.last)
						}
					}
					wantStored(t, n, dir)
				})
			})
		}
	}
}

func TestLockFileIsRemoved(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		n := mustOpen(t, dir, disk.Config{Files: small})
		must(t, os.Remove(filepath.Join(dir, "lock")))
		if _, err := openNode(dir, disk.Config{}); !errors.Is(err, disk.ErrLocked) {
			t.Errorf("a second Open: got %v, want ErrLocked", err)
		}
		for range 3 {
			must(t, n.put(t))
			settle()
		}
		if text, err := os.ReadFile(filepath.Join(dir, "lock")); !bytes.HasPrefix(text, []byte("process ")) {
			t.Errorf("the lock file has %q, error %v, want the process ID", text, err)
		}
		wantStored(t, n, dir)
	})
}

func TestChdir(t *testing.T) {
	base := t.TempDir()
	t.Chdir(base)
	bubble.Test(t, func(t *testing.T) {
		n := mustOpen(t, "data", disk.Config{Files: small})
		must(t, os.Chdir("data"))
		settle()
		n.pad = make([]byte, 4000)
		for range 20 { // several logs and a snapshot
			must(t, n.put(t))
		}
		wantStored(t, n, filepath.Join(base, "data"))
	})
}

// The store waits while its directory is elsewhere, leaves another store in its place alone, and
// continues when the directory is back.
func TestDirectoryIsRenamed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "data")
		n := mustOpen(t, dir, disk.Config{Files: small})
		must(t, errors.Join(n.put(t), os.Rename(dir, dir+".away")))
		other := mustOpen(t, dir, disk.Config{Files: small})
		other.write(7)
		must(t, other.Close())
		settle()
		if err := n.put(t); !errors.Is(err, disk.ErrNotDurable) || !strings.Contains(err.Error(), "another store") {
			t.Errorf("with another store in its place: got %v, want ErrNotDurable that mentions it", err)
		}
		again := mustOpen(t, dir, disk.Config{Files: small})
		if !maps.Equal(again.last, other.last) {
			t.Errorf("the other store has %v, want %v", again.last, other.last)
		}
		must(t, errors.Join(again.Close(), os.RemoveAll(dir), os.Rename(dir+".away", dir)))
		settle()
		must(t, n.put(t))
		wantStored(t, n, dir)
	})
}

func TestCloseWithoutDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	n := mustOpen(t, dir, disk.Config{Files: small})
	must(t, errors.Join(n.put(t), removeAtOnce(dir)))
	if err := n.Close(); err == nil || !strings.Contains(err.Error(), "removed") {
		t.Errorf("got %v, want an error about the directory", err)
	}
}

// Every name that Open, Restore, or SetAside creates is in a directory that is synced afterward.
func TestNamesAreSynced(t *testing.T) {
	var backup bytes.Buffer
	b, err := store.NewBackup(&backup, store.Config{Rand: rand.Uint64})
	must(t, errors.Join(err, b.End()))
	var mu sync.Mutex
	synced := map[string]bool{}
	disk.OnSyncDir(t, func(dir string) {
		mu.Lock()
		defer mu.Unlock()
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), "damaged-") && !synced[filepath.Join(dir, e.Name())] {
				if moved, _ := os.ReadDir(filepath.Join(dir, e.Name())); len(moved) > 0 {
					t.Errorf("%v were moved before their new directory was durable", moved)
				}
			}
			synced[filepath.Join(dir, e.Name())] = true
		}
	})
	base := t.TempDir()
	check := func(what string) {
		t.Helper()
		must(t, filepath.WalkDir(base, func(path string, _ os.DirEntry, err error) error {
			if path != base && !synced[path] {
				t.Errorf("%s: %s is not durable", what, path)
			}
			return err
		}))
	}
	n := mustOpen(t, filepath.Join(base, "a", "b", "c"), disk.Config{Files: small})
	must(t, errors.Join(n.put(t), n.Close()))
	check("Open")
	dir := filepath.Join(base, "x", "y", "z")
	must(t, disk.Restore(dir, small, &backup, func(b []byte) ([]byte, error) { return b, nil }))
	check("Restore")
	_, err = disk.SetAside(dir)
	must(t, err)
	check("SetAside")
}

// noOpenRenames is a directory that, like Windows, neither renames nor removes an open file.
type noOpenRenames struct {
	store.Files
	t    *testing.T
	open sync.Map
}

type trackedFile struct {
	store.File
	closed func()
}

func (f trackedFile) Close() error {
	f.closed()
	return f.File.Close()
}

func (d *noOpenRenames) Create(name string, size int64) (store.File, error) {
	f, err := d.Files.Create(name, size)
	if err != nil {
		return nil, err
	}
	d.open.Store(name, true)
	return trackedFile{f, func() { d.open.Delete(name) }}, nil
}

func (d *noOpenRenames) wantClosed(name string) {
	if _, ok := d.open.Load(name); ok {
		d.t.Errorf("%s is still open", name)
	}
}

func (d *noOpenRenames) Rename(from, to string) error {
	d.wantClosed(from)
	return d.Files.Rename(from, to)
}

func (d *noOpenRenames) Remove(name string) error {
	d.wantClosed(name)
	return d.Files.Remove(name)
}

func TestOpenFilesStayInPlace(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir, strict := t.TempDir(), &noOpenRenames{t: t}
		n := mustOpen(t, dir, disk.Config{Files: small, Through: func(f store.Files) store.Files {
			strict.Files = f
			return strict
		}})
		n.pad = make([]byte, 4000)
		for range 20 {
			must(t, n.put(t))
		}
		settle()
		if n.Stats().Snapshots == 0 {
			t.Error("got no snapshots, want at least 1")
		}
		wantStored(t, n, dir)
		for name := range strict.open.Range {
			t.Errorf("%s was not closed", name)
		}
	})
}

// A store that its loader rejects, even at the last record, stays as it is.
func TestRejectedStoreIsUnchanged(t *testing.T) {
	dir := t.TempDir()
	n := mustOpen(t, dir, disk.Config{Files: small})
	must(t, errors.Join(n.put(t), n.Close()))
	files := func() (all []string) {
		entries, err := os.ReadDir(dir)
		must(t, err)
		for _, e := range entries {
			info, err := e.Info()
			must(t, err)
			all = append(all, fmt.Sprint(e.Name(), ":", info.Size()))
		}
		return all
	}
	before := files()
	_, err := disk.Open(dir, disk.Config{State: n.state}, func([]byte) func() error {
		return func() error { return store.ErrNewer }
	})
	if after := files(); !errors.Is(err, store.ErrNewer) || !slices.Equal(before, after) {
		t.Errorf("got %v and %q, want ErrNewer and %q", err, after, before)
	}
}
