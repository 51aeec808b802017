package blob

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"time"
)

// Config configures a [Store]. Only Dir is required.
type Config struct {
	// Dir is the directory that holds this node's copies. The store creates it if necessary. It must not be
	// the node's gossip.Config.Dir, or be shared with another store.
	Dir string

	// MaxBytes limits the total size of the copies. A copy counts in full from the start of its transfer. By
	// default, only the disk limits them.
	MaxBytes int64

	// KeepUnpinned is how long a copy is kept after it was last pinned or read. It is deleted sooner if
	// another blob needs the space. The default is one hour.
	KeepUnpinned time.Duration

	// RepairInterval is how often the store counts the copies of pinned blobs. A copy is replaced once it is
	// missing in two consecutive counts, so a quick restart moves no data. The default is one minute.
	RepairInterval time.Duration

	// ScanRate limits the background scan for damaged copies, in bytes per second. A scan starts at most once in
	// 60 times RepairInterval. The default is 4 MiB, which covers 1 TiB in three days.
	ScanRate int64

	// Logger receives messages about damage and repairs. By default, warnings and errors go to the
	// node's gossip.Config.Logger, which gets only a few lines of each kind per minute.
	Logger *slog.Logger
}

func (c Config) withDefaults(nodeLog *slog.Logger) (_ Config, err error) {
	switch {
	case c.Dir == "":
		return c, errors.New("Config.Dir is required")
	case c.MaxBytes < 0:
		return c, fmt.Errorf("Config.MaxBytes: %d is negative", c.MaxBytes)
	case c.ScanRate < 0:
		return c, fmt.Errorf("Config.ScanRate: %d is negative", c.ScanRate)
	case c.KeepUnpinned < 0:
		return c, fmt.Errorf("Config.KeepUnpinned: %v is negative", c.KeepUnpinned)
	case c.RepairInterval < 0:
		return c, fmt.Errorf("Config.RepairInterval: %v is negative", c.RepairInterval)
	}
	c.MaxBytes = cmp.Or(c.MaxBytes, math.MaxInt64)
	c.KeepUnpinned = cmp.Or(c.KeepUnpinned, time.Hour)
	c.RepairInterval = cmp.Or(c.RepairInterval, time.Minute)
	c.ScanRate = cmp.Or(c.ScanRate, 4<<20)
	c.Logger = cmp.Or(c.Logger, nodeLog)
	c.Dir, err = filepath.Abs(c.Dir)
	return c, err
}
