package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/time/rate"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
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
	clockLog      rate.Sometimes // for writes that are rejected because of the clock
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

func newHandler(cfg Config) *handler {
	h := &handler{
		node: cfg.Node, keys: cfg.Keys, log: cfg.Log, heartbeat: cfg.Heartbeat,
		writeTimeout: api.WriteTimeout, tokenTimeout: tokenTimeout, syncTimeout: syncTimeout,
	}
	h.valueBytes.limit, h.lists.limit, h.backups.limit = maxBytesInFlight, maxLists, maxBackups
	h.warner.log, h.clockLog.Interval = cfg.Log, time.Second
	h.shutdown, h.beginShutdown = context.WithCancel(context.Background())
	h.streams = newStreamTable(h.shutdown, cfg.Keys, cfg.Node.Synced)
	views := http.StripPrefix("/v1", debug.Handler(cfg.Node))
	page := debug.Handler(cfg.Node)
	h.routes = map[string]route{
		"/":                    {page, []string{"space", "key", "node"}},
		"/page.js":             {page, nil},
		"/page.css":            {page, nil},
		"/nodes":               {page, nil},
		"/explain":             {page, []string{"space", "key", "node"}},
		"/spaces/" + api.Space: {withSize("cut", page), []string{"prefix", "limit", "cut", "writers"}},
		"/v1/kv":               {http.HandlerFunc(h.list), []string{"prefix", "after", "limit"}},
		"/v1/watch":            {http.HandlerFunc(h.watch), []string{"prefix", "state-end"}},
		"/v1/members":          {views, nil},
		"/v1/status":           {views, nil},
		"/v1/backup":           {http.HandlerFunc(h.backup), nil},
		"/healthz":             {http.HandlerFunc(h.health), nil},
		"/readyz":              {http.HandlerFunc(h.ready), nil},
		"/metrics":             {promhttp.HandlerFor(cfg.Metrics, promhttp.HandlerOpts{}), nil},
	}
	return h
}

// ServeHTTP routes by the path as it was sent. An http.ServeMux would redirect paths with empty or
// dot segments, which are valid keys.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !h.awaitTokens(w, r) {
		return
	}
	path := r.URL.EscapedPath()
	if escaped, ok := strings.CutPrefix(path, "/v1/kv/"); ok {
		h.serveKey(w, r, escaped)
		return
	}
	if escaped, ok := strings.CutPrefix(path, "/v1/members/"); ok {
		if escaped, ok := strings.CutSuffix(escaped, "/retire"); ok {
			h.retire(w, r, escaped)
			return
		}
	}
	route, ok := h.routes[path]
	switch {
	case !ok:
		api.WriteError(w, http.StatusNotFound, "no such route")
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD")
		api.WriteError(w, http.StatusMethodNotAllowed, "method not allowed: use GET")
	default:
		h.warner.checkQuery(r, path, route.parameters...)
		route.handler.ServeHTTP(w, r)
	}
}

// withSize lets a query parameter have a unit of size, although next expects a plain number of
// bytes.
func withSize(name string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		if _, err := strconv.Atoi(query.Get(name)); err != nil && len(query.Get(name)) <= api.MaxKey {
			if size, err := parse.Size(query.Get(name)); err == nil {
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
		if n := len(query.Get(name)); n > api.MaxKey {
			return nil, fmt.Errorf("%s: got %d bytes, want at most %d", name, n, api.MaxKey)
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
	if err != nil || n < 1 || n > api.MaxPage {
		return 0, fmt.Errorf("limit: want a number from 1 to %d, got %q", api.MaxPage, query.Get("limit"))
	}
	return n, nil
}

func (h *handler) health(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, "ok")
}

// Values of the Retry-After header.
const (
	busyRetry  = time.Second      // for a limit that is exceeded, or a daemon that is catching up
	writeRetry = time.Second      // for a write that was throttled or has not arrived
	clockRetry = 10 * time.Second // for a wrong clock, which an operator must correct
	watchRetry = 10 * time.Second // for too many watches
)

// writeUnavailable responds with status 503 and a Retry-After header.
func writeUnavailable(w http.ResponseWriter, retry time.Duration, message string) {
	w.Header().Set("Retry-After", strconv.Itoa(int(retry.Seconds())))
	api.WriteError(w, http.StatusServiceUnavailable, message)
}

// The error messages for an exhausted semaphore.
var (
	tooManyBytes = fmt.Sprintf("too much data in flight: values may total at most %d bytes at a time", maxBytesInFlight)
	tooManyLists = fmt.Sprintf("too many key listings: at most %d at a time", maxLists)
)

// semaphore is a weighted semaphore that fails instead of blocking.
type semaphore struct {
	limit int64
	used  atomic.Int64
}

// tryAcquire reports whether n more units fit within the limit. If so, the caller must release
// them.
func (s *semaphore) tryAcquire(n int64) bool {
	if s.used.Add(n) <= s.limit {
		return true
	}
	s.used.Add(-n)
	return false
}

func (s *semaphore) release(n int64) { s.used.Add(-n) }

// retire declares a failed daemon permanently lost.
func (h *handler) retire(w http.ResponseWriter, r *http.Request, escaped string) {
	h.warner.checkQuery(r, "/v1/members/{name}/retire")
	name, err := url.PathUnescape(escaped)
	switch {
	case r.Method != http.MethodPost:
		w.Header().Set("Allow", "POST")
		api.WriteError(w, http.StatusMethodNotAllowed, "method not allowed: use POST")
		return
	case err != nil:
		api.WriteError(w, http.StatusBadRequest, "the name is not percent-encoded correctly")
		return
	}
	switch err := h.node.Retire(r.Context(), name); {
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
