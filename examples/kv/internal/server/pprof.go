package server

import (
	"fmt"
	"net/http"
	"net/http/pprof"
	runtimepprof "runtime/pprof"
	"strconv"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
)

// maxProfileSeconds limits the duration of a profile. Only one CPU profile can run at a time, so an
// endless one would lock out other clients.
const maxProfileSeconds = 3600

// profile serves the runtime's profiles and their index. Unlike package pprof, it does not serve
// the command line, which may hold -key.
func (h *handler) profile(w http.ResponseWriter, r *http.Request) {
	if !h.pprof {
		api.WriteError(w, http.StatusNotFound, "profiling is off: start the daemon with -pprof")
		return
	}
	if text := r.URL.Query().Get("seconds"); text != "" {
		if n, err := strconv.Atoi(text); err != nil || n < 1 || n > maxProfileSeconds {
			api.WriteError(w, http.StatusBadRequest, fmt.Sprintf("seconds: want a number from 1 to %d, got %.64q", maxProfileSeconds, text))
			return
		}
	}
	ctx, cancel := h.untilShutdown(r.Context())
	defer cancel()
	r = r.WithContext(ctx)
	switch name := r.PathValue("profile"); {
	case name == "":
		pprof.Index(w, r)
	case name == "profile":
		pprof.Profile(w, r)
	case name == "trace":
		pprof.Trace(w, r)
	case runtimepprof.Lookup(name) != nil:
		pprof.Handler(name).ServeHTTP(w, r)
	case name == "cmdline":
		api.WriteError(w, http.StatusNotFound, "the command line is not served, because it may hold secrets")
	default:
		api.WriteError(w, http.StatusNotFound, "no such profile")
	}
}
