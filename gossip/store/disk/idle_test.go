package disk_test

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/disk"
)

// idle lets enough virtual time pass for a store to check its files as rarely as it can.
func idle() {
	time.Sleep(2*time.Minute + time.Second/2)
	synctest.Wait()
}

// Each check replaces a missing lock file, which shows how often a store wakes up.
func TestIdleChecks(t *testing.T) {
	for _, mode := range []disk.Sync{disk.SyncAlways, disk.SyncInterval, disk.SyncNever} {
		bubble.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			n := mustOpen(t, dir, disk.Config{Sync: mode})
			must(t, n.put(t))
			idle()
			must(t, os.Remove(filepath.Join(dir, "lock")))
			checks := 0
			for range 120 {
				time.Sleep(time.Second)
				if os.Remove(filepath.Join(dir, "lock")) == nil {
					checks++
				}
			}
			if checks != 4 {
				t.Errorf("policy %d: got %d checks in two minutes, want 4", mode, checks)
			}
		})
	}
}

// An idle store does not acknowledge a write to a log that was removed since its last check.
func TestWriteAfterIdleChecksFiles(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		n := mustOpen(t, dir, disk.Config{})
		idle()
		must(t, os.Remove(newest(t, dir, "log-*")))
		if err := n.put(t); !errors.Is(err, disk.ErrNotDurable) {
			t.Errorf("got %v, want ErrNotDurable", err)
		}
		settle()
		must(t, n.put(t))
		wantStored(t, n, dir)
	})
}

// watchedFiles is a directory that counts unsynced writes, and whose writes fail while full is set.
type watchedFiles struct {
	store.Files
	full     atomic.Bool
	unsynced atomic.Int32
}

func (d *watchedFiles) wrap(f store.Files) store.Files {
	d.Files = f
	return d
}

func (d *watchedFiles) Create(name string, size int64) (store.File, error) {
	f, err := d.Files.Create(name, size)
	return watchedFile{f, d}, err
}

type watchedFile struct {
	store.File
	dir *watchedFiles
}

func (f watchedFile) WriteAt(b []byte, at int64) (int, error) {
	if f.dir.full.Load() {
		return 0, syscall.ENOSPC
	}
	f.dir.unsynced.Add(1)
	return f.File.WriteAt(b, at)
}

func (f watchedFile) Sync() error {
	f.dir.unsynced.Store(0)
	return f.File.Sync()
}

// Writes that follow an idle time are synced within the interval.
func TestSyncIntervalAfterIdle(t *testing.T) {
	for _, interval := range []time.Duration{time.Second / 10, time.Second, 10 * time.Second} {
		bubble.Test(t, func(t *testing.T) {
			var files watchedFiles
			n := mustOpen(t, t.TempDir(), disk.Config{Sync: disk.SyncInterval, Interval: interval, Through: files.wrap})
			idle()
			for range 2 {
				must(t, n.put(t))
				time.Sleep(interval / 10)
			}
			time.Sleep(interval)
			if got := files.unsynced.Load(); got != 0 {
				t.Errorf("interval %v: %d writes are not synced", interval, got)
			}
		})
	}
}

// A store without new records retries every second, and Latest does not wait for its next check
// once it has recovered.
func TestRecoveryWhileIdle(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var files watchedFiles
		n := mustOpen(t, t.TempDir(), disk.Config{Through: files.wrap})
		files.full.Store(true)
		if err := n.put(t); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("got %v, want ENOSPC", err)
		}
		idle()
		files.full.Store(false)
		time.Sleep(time.Second)
		must(t, n.Err())
		idle()
		begin := time.Now()
		if err := n.Wait(t.Context(), n.Latest()); err != nil || time.Since(begin) > 0 {
			t.Errorf("Wait = %v after %v, want nil at once", err, time.Since(begin))
		}
	})
}
