package main

import (
	"errors"
	"net/http"
	"net/url"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

func (a *handler) retire(w http.ResponseWriter, r *http.Request, escaped string) {
	a.warner.checkQuery(r, "/v1/members/{name}/retire")
	name, err := url.PathUnescape(escaped)
	switch {
	case r.Method != http.MethodPost:
		w.Header().Set("Allow", "POST")
		fail(w, http.StatusMethodNotAllowed, "method not allowed: use POST")
		return
	case err != nil:
		fail(w, http.StatusBadRequest, "the name is not percent-encoded correctly")
		return
	}
	switch err := a.node.Retire(r.Context(), name); {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, gossip.ErrUnknownNode):
		fail(w, http.StatusNotFound, "no such node")
	case errors.Is(err, gossip.ErrAlive):
		fail(w, http.StatusConflict, "cannot retire a node that is alive: stop it, or wait until it is marked as failed")
	case errors.Is(err, gossip.ErrClosed):
		fail(w, http.StatusServiceUnavailable, "the daemon is shutting down")
	default:
		fail(w, http.StatusInternalServerError, err.Error())
	}
}
