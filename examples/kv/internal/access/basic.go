package access

import (
	"net/http"
	"strings"
)

// A browser cannot send a bearer token by itself, so a token is also accepted as the password of
// HTTP Basic authentication. The browser then remembers it, and adds it even to requests that pages
// of other sites cause. The server refuses all writes from such pages, and this file keeps them
// from reading.

const basicChallenge = `Basic realm="kv", charset="UTF-8"`

// offersBasic reports whether the refusal of r should make a browser ask for a token. That applies
// to the debug page and the profiles, but not to the routes for programs.
func offersBasic(r *http.Request) bool {
	return !strings.HasPrefix(r.URL.Path, "/v1/") && r.URL.Path != "/metrics" && !fromOtherOrigin(r)
}

// basicToken returns the password of a request with Basic authentication, unless a page of another
// origin caused the request. Browsers reveal that only over HTTPS and to loopback addresses, so
// basicToken also adds headers that forbid other pages to embed the response.
func basicToken(w http.ResponseWriter, r *http.Request) (token string, ok bool) {
	_, token, ok = r.BasicAuth()
	if !ok || fromOtherOrigin(r) {
		return "", false
	}
	w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
	w.Header().Set("X-Frame-Options", "SAMEORIGIN")
	return token, true
}

// fromOtherOrigin reports whether the browser says that a page of another origin caused r.
// Following a link to the debug page does not count, because only the user sees the result.
func fromOtherOrigin(r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site == "" || site == "none" || site == "same-origin" {
		return false
	}
	return r.Method != http.MethodGet || r.URL.Path != "/" || r.Header.Get("Sec-Fetch-Dest") != "document"
}
