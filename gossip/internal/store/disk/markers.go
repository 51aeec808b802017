package disk

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/dirs"
)

// These empty files mark a directory whose store lacks its cluster's state.
const (
	newName  = "new"  // the store has never had that state
	bareName = "bare" // the store was set aside
)

// IsNew reports whether [MarkNew] has been called for dir, and [MarkSynced] has not been called
// since.
func IsNew(dir string) bool { return hasMarker(dir, newName) }

// IsBare reports whether the store in dir was moved away by [SetAside], and [MarkSynced] has not
// been called since.
func IsBare(dir string) bool { return hasMarker(dir, bareName) }

// MarkNew durably records that the store in dir has never had its cluster's state.
func MarkNew(dir string) error { return addMarker(dir, newName) }

// MarkSynced durably records that the store in dir is neither new nor bare.
func MarkSynced(dir string) error {
	return cmp.Or(removeMarker(dir, newName), removeMarker(dir, bareName))
}

// markBare leaves only one marker, so that an operator can accept the loss by removing that one.
func markBare(dir string) error {
	if err := addMarker(dir, bareName); err != nil {
		return err
	}
	return removeMarker(dir, newName)
}

func hasMarker(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

func addMarker(dir, name string) error {
	if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
		return err
	}
	return dirs.Sync(dir)
}

func removeMarker(dir, name string) error {
	err := os.Remove(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return dirs.Sync(dir)
}
