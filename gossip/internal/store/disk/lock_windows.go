package disk

import (
	"errors"
	"os"
	"syscall"
)

const errSharingViolation syscall.Errno = 32 // ERROR_SHARING_VIOLATION

// lockDir does nothing, because the lock file cannot be removed while it is open.
func lockDir(*os.File) error { return nil }

// lockFile opens or creates a file and locks it, or returns errBusy. The lock is the file's sharing
// mode: until the handle is closed, others may read the file, but not write, rename, or remove it.
func lockFile(path string) (*os.File, error) {
	name, err := syscall.UTF16PtrFromString(path)
	if err != nil {
		return nil, &os.PathError{Op: "lock", Path: path, Err: err}
	}
	h, err := syscall.CreateFile(name, syscall.GENERIC_READ|syscall.GENERIC_WRITE, syscall.FILE_SHARE_READ,
		nil, syscall.OPEN_ALWAYS, syscall.FILE_ATTRIBUTE_NORMAL, 0)
	if errors.Is(err, errSharingViolation) {
		return nil, errBusy
	}
	if err != nil {
		return nil, &os.PathError{Op: "lock", Path: path, Err: err}
	}
	return os.NewFile(uintptr(h), path), nil
}

// removeLocked closes a locked file and removes it, unless another process has locked it since.
func removeLocked(f *os.File) {
	f.Close()
	_ = os.Remove(f.Name())
}

func closeLocked(f *os.File) { f.Close() }
