package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// prefixes are those of the names of a store's files.
var prefixes = []string{"snap-", "log-"}

func isOfStore(name string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// bareName is a file of a folder whose store was set aside.
const bareName = "bare"

// IsBare reports whether the store in dir was moved away by [SetAside], and [Refilled] has not been
// called since.
func IsBare(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, bareName))
	return err == nil
}

// Refilled records that the store in dir has recovered as much of its state as is available, so
// that [IsBare] reports false.
func Refilled(dir string) error {
	if err := os.Remove(filepath.Join(dir, bareName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("disk: %w", err)
	}
	return nil
}

// SetAside moves the files of a damaged store into a new subdirectory of dir, named "damaged-" plus
// the current time, and returns its path. The next [Open] creates an empty store, and [IsBare]
// reports true until [Refilled] is called. SetAside returns [ErrLocked] if the store is open.
func SetAside(dir string) (to string, err error) {
	lock, err := lockFolder(dir)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	from := folder(dir)
	names, err := from.Names()
	if err != nil {
		return "", fmt.Errorf("disk: %w", err)
	}
	to = filepath.Join(dir, time.Now().UTC().Format("damaged-20060102T150405.000Z"))
	if err := os.Mkdir(to, 0o700); err != nil {
		return "", fmt.Errorf("disk: %w", err)
	}
	if err := os.WriteFile(from.path(bareName), nil, 0o600); err != nil {
		return "", fmt.Errorf("disk: %w", err)
	}
	// Logs without a snapshot are refused. A snapshot with some of its logs may pass for whole.
	for _, prefix := range prefixes {
		for _, name := range names {
			if !strings.HasPrefix(name, prefix) {
				continue
			}
			if err := os.Rename(from.path(name), filepath.Join(to, name)); err != nil {
				return "", fmt.Errorf("disk: %w", err)
			}
		}
		for _, changed := range []folder{folder(to), from} {
			if err := changed.Sync(); err != nil {
				return "", fmt.Errorf("disk: %w", err)
			}
		}
	}
	return to, nil
}
