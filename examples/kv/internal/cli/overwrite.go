package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// maxEmptyBackup is the size above which a backup is assumed to have keys, without loading it.
const maxEmptyBackup = 4 << 20

// checkNoLoss fails if replacing the file name with the file next would lose data that the daemon
// has never had, as after a restart on an empty volume, or would turn a backup into an export.
func (c *caller) checkNoLoss(ctx context.Context, name, next string) error {
	saved, err := historyOf(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	wasBackup := err == nil
	var fresh gossip.History
	if wasBackup {
		fresh, err = historyOf(next)
	}

	switch {
	case errors.Is(err, gossip.ErrDamaged) && wasBackup:
		return fmt.Errorf("keeping %s, because it is a backup, and -restore cannot read an export; use kv backup, or name a new file", name)
	case errors.Is(err, gossip.ErrDamaged):
		return c.checkNotEmptied(ctx, name, next)
	case err != nil:
		return fmt.Errorf("keeping %s, because it cannot be compared with the new file: %w", name, err)
	case !fresh.Covers(saved):
		return fmt.Errorf("keeping %s, because it has writes that %s lacks: that daemon has lost data, is behind, or is in another cluster; "+
			"use another daemon, recover with -restore, or name a new file", name, c.addr)
	}
	return ctx.Err()
}

// historyOf returns the history of the named backup, or gossip.ErrDamaged for any other file.
func historyOf(name string) (gossip.History, error) {
	file, err := os.Open(name)
	if err != nil {
		return gossip.History{}, err
	}
	defer file.Close()
	return gossip.BackupHistory(file)
}

// checkNotEmptied is checkNoLoss for files without a history, such as exports. It fails if next
// has no keys only because the daemon has never had any, or has not found its cluster.
func (c *caller) checkNotEmptied(ctx context.Context, name, next string) error {
	if !mayHaveKeys(ctx, name) || mayHaveKeys(ctx, next) {
		return ctx.Err() // an interrupted load proves nothing
	}

	var s debug.Status
	body, _, err := c.fetch(ctx, "/v1/status")
	if err == nil {
		err = c.decode(body, hasFields("spaces"), &s)
	}
	switch statusOf(err) {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound:
		report(c.stderr, "kv: warning: replacing %s with a file that has no keys, without knowing whether %s has found its cluster: %v", name, c.addr, err)
		return nil // a proxy may forward only some routes
	}
	if err != nil {
		return fmt.Errorf("keeping %s, because %s sent no keys, and then no status: %w", name, c.addr, err)
	}

	if len(s.Vector) == 0 && s.Spaces[api.Space].Keys == 0 {
		return fmt.Errorf("keeping %s, because %s has no keys, and knows of no writes; use another daemon, or name a new file", name, c.addr)
	}

	seeds := unreachedSeeds(s)
	hasOtherKeys := c.only != "" && s.Spaces[api.Space].Keys > 0
	if len(seeds) == 0 || hasOtherKeys || c.hasSharedWrites(ctx, s) {
		return nil
	}
	return fmt.Errorf("keeping %s, because %s has no keys and has not reached its -join addresses (%s); use another daemon, or name a new file",
		name, c.addr, strings.Join(seeds, "; "))
}

// unreachedSeeds describes the seeds that do not answer a daemon.
func unreachedSeeds(s debug.Status) []string {
	seeds := s.FailedSeeds
	for _, p := range s.Problems {
		if p.Kind == string(transport.ProblemSeed) { // it has peers, which may be as empty as it is
			seeds = append(seeds, p.Text)
		}
	}
	return seeds
}

// hasSharedWrites reports whether a daemon has been in a cluster that had keys. If it has none now,
// they were deleted or have expired.
func (c *caller) hasSharedWrites(ctx context.Context, s debug.Status) bool {
	for replica := range s.Vector {
		if !strings.HasPrefix(replica, s.Name+"/") {
			return true
		}
	}

	// The daemon made all writes itself.
	var members []debug.Member
	body, _, err := c.fetch(ctx, "/v1/members")
	if err == nil {
		err = c.decode(body, isMemberList, &members)
	}
	return err == nil && len(members) > 1
}

// mayHaveKeys returns true unless the named file is missing, empty, or a backup without keys.
func mayHaveKeys(ctx context.Context, name string) bool {
	info, err := os.Stat(name)
	switch {
	case err != nil:
		return !errors.Is(err, fs.ErrNotExist)
	case info.Size() == 0:
		return false
	case info.Size() > maxEmptyBackup:
		return true
	}

	file, err := os.Open(name)
	if err != nil {
		return true
	}
	defer file.Close()
	backup, err := gossip.OpenBackup(ctx, file)
	if err != nil {
		return true // it may be an export
	}
	defer func() { _ = backup.Close() }() // nothing was written to it

	var keys model.Map[[]byte]
	return backup.Attach(api.Space, &keys) != nil || keys.Len() > 0
}
