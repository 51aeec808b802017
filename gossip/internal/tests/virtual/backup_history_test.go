//go:build long || race

package virtual

import (
	"bytes"
	"errors"
	"io/fs"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

func backupHistory(t *testing.T, backup []byte) gossip.History {
	t.Helper()
	h, err := gossip.BackupHistory(bytes.NewReader(backup))
	fixture.Must(t, err)
	return h
}

// A history covers its ancestors, even after their writes and incarnations have been collected.
func TestBackupHistory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		if _, err := gossip.DirHistory(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("DirHistory of an empty directory = %v, want ErrNotExist", err)
		}

		a := fixture.StartAlone(t, "a", fixture.Dir(dir))
		a.Set(t, "k", "first")
		backup := fixture.Backup(t, a)
		first := backupHistory(t, backup)
		a.Set(t, "k", "second")
		second := backupHistory(t, fixture.Backup(t, a))
		writer := a.Status().Self
		if _, err := gossip.DirHistory(dir); !errors.Is(err, gossip.ErrLocked) {
			t.Errorf("DirHistory of a running node = %v, want ErrLocked", err)
		}
		fixture.Must(t, a.Crash())
		crashed, err := gossip.DirHistory(dir)
		fixture.Must(t, err)

		// collect deletes the key, and returns the history once its writer has been pruned.
		collect := func(dir string) gossip.History {
			n := fixture.StartAlone(t, "a", fixture.Dir(dir))
			n.Delete(t, "k")
			fixture.Eventually(t, time.Hour, "the writer is pruned", func() bool { return n.Status().Vector.Version(writer) == 0 })
			h := backupHistory(t, fixture.Backup(t, n))
			fixture.Must(t, n.Close())
			return h
		}
		pruned := collect(dir)
		restored := t.TempDir()
		fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "a", Dir: restored}, bytes.NewReader(backup)))
		forked := collect(restored)

		a = fixture.StartAlone(t, "a", fixture.Dir(t.TempDir()))
		a.Set(t, "k", "1")
		a.Set(t, "k", "2")
		a.Set(t, "k", "3")
		emptied := backupHistory(t, fixture.Backup(t, a))

		for name, tt := range map[string]struct {
			h, other         gossip.History
			covers, overlaps bool
		}{
			"itself":              {first, first, true, true},
			"nothing":             {first, gossip.History{}, true, false},
			"an earlier backup":   {second, first, true, true},
			"a later backup":      {first, second, false, true},
			"after a crash":       {crashed, second, true, true},
			"after pruning":       {pruned, second, true, true},
			"before pruning":      {second, pruned, false, true},
			"the restored backup": {forked, first, true, true},
			"a lost branch":       {forked, second, false, true},
			"on an empty volume":  {emptied, first, false, false},
		} {
			covers, overlaps := tt.h.Covers(tt.other), tt.h.Overlaps(tt.other)
			if covers != tt.covers || overlaps != tt.overlaps {
				t.Errorf("%s: covers %t and overlaps %t, want %t and %t", name, covers, overlaps, tt.covers, tt.overlaps)
			}
		}
	})
}
