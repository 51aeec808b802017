//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package disk

import (
	"errors"
	"os"
	"syscall"
)

// lockDir locks an open directory, or returns errBusy. It ignores other errors, because some
// network file systems lock only files that are open for writing.
func lockDir(dir *os.File) error {
	if err := flock(dir); errors.Is(err, errBusy) {
		return err
	}
	return nil
}

// lockFile opens or creates a file and locks it, or returns errBusy.
func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := flock(f); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func flock(f *os.File) error {
	for {
		switch err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); {
		case errors.Is(err, syscall.EINTR):
		case errors.Is(err, syscall.EWOULDBLOCK):
			return errBusy
		case err == nil, errors.Is(err, syscall.ENOLCK), errors.Is(err, syscall.EOPNOTSUPP):
			return nil // some network file systems have no locks
		default:
			return &os.PathError{Op: "lock", Path: f.Name(), Err: err}
		}
	}
}

// removeLocked removes a locked file and closes it. In the other order, it could remove a file that
// another process has just locked.
func removeLocked(f *os.File) {
	_ = os.Remove(f.Name())
	closeLocked(f)
}

// closeLocked unlocks a file or directory, and closes it. Closing alone would leave it locked while a
// child process is starting, because the child shares the descriptor until its exec.
func closeLocked(f *os.File) {
	_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) // if this fails, the last close unlocks it
	f.Close()
}
