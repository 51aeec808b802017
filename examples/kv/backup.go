package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// maxBackups limits concurrent backups, because the node queues changes in memory for each one.
const maxBackups = 1

// backup sends the keys of this daemon, for -restore. If that fails, it aborts the response.
// The backup then lacks its end marker, so kv backup and -restore reject it.
func (a *handler) backup(w http.ResponseWriter, r *http.Request) {
	switch {
	case a.node.Status().Store.Dir == "":
		fail(w, http.StatusNotFound, "cannot make a backup: this daemon has no -data directory")
		return
	case !a.awaitCatchUp(w, r):
		return
	case !a.backups.tryAcquire(1):
		writeUnavailable(w, busyRetry, "another backup is in progress")
		return
	}
	defer a.backups.release(1)
	w.Header().Set("Content-Type", "application/octet-stream")
	if r.Method == http.MethodHead {
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(a.shutdown, cancel)()
	out := newStreamWriter(ctx, w)
	defer out.close()
	if err := a.node.Backup(ctx, chunkWriter{out}); err != nil {
		a.log.Warn("backup was interrupted", "err", err)
		panic(http.ErrAbortHandler)
	}
}

// chunkWriter splits large writes, so that a slow client gets a new write deadline for each chunk.
type chunkWriter struct{ *streamWriter }

func (p chunkWriter) Write(b []byte) (int, error) {
	for piece := range slices.Chunk(b, 64<<10) {
		if err := p.write(string(piece)); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

// restore initializes cfg.Dir from the named backup file.
func restore(ctx context.Context, cfg gossip.Config, name string) error {
	from, err := os.Open(name)
	if err != nil {
		return fmt.Errorf("-restore: %w", err)
	}
	defer from.Close()
	err = gossip.Restore(ctx, cfg, from)
	if errors.Is(err, gossip.ErrExists) {
		return fmt.Errorf("-restore: %s already contains data: omit -restore to keep using it, or set -data to an empty directory", cfg.Dir)
	}
	if err != nil {
		return fmt.Errorf("-restore: %w", err)
	}
	return nil
}
