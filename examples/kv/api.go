package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Limits of the API.
const (
	maxKey    = 1 << 10          // bytes of a key, percent-decoded
	maxValue  = 512 << 10        // bytes of a value
	writeWait = 10 * time.Second // for a write that has to wait for its turn
	maxPage   = 10_000           // keys of a page
	minTTL    = time.Millisecond
	maxTTL    = 10 * 365 * 24 * time.Hour
)

// handler is the HTTP API:
//
//	PUT /v1/kv/{key}      204; the body is the value, at most 512 KiB, all of it:
//	                      400 for Content-Range; 503 with Retry-After when gossip
//	                      could not carry it within 10 s, or this daemon's clock is
//	                      far ahead of the others', or the disk of -data fails;
//	                      500 when it failed just then: the value is written, but a
//	                      crash of this daemon may lose it; 507 when the daemon is full
//	                      (-max-keys, -max-bytes).
//	                      ?ttl=30s: it expires so long after the write, from 1ms to
//	                      3650d, as a Go duration that may also have days
//	                      ?confirm=majority, all, or a number: the answer comes when that
//	                      many daemons have the value, those with -data on disk. 504 after
//	                      10 s: the value is written, but not confirmed
//	GET /v1/kv/{key}      200 with the value, and how long it will live in X-TTL if it
//	                      expires; 404
//	DELETE /v1/kv/{key}   204, also for an unknown key; 503, and ?confirm, like PUT
//	GET /v1/kv?prefix=P   {"key": "value in base64", …}; &limit=N&after=K for pages
//	GET /v1/watch?prefix=P  server-sent events, see watch
//	GET /                 a page that shows what the cluster does, and explains why a
//	                      daemon does not show a key; see package gossip/debug
//	GET /v1/members       [{"name", "addr", "state", "self"}, …]
//	POST /v1/members/{name}/retire  204: a failed node is declared lost for good;
//	                      404 if nothing is known of it, 409 if it is alive
//	GET /v1/status        this node's view of itself and the data
//	GET /v1/backup        all keys of a daemon with -data, for -restore; 404 without,
//	                      503 while another one is sent
//	GET /healthz          ok
//	GET /readyz           ok once this daemon has the keys that the others had when it
//	                      started; 503 until then
//	GET /metrics          Prometheus
//
// Until /readyz is ok, a request whose answer depends on having all keys waits for up to 8 s and
// then fails with 503. These are listings, backups, conditional writes, and a GET or DELETE of a
// key that the daemon does not have.
//
// The answer to a PUT or DELETE has a token in the header X-Write-Token. A later request with this
// header, to any daemon of the cluster, sees that write. The header may have several tokens, separated
// by commas. If a write does not arrive within 5 s, the answer is 503; if it never will, 412.
//
// GET and PUT of a key say in ETag which value it has. With If-Match or If-None-Match all
// three do what they are asked for only if that is so: else it is 412, or 304 for a GET.
// For a write this daemon decides by what it knows, in one step with the write: of writes
// that two daemons accept at the same time the later one wins.
//
// A key is everything after /v1/kv/, percent-decoded once: slashes, empty and
// dot segments are part of it. Any bytes will do, but in the JSON list those that
// are not UTF-8 show as U+FFFD. Errors are {"error": "…"}; only what is no HTTP
// request, such as a path with a broken escape, net/http answers by itself.
type handler struct {
	node   *gossip.Node
	keys   *model.Map[[]byte]
	log    *slog.Logger
	routes map[string]route // by path; all of them GET
	warner inputWarner

	writeTimeout  time.Duration // how long a write may wait for its turn, or to be confirmed
	tokenTimeout  time.Duration // how long a request may wait for the writes that its tokens name
	syncTimeout   time.Duration // how long a request may wait for the daemon to catch up
	valueBytes    semaphore     // for values
	lists         semaphore
	backups       semaphore
	clockLog      logLimiter // warnings that writes are refused because of it
	streams       *streamTable
	heartbeat     time.Duration      // between comments in a stream
	shutdown      context.Context    // done when streams are to end …
	beginShutdown context.CancelFunc // … after this
}

// route is a handler and the query parameters that it uses.
type route struct {
	handler    http.Handler
	parameters []string
}

