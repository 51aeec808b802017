package persist

import (
	"io"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/store/disk"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A History is a version vector that also has the pruned incarnations. See gossip.History.
type History struct {
	versions map[clock.Replica]clock.Version
	retired  map[string]message.Retirement // by node
}

// BackupHistory reads the history of a backup.
func BackupHistory(from io.Reader) (History, error) {
	return readHistory(func(load func([]byte) error) error { return store.ReadBackup(from, load) })
}

// DirHistory reads the history of a directory. See [disk.Read] for the errors.
func DirHistory(dir string) (History, error) {
	return readHistory(func(load func([]byte) error) error { return disk.Read(dir, load) })
}

// readHistory returns the history of the records that read passes to load.
func readHistory(read func(load func(records []byte) error) error) (History, error) {
	h := History{versions: map[clock.Replica]clock.Version{}, retired: map[string]message.Retirement{}}
	err := read(func(records []byte) error {
		return record.Decode(records, func(c *record.Changes) error {
			for _, u := range c.Came {
				h.include(u.Replica, u.Version)
			}
			for _, m := range c.Marks {
				h.include(m.Replica, m.Version)
			}
			for _, t := range c.Retired {
				h.retired[t.Node] = t
				for _, p := range t.Prunings {
					h.include(clock.Replica{Node: t.Node, Epoch: p.Epoch}, p.Version)
				}
			}
			return nil
		})
	})
	return h, err
}

func (h History) include(id clock.Replica, version clock.Version) {
	if version > h.versions[id] {
		h.versions[id] = version
	}
}

// has reports whether h reflects a replica's updates up to a version.
func (h History) has(id clock.Replica, version clock.Version) bool {
	known, isListed := h.versions[id]
	if known >= version {
		return true
	}

	// In these cases, the cluster has given up the remaining versions, or has not recorded them.
	t := h.retired[id.Node]
	isRetracted := t.Retracted && t.Gone == id.Epoch
	isSealed := slices.ContainsFunc(t.Prunings, func(p message.Pruning) bool {
		return p.Epoch == id.Epoch && p.Turn == message.Sealed
	})
	isUnrecorded := !isListed && (id.Epoch <= t.Before || slices.Contains(t.Vanished, id.Epoch))
	return isRetracted || isSealed || isUnrecorded
}

// Covers reports whether h has all updates of other.
func (h History) Covers(other History) bool {
	for id, version := range other.versions {
		if !h.has(id, version) {
			return false
		}
	}
	return true
}

// Overlaps reports whether h has any update of other.
func (h History) Overlaps(other History) bool {
	for id := range other.versions {
		if h.has(id, 1) {
			return true
		}
	}
	return false
}
