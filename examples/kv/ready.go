package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// syncTimeout is how long a request waits for the daemon to catch up. It is longer than the default
// -join-timeout, so the first daemon of a cluster answers requests that arrive right after it
// starts. It is shorter than the default -timeout of commands, so they see the cause of a failure.
const syncTimeout = 8 * time.Second

// ready reports whether this daemon has caught up with the cluster. It does not wait, because load
// balancers probe with short timeouts.
func (a *handler) ready(w http.ResponseWriter, r *http.Request) {
	if a.awaitSynced(w, r, 0) {
		a.health(w, r)
	}
}

// awaitCatchUp waits briefly until this daemon has caught up with the cluster. If it has not by
// then, it responds with an error and returns false. A handler must call it before any response
// that depends on having all keys, which includes concluding that a key is absent.
func (a *handler) awaitCatchUp(w http.ResponseWriter, r *http.Request) bool {
	return a.awaitSynced(w, r, a.syncTimeout)
}

func (a *handler) awaitSynced(w http.ResponseWriter, r *http.Request, wait time.Duration) bool {
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	defer context.AfterFunc(a.shutdown, cancel)()
	err := a.node.Synced(ctx)
	if err == nil {
		return true
	}
	switch seeds := a.node.Status().FailedSeeds; {
	case errors.Is(err, gossip.ErrClosed), a.shutdown.Err() != nil:
		fail(w, http.StatusServiceUnavailable, "the daemon is shutting down")
	case len(seeds) > 0:
		writeUnavailable(w, busyRetry, fmt.Sprintf("this daemon is not caught up: it has not found the others at its -join addresses: %v", seeds))
	default:
		writeUnavailable(w, busyRetry, "this daemon is still catching up with the cluster")
	}
	return false
}
