package persist

import (
	"context"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/store/disk"
)

// A directory is marked as new or bare until its node has the cluster's data. Otherwise, a restart
// would make an empty store look complete.

// markIfNew marks a directory that Open has found empty, and records whether it has been synced.
func (s *Store) markIfNew() error {
	if s.NeedsRefill() {
		return nil
	}
	if !s.loaded {
		return disk.MarkNew(s.disk.Dir())
	}
	s.wasSynced = !disk.IsNew(s.disk.Dir())
	return nil
}

// WasSynced reports whether Open found the state of an earlier run that had the cluster's data.
func (s *Store) WasSynced() bool { return s.wasSynced }

// NeedsRefill reports whether the directory was emptied by SetAside, and has not been refilled from
// other nodes since.
func (s *Store) NeedsRefill() bool { return s.disk != nil && disk.IsBare(s.disk.Dir()) }

// RecordSync waits until synced is closed, and then removes the directory's marker. If the core
// closes first, the node waits for other nodes again at its next start.
func (s *Store) RecordSync(synced <-chan struct{}) {
	if s.wasSynced {
		return
	}
	select {
	case <-synced:
	case <-s.core.Done():
		select {
		case <-synced:
		default:
			return
		}
	}

	// The data must be on disk before the marker is removed.
	s.core.Flush()
	err := s.disk.Flush(context.Background())
	if err == nil {
		err = disk.MarkSynced(s.disk.Dir())
	}
	if err != nil {
		s.log.Logger().Warn("cannot record that the node has caught up: the next start will wait for other nodes again", "error", err)
	}
}
