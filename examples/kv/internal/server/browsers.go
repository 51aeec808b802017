package server

import (
	"fmt"
	"net/http"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/web"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
)

// guardBrowsers keeps web pages of other sites from using a visitor's browser to reach the daemon,
// and keeps responses out of caches unless next sets its own Cache-Control.
//
// It always refuses cross-origin requests that change state. A page can evade that check with DNS
// rebinding: it points its own host name at the daemon, which makes its requests same-origin. So it
// also refuses the host names that cfg does not allow.
func guardBrowsers(cfg Config, next http.Handler) http.Handler {
	origins := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		if !cfg.AnyHost && !web.AllowsHost(r, cfg.Hosts) {
			api.WriteError(w, http.StatusForbidden, fmt.Sprintf("the host name %.255q is not listed in the daemon's -allow-host", web.HostName(r.Host)))
			return
		}
		if err := origins.Check(r); err != nil {
			api.WriteError(w, http.StatusForbidden, "web pages of other origins may not write: "+err.Error())
			return
		}
		next.ServeHTTP(w, r)
	})
}
