package gossip

import (
	"fmt"
	"io"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/persist"
)

// A History records which writes and deletes a backup or a directory reflects, including those that
// have since been overwritten or collected. It holds no keys or values. Use it to check that a new
// backup descends from the one that it replaces. The zero value has no writes.
type History struct{ writes persist.History }

// BackupHistory returns the history of a backup. It holds only one part of the backup in memory at
// a time, and returns the same errors as [VerifyBackup].
func BackupHistory(from io.Reader) (History, error) {
	writes, err := persist.BackupHistory(from)
	if err != nil {
		return History{}, fmt.Errorf("gossip: read backup: %w", err)
	}
	return History{writes}, nil
}

// DirHistory returns the history of the state in a [Config.Dir], and does not change that state.
// The error wraps [io/fs.ErrNotExist] if there is none. It is [ErrDamaged] if the state is damaged
// or still awaits a [Config.Refill], and can also be [ErrLocked] or [ErrNewer].
func DirHistory(dir string) (History, error) {
	writes, err := persist.DirHistory(dir)
	if err != nil {
		return History{}, fmt.Errorf("gossip: Config.Dir: %s: %w", dir, err)
	}
	return History{writes}, nil
}

// Covers reports whether h has every write and delete that other has.
func (h History) Covers(other History) bool { return h.writes.Covers(other.writes) }

// Overlaps reports whether h has any write or delete that other has. The histories of clusters that
// have never exchanged data do not overlap.
func (h History) Overlaps(other History) bool { return h.writes.Overlaps(other.writes) }
