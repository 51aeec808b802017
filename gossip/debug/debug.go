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
		mux.Handle("GET "+path, pageHandler())
	}
	mux.Handle("GET /nodes", &nodesHandler{node: n})
	mux.HandleFunc("GET /explain", func(w http.ResponseWriter, r *http.Request) { serveExplain(n, w, r) })
	mux.HandleFunc("GET /members", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, members(n)) })
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, status(n)) })
	mux.HandleFunc("GET /spaces/{name}", func(w http.ResponseWriter, r *http.Request) { serveSpace(n, w, r) })
	return mux
}

// writeJSON writes a response with v as its body.
func writeJSON(w http.ResponseWriter, status int, v any) {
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

func writeError(w http.ResponseWriter, status int, message string) {
	writeJSON(w, status, map[string]string{"error": message})
}
