package debug

import (
	"context"
	"embed"
	"encoding/json"
	"io/fs"
	"net/http"
	"sync"
	"time"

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
	mux.HandleFunc("GET /groups", func(w http.ResponseWriter, r *http.Request) { serveGroups(n, w, r) })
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

//go:embed page
var pageFiles embed.FS

// contentSecurityPolicy lets the page load only its own files, and keeps other sites from framing
// it.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// pageHandler serves the static files of the web page.
func pageHandler() http.Handler {
	dir, _ := fs.Sub(pageFiles, "page") // cannot fail for a valid path
	server := http.FileServerFS(dir)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", contentSecurityPolicy)
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-cache")
		server.ServeHTTP(w, r)
	})
}

// viewsTTL is how long the result of GET /nodes is cached. It bounds the load on the cluster,
// however many people have the page open.
const viewsTTL = 900 * time.Millisecond

// nodesHandler serves GET /nodes, which queries all members for their status.
type nodesHandler struct {
	node *gossip.Node

	mu        sync.Mutex
	views     []gossip.View
	fetchedAt time.Time
}

// get returns the cached views, and refreshes them first if they have expired.
func (a *nodesHandler) get(ctx context.Context) []gossip.View {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.fetchedAt) > viewsTTL {
		a.views, a.fetchedAt = a.node.Views(context.WithoutCancel(ctx)), time.Now()
	}
	return a.views
}

// ServeHTTP implements http.Handler.
func (a *nodesHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	views := a.get(r.Context())
	if views == nil {
		views = []gossip.View{}
	}
	s := a.node.Status()
	writeJSON(w, http.StatusOK, struct {
		Cluster string        `json:"cluster"`
		Self    string        `json:"self"`
		Nodes   []gossip.View `json:"nodes"`
	}{s.Cluster, s.Self.Node, views})
}

// explainTimeout limits how long GET /explain waits for other nodes.
const explainTimeout = 5 * time.Second

func serveExplain(n *gossip.Node, w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), explainTimeout)
	defer cancel()
	name := r.FormValue("node")
	if name == "" {
		name = n.Status().Self.Node
	}
	e, err := n.Explain(ctx, r.FormValue("space"), r.FormValue("key"), name)
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return
	}
	writeJSON(w, http.StatusOK, explanation(e))
}

// Explanation is the response to GET /explain. It is the JSON form of a [gossip.Explanation], and
// says why a node does or does not show a key.
type Explanation struct {
	// Cause classifies the result. It is one of the [gossip.Cause] values.
	Cause string `json:"cause"`
	// Text is the explanation as a sentence.
	Text string `json:"text"`
	// Writer is the name of the node that made the latest update to the key, or empty if no update is
	// known.
	Writer string `json:"writer,omitempty"`
	// Time is the time of that update in RFC 3339 format, or empty if no update is known.
	Time string `json:"time,omitempty"`
	// Silent lists the members that did not respond. Updates that only they hold are not considered.
	Silent []string `json:"silent,omitempty"`
}

func explanation(e gossip.Explanation) Explanation {
	return Explanation{Cause: string(e.Cause), Text: e.Text, Writer: e.Writer.Node, Time: rfc3339(e.Time), Silent: e.Silent}
}
