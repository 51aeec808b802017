package server

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
)

// Route describes one operation of the API. A route for GET also serves HEAD.
type Route struct {
	Method     string
	Path       string   // may have one {placeholder}, which matches any text, including slashes
	Parameters []string // of the query
}

// route is a Route with its implementation, which finds the decoded placeholder in r.PathValue.
type route struct {
	Route
	serve func(h *handler, w http.ResponseWriter, r *http.Request)
}

const (
	keyPath    = "/v1/kv/{key}"
	healthPath = "/healthz"
	readyPath  = "/readyz"
)

// routes lists all operations. The first one that matches a request serves it.
var routes = []route{
	{Route{"GET", keyPath, nil}, withKey((*handler).get)},
	{Route{"PUT", keyPath, []string{"ttl", "confirm"}}, withKey((*handler).put)},
	{Route{"DELETE", keyPath, []string{"confirm"}}, withKey((*handler).delete)},
	{Route{"GET", "/v1/kv", []string{"prefix", "after", "limit", "keys-only"}}, (*handler).list},
	{Route{"GET", "/v1/watch", []string{"prefix", "state-end", "skip-unchanged"}}, (*handler).watch},
	{Route{"GET", "/v1/export", []string{"prefix", "after"}}, (*handler).export},
	{Route{"POST", "/v1/import", []string{"confirm"}}, (*handler).importBatch},
	{Route{"GET", "/v1/backup", nil}, (*handler).backup},
	{Route{"GET", "/v1/status", nil}, (*handler).serveView},
	{Route{"GET", "/v1/members", nil}, (*handler).serveView},
	{Route{"POST", "/v1/members/{name}/retire", nil}, (*handler).retire},
	{Route{"POST", "/v1/retire-unreachable", nil}, (*handler).retireUnreachable},
	{Route{"POST", "/v1/join", []string{"addr"}}, (*handler).join},
	{Route{"GET", healthPath, nil}, (*handler).health},
	{Route{"GET", readyPath, []string{"verbose"}}, (*handler).ready},
	{Route{"GET", "/metrics", nil}, (*handler).serveMetrics},
	{Route{"GET", "/", []string{"space", "key", "node"}}, (*handler).servePage},
	{Route{"GET", "/page.js", nil}, (*handler).servePage},
	{Route{"GET", "/page.css", nil}, (*handler).servePage},
	{Route{"GET", "/nodes", nil}, (*handler).servePage},
	{Route{"GET", "/explain", []string{"space", "key", "node"}}, (*handler).servePage},
	{Route{"GET", "/spaces/" + api.Space, []string{"prefix", "limit", "cut", "writers"}}, (*handler).serveSpace},
	{Route{"GET", "/debug/pprof/", nil}, (*handler).profile},
	{Route{"GET", "/debug/pprof/{profile}", []string{"seconds", "debug", "gc"}}, (*handler).profile},
}

// Routes returns all operations of the API, including those that need Config.Pprof.
func Routes() []Route {
	var all []Route
	for _, rt := range routes {
		rt.Parameters = slices.Clone(rt.Parameters)
		all = append(all, rt.Route)
	}
	return all
}

// ServeHTTP routes by the path as it was sent. An http.ServeMux would redirect paths with empty or
// dot segments, which are valid keys.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := r.URL.EscapedPath()
	if path != healthPath {
		if !h.awaitStart(w, r) {
			return
		}
		if !h.awaitTokens(w, r) {
			return
		}
	}
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	var others []string // the methods of the routes that match only the path
	for _, rt := range routes {
		name, escaped, ok := rt.match(path)
		if !ok {
			continue
		}
		if rt.Method != method {
			others = append(others, rt.Method)
			continue
		}
		rawQuery, err := rt.checkSupported(r)
		if err != nil {
			api.WriteError(w, http.StatusBadRequest, err.Error())
			return
		}
		h.warner.checkQuery(r, rt.Path, rt.Parameters...)
		if rawQuery != r.URL.RawQuery { // remove the malformed parts only now, so that the warning covers them
			r = r.Clone(r.Context())
			r.URL.RawQuery = rawQuery
		}
		if name != "" {
			value, err := url.PathUnescape(escaped)
			if err != nil {
				api.WriteError(w, http.StatusBadRequest, "the "+name+" is not percent-encoded correctly")
				return
			}
			r.SetPathValue(name, value)
		}
		rt.serve(h, w, r)
		return
	}
	if len(others) == 0 {
		api.WriteError(w, http.StatusNotFound, "no such route")
		return
	}
	others = slices.Compact(others)
	w.Header().Set("Allow", strings.Replace(strings.Join(others, ", "), "GET", "GET, HEAD", 1))
	api.WriteError(w, http.StatusMethodNotAllowed, "method not allowed: use "+strings.Join(others, " or "))
}

// match reports whether path belongs to the route. If the route has a placeholder, match also
// returns its name and the text in its place.
func (rt Route) match(path string) (name, value string, ok bool) {
	prefix, rest, found := strings.Cut(rt.Path, "{")
	if !found {
		return "", "", path == rt.Path
	}
	name, suffix, _ := strings.Cut(rest, "}")
	if value, ok = strings.CutPrefix(path, prefix); ok {
		value, ok = strings.CutSuffix(value, suffix)
	}
	return name, value, ok
}
