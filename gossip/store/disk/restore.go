package disk

import (
	"errors"
	"fmt"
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
	dir, err := filepath.Abs(dir)
	if err != nil {
		return fmt.Errorf("disk: %w", err)
	}
	created := missingDirs(dir)
	if err = restore(dir, cfg, backup, change); err != nil {
		for _, d := range created {
			_ = os.Remove(d) // fails if another program has added files
		}
	}
	return err
}

func restore(dir string, cfg store.Config, backup io.Reader, change func(records []byte) ([]byte, error)) error {
	_, statErr := os.Lstat(filepath.Join(dir, lockName))
	d, err := openDirectory(dir)
	if err != nil {
		return err
	}
	defer d.close()
	if cfg.Rand == nil {
		cfg.Rand = rand.Uint64
	}
	err = store.Restore(d, cfg, backup, change)
	if err != nil && errors.Is(statErr, fs.ErrNotExist) {
		removeLock(d.lock)
	}
	return err
}
