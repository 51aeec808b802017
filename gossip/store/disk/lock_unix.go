//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// patience is how long Open waits for a process that is about to end.
const patience = time.Second

// lockFolder locks a folder until the file that it returns is closed, or the process ends.
func lockFolder(dir string) (*os.File, error) {
	for {
		f, err := lockFile(dir)
		if err != nil || hasName(f) {
			return f, err
		}
		f.Close() // removeLock came first: others lock the next file
	}
}

// removeLock removes the file of a folder that is locked, and unlocks the folder.
func removeLock(f *os.File) {
	_ = os.Remove(f.Name())
	f.Close()
}

func lockFile(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, lockName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("disk: %w", err)
	}
	for begin := time.Now(); ; time.Sleep(patience / 50) {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) && !errors.Is(err, syscall.EINTR) || time.Since(begin) > patience {
			break
		}
	}
	switch {
	case errors.Is(err, syscall.EWOULDBLOCK):
		by := make([]byte, 200)
		n, _ := f.ReadAt(by, 0)
		f.Close()
		return nil, fmt.Errorf("%w: %s: locked by %s; stop it or use another directory", ErrLocked, dir, strings.TrimSpace(string(by[:n])))
	case err != nil && !errors.Is(err, syscall.ENOLCK) && !errors.Is(err, syscall.EOPNOTSUPP): // some network file systems have no locks
		f.Close()
		return nil, fmt.Errorf("disk: lock %s: %w", f.Name(), err)
	}
	host, _ := os.Hostname()
	err = f.Truncate(0)
	if err == nil {
		_, err = fmt.Fprintf(f, "process %d on %s\n", os.Getpid(), host)
	}
	if err != nil && !errors.Is(err, syscall.ENOSPC) { // a full disk gets room again
		f.Close()
		return nil, fmt.Errorf("disk: %w", err)
	}
	return f, nil
}
