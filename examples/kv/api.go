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

// Limits on requests.
const (
	maxKey    = 1 << 10          // bytes, after percent-decoding
	maxValue  = 512 << 10        // bytes
	writeWait = 10 * time.Second // for a write to pass flow control and be confirmed
	maxPage   = 10_000           // keys per page of a listing
	minTTL    = time.Millisecond
	maxTTL    = 10 * 365 * 24 * time.Hour
)

// handler routes and serves the requests of the API.
type handler struct {
	node   *gossip.Node
	keys   *model.Map[[]byte]
	log    *slog.Logger
	routes map[string]route // the GET routes, by path
	warner inputWarner

	writeTimeout  time.Duration // limits the wait for flow control and confirmation
	tokenTimeout  time.Duration // limits the wait for the writes that a request's tokens identify
	syncTimeout   time.Duration // limits the wait for the daemon to catch up
	valueBytes    semaphore     // bytes of values in requests and responses
	lists         semaphore
	backups       semaphore
	clockLog      logLimiter // for writes that are rejected because of the clock
	streams       *streamTable
	heartbeat     time.Duration      // interval between keep-alive comments in a watch
	shutdown      context.Context    // done once shutdown begins, which ends watches and backups
	beginShutdown context.CancelFunc // cancels shutdown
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

// ServeHTTP routes by the path as it was sent. An http.ServeMux would redirect paths with empty or
// dot segments, which are valid keys.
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

// parseQuery returns the query parameters of r. It fails if one of the named parameters is repeated
// or longer than a key.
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

// parseLimit returns the page size that a query asks for, or 0 if it asks for all keys.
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
