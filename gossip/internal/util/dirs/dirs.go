// Package dirs creates directories, and syncs them and their files. A new name survives a power failure
// only once the directory that contains it has been synced.
package dirs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
)

// Make creates the directory at an absolute path and its missing parents, and makes their names durable.
func Make(path string) error {
	missing := Missing(path)
	if len(missing) == 0 {
		// The directory's creator may not have synced its name. The parent need not be readable.
		_ = Sync(filepath.Dir(path))
	}
	for _, dir := range slices.Backward(missing) {
		if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		if err := Sync(filepath.Dir(dir)); err != nil {
			return err
		}
	}
	return nil
}

// Missing returns the directories that [Make] would create, the innermost first.
func Missing(dir string) []string {
	var all []string
	for ; ; dir = filepath.Dir(dir) {
		if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			return all
		}
		all = append(all, dir)
	}
}

// Sync makes the names in the directory at path durable.
func Sync(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	return SyncOpen(dir)
}

// SyncOpen is like [Sync] for an open directory. It is a variable so that tests can observe it.
var SyncOpen = func(dir *os.File) error {
	if runtime.GOOS == "windows" {
		return nil // Windows cannot sync a directory; NTFS journals changes of names in order
	}
	return SyncFile(dir)
}

// SkipSyncs makes syncs succeed without their system call. Only a TestMain may set it.
var SkipSyncs bool

// SyncFile makes the contents of a file durable.
func SyncFile(f *os.File) error { return SyncWith(f, (*os.File).Sync) }

// SyncWith is like [SyncFile], but sync makes the system call. All syncs of the library pass through it.
func SyncWith(f *os.File, sync func(*os.File) error) error {
	if SkipSyncs {
		_, err := f.Stat() // like a sync, it fails if the file is closed
		return err
	}
	return sync(f)
}
