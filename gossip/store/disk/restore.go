package disk

import (
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
)

// Restore creates a store in dir from a backup, and creates dir if necessary. After an error, the
// directory is left as it was. cfg.Rand is optional. See [store.Restore] for change and the errors.
func Restore(dir string, cfg store.Config, backup io.Reader, change func(records []byte) ([]byte, error)) error {
	made := missing(dir)
	err := restore(dir, cfg, backup, change)
	if err != nil {
		for _, d := range made {
			_ = os.Remove(d) // unless somebody else has put something there
		}
	}
	return err
}

func restore(dir string, cfg store.Config, backup io.Reader, change func(records []byte) ([]byte, error)) error {
	folder, err := openFolder(dir)
	if err != nil {
		return err
	}
	_, unlocked := os.Lstat(folder.path(lockName))
	lock, err := lockFolder(dir)
	if err != nil {
		return err
	}
	if cfg.Rand == nil {
		cfg.Rand = rand.Uint64
	}
	if err := store.Restore(folder, cfg, backup, change); err != nil {
		if errors.Is(unlocked, fs.ErrNotExist) {
			removeLock(lock)
		} else {
			lock.Close()
		}
		return err
	}
	lock.Close()
	return nil
}

// missing returns what openFolder will make: a folder and those around it, the innermost first.
func missing(dir string) []string {
	var all []string
	for dir = filepath.Clean(dir); ; dir = filepath.Dir(dir) {
		if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			return all
		}
		all = append(all, dir)
	}
}
