package server

import "net/http"

// maxBackups limits concurrent backups, because the node queues changes in memory for each one.
const maxBackups = 1

// backup sends the keys of this daemon, for -restore. If that fails, it aborts the response.
// The backup then lacks its end marker, so kv backup and -restore reject it.
func (h *handler) backup(w http.ResponseWriter, r *http.Request) {
	switch {
	case !h.awaitCatchUp(w, r):
		return
	case !h.backups.tryAcquire(1):
		writeUnavailable(w, busyRetry, "another backup is in progress")
		return
	}
	defer h.backups.release(1)
	w.Header().Set("Content-Type", "application/octet-stream")
	if r.Method == http.MethodHead {
		return
	}
	ctx, cancel := h.untilShutdown(r.Context())
	defer cancel()
	out := newStreamWriter(ctx, w)
	defer out.close()
	if err := h.node.Backup(ctx, out); err != nil {
		h.log.Warn("backup was interrupted", "error", err)
		panic(http.ErrAbortHandler)
	}
}
