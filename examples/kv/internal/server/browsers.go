package server

import (
	"fmt"
	"net"
	"net/http"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
)

// guardBrowsers keeps web pages of other sites from using a visitor's browser to reach the daemon,
// and keeps responses out of caches unless next sets its own Cache-Control.
//
// It always refuses cross-origin requests that change state. A page can evade that check with DNS
// rebinding: it points its own host name at the daemon, which makes its requests same-origin. So if
// hosts is not empty, requests for other host names are refused too.
func guardBrowsers(hosts []string, next http.Handler) http.Handler {
	origins := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		if host := requestHost(r); !hostAllowed(hosts, host) {
			api.WriteError(w, http.StatusForbidden, fmt.Sprintf("the host name %.255q is not listed in the daemon's -allow-host", host))
			return
		}
		if err := origins.Check(r); err != nil {
			api.WriteError(w, http.StatusForbidden, "web pages of other origins may not write: "+err.Error())
			return
		}
		next.ServeHTTP(w, r)
	})
}

// hostAllowed reports whether a request may name host. No other site controls an IP address or
// localhost, and only clients other than browsers omit the host, so these are always allowed.
func hostAllowed(hosts []string, host string) bool {
	return len(hosts) == 0 || slices.Contains(hosts, host) || parse.IsIP(host) || host == "localhost" || host == ""
}

// requestHost returns the canonical host of a request, without the port.
func requestHost(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = parse.Unbracket(r.Host)
	}
	return parse.CanonicalHost(host)
}