func newHandler(node *gossip.Node, keys *model.Map[[]byte], registry *prometheus.Registry, log *slog.Logger, heartbeat time.Duration) *handler {
	a := &handler{node: node, keys: keys, log: log, writeTimeout: writeWait, tokenTimeout: tokenTimeout, syncTimeout: syncTimeout, heartbeat: heartbeat}
	a.valueBytes.limit, a.lists.limit, a.backups.limit = maxBytesInFlight, maxLists, maxBackups
	a.warner.log = log
	a.shutdown, a.beginShutdown = context.WithCancel(context.Background())
	a.streams = newStreamTable(a.shutdown, keys, node.Synced)
	views := http.StripPrefix("/v1", debug.Handler(node))
	page := debug.Handler(node)
	a.routes = map[string]route{
		"/":                {page, []string{"space", "key", "node"}},
		"/page.js":         {page, nil},
		"/page.css":        {page, nil},
		"/nodes":           {page, nil},
		"/explain":         {page, []string{"space", "key", "node"}},
		"/spaces/" + space: {withSize("cut", page), []string{"prefix", "limit", "cut", "writers"}},
		"/v1/kv":           {http.HandlerFunc(a.list), []string{"prefix", "after", "limit"}},
		"/v1/watch":        {http.HandlerFunc(a.watch), []string{"prefix", "state-end"}},
		"/v1/members":      {views, nil},
		"/v1/status":       {views, nil},
		"/v1/backup":       {http.HandlerFunc(a.backup), nil},
		"/healthz":         {http.HandlerFunc(a.health), nil},
		"/readyz":          {http.HandlerFunc(a.ready), nil},
		"/metrics":         {promhttp.HandlerFor(registry, promhttp.HandlerOpts{}), nil},
	}
	return a
}

// ServeHTTP routes by the path as it was sent. http.ServeMux would redirect
// paths with empty or dot segments, which are good keys.
func (a *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !a.awaitTokens(w, r) {
		return
	}
	path := r.URL.EscapedPath()
	if escaped, ok := strings.CutPrefix(path, "/v1/kv/"); ok {
		a.serveKey(w, r, escaped)
		return
	}
	if escaped, ok := strings.CutPrefix(path, "/v1/members/"); ok {
		if escaped, ok := strings.CutSuffix(escaped, "/retire"); ok {
			a.retire(w, r, escaped)
			return
		}
	}
	route, ok := a.routes[path]
	switch {
	case !ok:
		fail(w, http.StatusNotFound, "no such route")
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD")
		fail(w, http.StatusMethodNotAllowed, "method not allowed: use GET")
	default:
		a.warner.checkQuery(r, path, route.parameters...)
		route.handler.ServeHTTP(w, r)
	}
}

// withSize lets a query parameter have a unit of size, although next expects a plain number of bytes.
func withSize(name string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		if _, err := strconv.Atoi(query.Get(name)); err != nil && len(query.Get(name)) <= maxKey {
			if size, err := parseSize(query.Get(name)); err == nil {
				query.Set(name, strconv.FormatInt(size, 10))
				r = r.Clone(r.Context())
				r.URL.RawQuery = query.Encode()
			}
		}
		next.ServeHTTP(w, r)
	})
}

// parseQuery returns the query, in which each of the named parameters may be once, and none
// be longer than a key.
func parseQuery(r *http.Request, names ...string) (url.Values, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, fmt.Errorf("invalid query string: %w", err)
	}
	for _, name := range names {
		if len(query[name]) > 1 {
			return nil, fmt.Errorf("%s: given %d times, want at most once", name, len(query[name]))
		}
		if n := len(query.Get(name)); n > maxKey {
			return nil, fmt.Errorf("%s: got %d bytes, want at most %d", name, n, maxKey)
		}
	}
	return query, nil
}

// parseLimit returns the largest number of keys that a query asks for, 0 for all.
func parseLimit(query url.Values) (int, error) {
	if !query.Has("limit") {
		return 0, nil
	}
	n, err := strconv.Atoi(query.Get("limit"))
	if err != nil || n < 1 || n > maxPage {
		return 0, fmt.Errorf("limit: want a number from 1 to %d, got %q", maxPage, query.Get("limit"))
	}
	return n, nil
}

func (a *handler) health(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, "ok")
}

// answer writes v as JSON. It sets Content-Length, so that the client has the complete response
// while drainBodies is still reading the request.
func answer(w http.ResponseWriter, status int, v any) {
	var body bytes.Buffer
	e := json.NewEncoder(&body)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err) // callers pass only types that have an encoding
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(body.Len()))
	w.WriteHeader(status)
	w.Write(body.Bytes())
}
