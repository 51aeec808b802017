package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
)

// makeDir creates the directory at an absolute path and its missing parents, and makes their names
// durable.
func makeDir(path string) error {
	for _, dir := range slices.Backward(missingDirs(path)) {
		if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("disk: %w", err)
		}
		if err := syncPath(filepath.Dir(dir)); err != nil {
			return fmt.Errorf("disk: %w", err)
		}
	}
	return nil
}

// missingDirs returns the directories that makeDir would create, the innermost first.
func missingDirs(dir string) []string {
	var all []string
	for ; ; dir = filepath.Dir(dir) {
		if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			return all
		}
		all = append(all, dir)
	}
}

// syncPath makes the names in the directory at path durable.
func syncPath(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	return syncDir(dir)
}

// syncDir makes the names in an open directory durable. It is a variable so that tests can observe
// it.
var syncDir = func(dir *os.File) error {
	if runtime.GOOS == "windows" {
		return nil // Windows cannot sync a directory; NTFS journals changes of names in order
	}
	return dir.Sync()
}
