package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/wording"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// maxJoins limits concurrent requests to join, because each one opens connections.
const maxJoins = 4

// join contacts the gossip addresses in the addr parameters, and merges their cluster with this one.
func (h *handler) join(w http.ResponseWriter, r *http.Request) {
	query, err := parseQuery(r)
	addrs := parse.List(strings.Join(query["addr"], ","))
	switch {
	case err != nil:
		api.WriteError(w, http.StatusBadRequest, err.Error())
		return
	case len(addrs) == 0 || len(addrs) > api.MaxJoin:
		api.WriteError(w, http.StatusBadRequest, fmt.Sprintf("addr: want 1 to %d gossip addresses, got %d", api.MaxJoin, len(addrs)))
		return
	case !h.joins.tryAcquire(1):
		writeUnavailable(w, busyRetry, fmt.Sprintf("too many requests to join: at most %d at a time", maxJoins))
		return
	}
	defer h.joins.release(1)
	ctx, stop := h.untilShutdown(r.Context())
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, h.writeTimeout)
	defer cancel()
	switch count, err := h.node.Join(ctx, addrs...); {
	case errors.Is(err, gossip.ErrNameTaken):
		api.WriteError(w, http.StatusConflict, wording.Error(err))
	case err == nil || count > 0: // if catching up takes too long, it continues in the background
		h.log.Info("joined at a client's request", "addrs", addrs, "responded", count, "client", r.RemoteAddr)
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(api.Joined{Count: count}) // fails only if the client disconnected
	case errors.Is(err, gossip.ErrClosed), h.shutdown.Err() != nil:
		api.WriteError(w, http.StatusServiceUnavailable, "the daemon is shutting down")
	case errors.Is(err, gossip.ErrNotJoined):
		api.WriteError(w, http.StatusBadGateway, wording.Error(err))
	case ctx.Err() != nil:
		api.WriteError(w, http.StatusBadGateway, fmt.Sprintf("no address responded within %v", h.writeTimeout))
	default: // an address is malformed
		api.WriteError(w, http.StatusBadRequest, "addr: "+strings.TrimPrefix(wording.Error(err), "join: "))
	}
}

// retire declares a failed daemon permanently lost.
func (h *handler) retire(w http.ResponseWriter, r *http.Request) {
	switch err := h.node.Retire(r.Context(), r.PathValue("name")); {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, gossip.ErrUnknownNode):
		api.WriteError(w, http.StatusNotFound, "no such node")
	case errors.Is(err, gossip.ErrAlive):
		api.WriteError(w, http.StatusConflict, "cannot retire a node that is alive: stop it, or wait until it is marked as failed")
	case errors.Is(err, gossip.ErrClosed):
		api.WriteError(w, http.StatusServiceUnavailable, "the daemon is shutting down")
	default:
		api.WriteError(w, http.StatusInternalServerError, wording.Error(err))
	}
}

// retireUnreachable declares all daemons that are not live permanently lost.
func (h *handler) retireUnreachable(w http.ResponseWriter, r *http.Request) {
	switch names, err := h.node.RetireUnreachable(r.Context()); {
	case err == nil:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(api.Retired{Names: append([]string{}, names...)}) // fails only if the client disconnected
	case errors.Is(err, gossip.ErrClosed):
		api.WriteError(w, http.StatusServiceUnavailable, "the daemon is shutting down")
	default:
		api.WriteError(w, http.StatusInternalServerError, wording.Error(err))
	}
}
