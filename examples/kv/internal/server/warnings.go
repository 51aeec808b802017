package server

import (
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
)

// The daemon logs each distinct warning about requests once per warningPeriod, and at most
// maxWarnings different warnings in each period.
const (
	warningPeriod = time.Minute
	maxWarnings   = 16
)

// inputWarner warns about parts of requests that have no effect. Such requests are still accepted,
// because existing clients may send them. It is safe for concurrent use.
type inputWarner struct {
	log *slog.Logger

	mu     sync.Mutex
	since  time.Time // start of the current period
	logged map[warning]bool
}

// warning identifies a warning about a request. It has no keys or values, which may be secret.
type warning struct{ message, route, name string }

// checkQuery warns about query parameters that are malformed, repeated, or not among known.
func (iw *inputWarner) checkQuery(r *http.Request, route string, known ...string) {
	if r.URL.RawQuery == "" {
		return
	}
	route = r.Method + " " + route
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		iw.warn(r, warning{"a request has a malformed query string", route, ""})
	}
	names := slices.Sorted(maps.Keys(query))
	for _, name := range names[:min(len(names), maxWarnings)] {
		switch {
		case !slices.Contains(known, name):
			iw.warn(r, warning{"ignoring an unknown query parameter", route, name})
		case len(query[name]) > 1:
			iw.warn(r, warning{"a request repeats a query parameter", route, name})
		}
	}
}

// checkEncoding warns about a value that has a Content-Encoding. The value is stored as sent,
// because decoding it would change the bytes that existing clients read back, and make them depend
// on the version of the daemon.
func (iw *inputWarner) checkEncoding(r *http.Request, route string) {
	for _, name := range parse.List(strings.Join(r.Header.Values("Content-Encoding"), ",")) {
		if name != "" && !strings.EqualFold(name, "identity") {
			iw.warn(r, warning{"ignoring Content-Encoding: the value is stored as sent, and readers get the encoded bytes", r.Method + " " + route, name})
			return
		}
	}
}

func (iw *inputWarner) warn(r *http.Request, w warning) {
	w.route, w.name = fmt.Sprintf("%.64s", w.route), fmt.Sprintf("%.64s", w.name)
	if !iw.admit(w) {
		return
	}

	shown := w.name
	if len(shown) > maxShownName {
		shown = "[redacted]"
	}
	iw.log.Warn(w.message, "input", shown, "route", w.route, "client", r.RemoteAddr)
}

// maxShownName is the length of the longest name in a warning. A longer one may be a misplaced
// token.
const maxShownName = 20

// admit reports whether the rate limit allows w to be logged.
func (iw *inputWarner) admit(w warning) bool {
	iw.mu.Lock()
	defer iw.mu.Unlock()
	if now := time.Now(); now.Sub(iw.since) >= warningPeriod {
		iw.since, iw.logged = now, map[warning]bool{}
	}
	if iw.logged[w] || len(iw.logged) >= maxWarnings {
		return false
	}
	iw.logged[w] = true
	return true
}
