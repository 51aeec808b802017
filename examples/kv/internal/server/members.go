package server

import (
	"errors"
	"net/http"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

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
		api.WriteError(w, http.StatusInternalServerError, err.Error())
	}
}
