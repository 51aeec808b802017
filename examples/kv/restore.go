package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/flagutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// restoredName is an empty file in a -data directory that -restore has filled or accepted. Such a
// directory no longer needs the backup.
const restoredName = "restored"

// restore implements -restore, which may stay set across restarts. It fills an empty cfg.Dir from
// the named backup, and never changes one that has data.
func restore(ctx context.Context, cfg gossip.Config, name string) error {
	stored, err := gossip.DirHistory(cfg.Dir)
	switch {
	case errors.Is(err, gossip.ErrDamaged):
		return nil // Start reports the damage, or applies -refill
	case errors.Is(err, fs.ErrNotExist):
		err = fillDir(ctx, cfg, name)
	case err != nil:
		return err
	default:
		err = checkDir(cfg, stored, name)
	}
	if err != nil {
		return fmt.Errorf("-restore: %w", err)
	}

	// If this fails, the next start compares the directory with the backup again.
	_ = os.WriteFile(filepath.Join(cfg.Dir, restoredName), nil, 0o600)
	return nil
}

func fillDir(ctx context.Context, cfg gossip.Config, name string) error {
	from, err := os.Open(name)
	if err != nil {
		return flagutil.WithoutPath(err)
	}
	defer from.Close()

	if err := gossip.Restore(ctx, cfg, from); err != nil {
		return err
	}
	cfg.Logger.Info("restored the backup", "file", name, "dir", cfg.Dir)
	return nil
}

// checkDir returns an error if using the data in cfg.Dir would leave out the writes in a backup.
func checkDir(cfg gossip.Config, stored gossip.History, name string) error {
	_, err := os.Stat(filepath.Join(cfg.Dir, restoredName))
	wasRestored := err == nil
	info, err := os.Stat(name)
	isFile := err == nil && info.Mode().IsRegular()
	if wasRestored && !isFile { // it was removed, or is a pipe that may never have a writer again
		cfg.Logger.Info("skipping -restore: -data was restored earlier, and the backup is gone")
		return nil
	}

	saved, err := readHistory(name)
	switch {
	case err != nil && wasRestored:
		cfg.Logger.Warn("skipping -restore: -data was restored earlier, and the backup is unusable", "error", err)
	case err != nil:
		return err
	case stored.Covers(saved):
		cfg.Logger.Info("skipping -restore: -data already has all writes in the backup")
	case stored.Overlaps(saved) && len(cfg.Join) > 0: // another daemon made it while this one was behind
		cfg.Logger.Warn("skipping -restore: -data is from the same cluster, but lacks writes in the backup; " +
			"unless another daemon has them, restore into an empty directory")
	default:
		return invalid(fmt.Errorf("%s already contains data, and lacks writes that are in the backup: "+
			"omit -restore to keep using it, or set -data to an empty directory; "+
			"to keep the writes of both, omit -restore here, and let a temporary daemon restore the backup and join", cfg.Dir))
	}
	return nil
}

func readHistory(name string) (gossip.History, error) {
	from, err := os.Open(name)
	if err != nil {
		return gossip.History{}, flagutil.WithoutPath(err)
	}
	defer from.Close()
	return gossip.BackupHistory(from)
}
