package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/store"
)

var (
	errNoStore = fmt.Errorf("disk: the directory has no store: %w", fs.ErrNotExist)
	errStop    = errors.New("stop") // ends a scan without an error
)

// Read passes all records of the store in dir to load, and does not change the store. It returns
// [fs.ErrNotExist] if there is none, [store.ErrDamaged] if it is damaged or bare, and [ErrLocked]
// if it is open.
func Read(dir string, load func(records []byte) error) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return fmt.Errorf("disk: %w", err)
	}
	if IsBare(dir) {
		return fmt.Errorf("%w: its files were moved aside", store.ErrDamaged)
	}
	hasState, err := HasState(dir)
	if err != nil {
		return fmt.Errorf("disk: %w", err)
	}
	if !hasState {
		return errNoStore
	}

	d, err := openDirectory(dir)
	if err != nil {
		return err
	}
	defer d.close()
	return scan(d, load)
}

// scan passes the records of a store to load, until that returns an error. It changes no file.
func scan(files store.Files, load func(records []byte) error) error {
	names, err := files.Names()
	if err != nil {
		return err
	}
	isSnapshot := func(name string) bool { return strings.TrimRight(name, "0123456789") == "snap-" }
	if !slices.ContainsFunc(names, isSnapshot) { // Open would create a store
		return errNoStore
	}

	_, err = store.Open(files, store.Config{Rand: rand.Uint64, Loaded: func() error { return errStop }}, load)
	if errors.Is(err, errStop) {
		return nil
	}
	return err
}
