package disk

import (
	"errors"
	"os"
	"syscall"
)

// allocate preallocates the blocks of a new file. Each sync then has less metadata to write, and a
// log cannot run out of space once it has been started.
func allocate(f *os.File, size int64) error {
	if size == 0 {
		return nil
	}
	for {
		switch err := syscall.Fallocate(int(f.Fd()), 0, 0, size); {
		case errors.Is(err, syscall.EINTR):
		case err == nil, errors.Is(err, syscall.EOPNOTSUPP), errors.Is(err, syscall.ENOSYS):
			return nil // without fallocate, the file grows as it is written
		default:
			return &os.PathError{Op: "fallocate", Path: f.Name(), Err: err}
		}
	}
}

// syncData makes a file's contents and size durable.
func syncData(f *os.File) error {
	for {
		err := syscall.Fdatasync(int(f.Fd()))
		if err == nil {
			return nil
		}
		if !errors.Is(err, syscall.EINTR) {
			return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
		}
	}
}
