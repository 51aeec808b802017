package debug

import (
	"encoding/json"
	"net/http"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// Handler returns an HTTP handler that serves the debug page and the JSON API for n. The handler is
// safe for concurrent use, even after n is closed.
func Handler(n *gossip.Node) http.Handler {
	mux := http.NewServeMux()
	for _, path := range []string{"/{$}", "/page.js", "/page.css"} {
		mux.Handle("GET "+path, page())
	}
	mux.Handle("GET /nodes", &nodes{node: n})
	mux.HandleFunc("GET /explain", func(w http.ResponseWriter, r *http.Request) { explain(n, w, r) })
	mux.HandleFunc("GET /members", func(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, members(n)) })
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, status(n)) })
	mux.HandleFunc("GET /spaces/{name}", func(w http.ResponseWriter, r *http.Request) { space(n, w, r) })
	return mux
}

// writeJSON writes a response with v as its body.
func answer(w http.ResponseWriter, status int, v any) {
	setHeaders(w)
	w.WriteHeader(status)
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // fails only if the client has disconnected
}

// setHeaders marks a response as JSON that must not be cached.
func setHeaders(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
}

func fail(w http.ResponseWriter, status int, message string) {
	answer(w, status, map[string]string{"error": message})
}
