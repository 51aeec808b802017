//go:build long || race

package cli

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/keyio"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// A proxyPage is a response that a proxy sends in place of the daemon's.
type proxyPage struct {
	status            int
	contentType, body string
}

func (p proxyPage) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	w.Header()["Content-Type"] = strings.Fields(p.contentType) // an empty list prevents a default
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("ETag", `"5f3a-14"`)
	w.WriteHeader(p.status)
	io.WriteString(w, p.body)
}

var proxyPages = []proxyPage{
	{200, "text/html", "<html>Sign in</html>"},
	{200, "text/plain", "Back soon"},
	{200, "application/octet-stream", "Back soon"},
	{200, "", "Back soon"},
	{200, "", ""},
	{200, "application/json", `{"status":"down"}`},
	{200, "application/json", `{"name":"gateway","text":"Sign in"}`},
	{200, "application/json", `{}`},
	{200, "application/json", `[]`},
	{200, "application/json", `[{}]`},
	{200, "application/json", `null`},
	{202, "", ""},
}

var writeCommands = []string{"put k v", "delete k", "import -", "retire b", "retire -unreachable", "join 127.0.0.1:1"}

// runAt runs a command line against addr, with one entry to import on standard input.
func runAt(t *testing.T, addr, line string) (stdout, stderr string, code int) {
	var out, errs bytes.Buffer
	stdin := strings.NewReader(`{"key":"k","text":"v"}` + "\n")
	code = Run(t.Context(), append(strings.Fields(line), "-http", addr), stdin, &out, &errs)
	return out.String(), errs.String(), code
}

// newProxy returns a reverse proxy for a new daemon.
func newProxy(t *testing.T) *httputil.ReverseProxy {
	daemon, err := url.Parse(serve(t))
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(daemon)
	proxy.Transport = kvtest.Client.Transport
	return proxy
}

func TestProxyPageIsNoSuccess(t *testing.T) {
	t.Parallel()
	lines := append([]string{"members", "status", "status -json", "get k", "get status", "watch", "explain k", "backup -", "export", "list", "list -values"}, writeCommands...)
	for _, page := range append([]proxyPage{{status: 204}}, proxyPages...) {
		for _, redirect := range []int{0, 301, 302, 303, 307, 308} {
			proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if redirect != 0 && r.URL.Path != "/login" {
					http.Redirect(w, r, "/login", redirect)
					return
				}
				page.ServeHTTP(w, r)
			}))
			for _, line := range lines {
				stdout, stderr, code := runAt(t, proxy.URL, line)
				if code != exitFailed || stdout != "" && stdout != keyio.Incomplete {
					t.Errorf("page %v, redirect %d: kv %s = %d, %q, %q; want 1 and no output", page, redirect, line, code, stdout, stderr)
				}
			}
			proxy.Close()
		}
	}
}

// A proxy that forwards reads but answers writes itself leaves their outcome unknown.
func TestProxyAnswersOnlyWrites(t *testing.T) {
	t.Parallel()
	daemon := newProxy(t)
	failures := []proxyPage{{502, "text/html", "<html>"}, {504, "", ""}, {504, "application/json", `{"error":"timeout"}`}}
	for _, page := range append(failures, proxyPages...) {
		mux := http.NewServeMux()
		mux.Handle("GET /", daemon)
		mux.Handle("/", page)
		proxy := httptest.NewServer(mux)
		for _, line := range writeCommands {
			if _, stderr, code := runAt(t, proxy.URL, line); code != exitFailed || !strings.Contains(stderr, "may still have been applied") {
				t.Errorf("page %v: kv %s = %d, %q; want 1 and an unknown outcome", page, line, code, stderr)
			}
		}
		proxy.Close()
	}
}

// Commands work through proxies that redirect and change headers, even if a value looks like a page.
func TestWorkingProxies(t *testing.T) {
	t.Parallel()
	for _, changed := range []http.Header{
		{},
		{"Content-Type": {"text/html"}},
		{"Cache-Control": {"private"}, "X-Content-Type-Options": nil},
		{"Etag": nil, "X-Write-Token": nil, "Cache-Control": nil},
	} {
		for _, hidden := range []string{"/metrics", "/v1/members"} {
			t.Run(fmt.Sprint(changed, hidden), func(t *testing.T) {
				daemon := newProxy(t)
				daemon.ModifyResponse = func(resp *http.Response) error {
					maps.Copy(resp.Header, changed)
					return nil
				}
				mux := http.NewServeMux()
				mux.Handle(hidden, http.NotFoundHandler())
				mux.Handle("/moved/", http.StripPrefix("/moved", daemon))
				mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
					http.Redirect(w, r, "/moved"+r.RequestURI, http.StatusPermanentRedirect)
				})
				proxy := httptest.NewServer(mux)
				defer proxy.Close()

				for _, step := range []struct{ line, want string }{
					{"put k <html>", ""}, {"get k", "<html>"}, {"list", "k\n"}, {"delete k", ""}, {"list", ""}, {"import -", "imported keys=1\n"},
				} {
					if stdout, stderr, code := runAt(t, proxy.URL, step.line); code != 0 || stdout != step.want {
						t.Errorf("kv %s = %d, %q, %q; want 0 and %q", step.line, code, stdout, stderr, step.want)
					}
				}
			})
		}
	}
}

