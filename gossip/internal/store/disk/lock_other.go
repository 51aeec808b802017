//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd || windows)

package disk

import "os"

// These systems have no flock, so nothing is locked.

func lockDir(*os.File) error { return nil }

func lockFile(path string) (*os.File, error) { return os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600) }

func removeLocked(f *os.File) {
	f.Close()
	_ = os.Remove(f.Name())
}

func closeLocked(f *os.File) { f.Close() }
