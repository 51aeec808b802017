//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package disk

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// The lock stays exclusive even though each holder removes the lock file.
func TestRemoveLock(t *testing.T) {
	dir := t.TempDir()
	var holders, locked atomic.Int32
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 30 {
				f, err := acquireLock(dir)
				if errors.Is(err, ErrLocked) { // timed out behind the other goroutines
					continue
				}
				if err != nil {
					t.Error(err)
					return
				}
				if n := holders.Add(1); n != 1 {
					t.Errorf("the lock has %d holders, want 1", n)
				}
				locked.Add(1)
				time.Sleep(time.Millisecond) // give the others a chance to contend
				holders.Add(-1)
				removeLock(f)
			}
		})
	}
	all.Wait()
	if locked.Load() == 0 {
		t.Error("no goroutine acquired the lock")
	}
}

// Between its fork and its exec, a child process has a duplicate of every descriptor.
func TestDuplicatesDoNotKeepLock(t *testing.T) {
	for name, release := range map[string]func(*lock){"close": (*lock).close, "removeLock": removeLock} {
		dir := t.TempDir()
		l, err := acquireLock(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range []*os.File{l.dir, l.file} {
			duplicate, err := syscall.Dup(int(f.Fd()))
			if err != nil {
				t.Fatal(err)
			}
			defer syscall.Close(duplicate)
		}
		release(l)
		l, err = acquireLock(dir)
		if err != nil {
			t.Fatalf("after %s: %v, want the lock", name, err)
		}
		l.close()
	}
}