// A proxy may forward only the routes for keys, and remove every header that identifies a daemon.
func TestProxyOfKeysOnly(t *testing.T) {
	t.Parallel()
	disconnect := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	for name, otherRoutes := range map[string]http.Handler{"page": proxyPages[0], "disconnect": disconnect} {
		t.Run(name, func(t *testing.T) {
			daemon := newProxy(t)
			daemon.ModifyResponse = func(resp *http.Response) error {
				resp.Header = http.Header{"Content-Type": resp.Header["Content-Type"]}
				return nil
			}
			mux := http.NewServeMux()
			mux.Handle("/v1/kv", daemon)
			mux.Handle("/v1/kv/", daemon)
			mux.Handle("/", otherRoutes)
			proxy := httptest.NewServer(mux)
			defer proxy.Close()

			for _, step := range []struct{ line, want string }{{"put k v", ""}, {"get k", "v"}, {"list", "k\n"}, {"delete k", ""}} {
				if stdout, stderr, code := runAt(t, proxy.URL, step.line); code != 0 || stdout != step.want {
					t.Errorf("kv %s = %d, %q, %q; want 0 and %q", step.line, code, stdout, stderr, step.want)
				}
			}
		})
	}
}

// newGateway returns a proxy for a new daemon that gives all responses the same header. It replaces
// each 404 with a page, as the server of a single-page application does.
func newGateway(t *testing.T, contentType string) http.Handler {
	gateway := newProxy(t)
	gateway.ModifyResponse = func(resp *http.Response) error {
		resp.Header = http.Header{"Content-Type": {contentType}}
		if resp.StatusCode == http.StatusNotFound {
			resp.Body.Close()
			resp.StatusCode = http.StatusOK
			resp.Body = io.NopCloser(strings.NewReader("<html>Welcome</html>"))
		}
		return nil
	}
	return gateway
}

func TestGetBehindGatewayThatDropsHeaders(t *testing.T) {
	t.Parallel()
	for name, alter := range map[string]func(*http.Request){
		"whole requests":     func(*http.Request) {},
		"no request headers": func(r *http.Request) { clear(r.Header) },
		"no listings":        func(r *http.Request) { r.URL.Path = strings.TrimSuffix(r.URL.Path, "/kv") },
	} {
		for _, contentType := range []string{"text/html", "application/json", "application/octet-stream"} {
			t.Run(name+", "+contentType, func(t *testing.T) {
				gateway := newGateway(t, contentType)
				proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					r = r.Clone(r.Context())
					alter(r)
					gateway.ServeHTTP(w, r)
				}))
				defer proxy.Close()

				for _, step := range []struct {
					line, want string
					code       int
				}{
					{"put a&b/c other", "", 0},
					{"get a&b", "", exitFailed},
					{"put a&b <html>", "", 0},
					{"get a&b", "<html>", 0},
				} {
					if stdout, stderr, code := runAt(t, proxy.URL, step.line); code != step.code || stdout != step.want {
						t.Errorf("kv %s = %d, %q, %q; want %d and %q", step.line, code, stdout, stderr, step.code, step.want)
					}
				}
			})
		}
	}
}

// Without headers, kv get takes several requests, between which the value can change.
func TestGetOfChangingKeyBehindGateway(t *testing.T) {
	t.Parallel()
	gateway := newGateway(t, "text/html")
	var version atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		value := strings.NewReader(fmt.Sprint("version ", version.Add(1)))
		gateway.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "http://localhost/v1/kv/k", value))
		gateway.ServeHTTP(w, r)
	}))
	defer proxy.Close()

	if stdout, stderr, code := runAt(t, proxy.URL, "get k"); code != 0 || !strings.HasPrefix(stdout, "version ") {
		t.Errorf("kv get k = %d, %q, %q; want 0 and one of the values", code, stdout, stderr)
	}
}

// Without X-Next-After, a listing of several pages is complete, or else fails.
func TestLongListBehindGateway(t *testing.T) {
	t.Parallel()
	gateway := newGateway(t, "application/json")
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		clear(r.Header) // so that the pages are short
		gateway.ServeHTTP(w, r)
	}))
	defer proxy.Close()

	var want strings.Builder
	for i := range maxResponseBytes/maxLine + 1 {
		fmt.Fprintf(&want, "text/%04d v\n", i)
		for _, prefix := range []string{"text/", "binary/%FF"} {
			target := fmt.Sprintf("http://localhost/v1/kv/%s%04d", prefix, i)
			gateway.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, target, strings.NewReader("v")))
		}
	}

	if stdout, stderr, code := runAt(t, proxy.URL, "list -values text/"); code != 0 || stdout != want.String() {
		t.Errorf("kv list = %d, %q, %q; want 0 and %q", code, stdout, stderr, want.String())
	}
	for _, line := range []string{"list -values binary/", "export"} {
		if _, stderr, code := runAt(t, proxy.URL, line); code != exitFailed {
			t.Errorf("kv %s = %d, %q; want 1", line, code, stderr)
		}
	}
}

// Neither a conditional request nor a listing can confirm these values.
func TestGetOfUnlistedKey(t *testing.T) {
	t.Parallel()
	proxy := newFilter(t, "ETag", "If-None-Match", "X-Content-Type-Options")
	for key, handler := range map[string]http.Handler{"\xff": proxy, "k": hiding("/v1/kv", proxy)} {
		proxy.put(key, "v")
		if stdout, stderr, code := runBehind(t, handler, "get "+key); code != 0 || stdout != "v" {
			t.Errorf("kv get %q = %d, %q, %q; want 0 and v", key, code, stdout, stderr)
		}
	}
}
