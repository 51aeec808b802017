package server

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/access"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// withAccess returns cfg with the tokens r and w for reading and writing.
func withAccess(t *testing.T, cfg Config) Config {
	t.Helper()
	file := filepath.Join(t.TempDir(), "access")
	kvtest.WriteFile(t, file, "write token w\nread token r\n")
	var err error
	if cfg.Access, err = access.Open(file, nil, cfg.Log); err != nil {
		t.Fatal(err)
	}
	return cfg
}

// basic returns an Authorization header with the given password.
func basic(password string) string {
	r := http.Request{Header: http.Header{}}
	r.SetBasicAuth("anyone", password)
	return r.Header.Get("Authorization")
}

func TestOnlyHealthWhileStarting(t *testing.T) {
	t.Parallel()
	cfg := newConfig(t, gossip.Config{})
	node, keys := cfg.Node, cfg.Keys
	cfg.Node, cfg.Keys = nil, nil
	var server *Server
	base, _ := serveConfig(t, cfg, func(s *Server) { server, s.handler.syncTimeout = s, time.Millisecond })
	for _, rt := range Routes() {
		request := rt.Method + " " + strings.NewReplacer("{", "", "}", "").Replace(rt.Path)
		code, header := send(t, base, request, api.TokenHeader, "token")
		if ok := rt.Path == "/healthz"; ok && code != 200 || !ok && (code != 503 || header.Get("Retry-After") == "") {
			t.Errorf("%s = %d, %v; want 200 for /healthz, and otherwise 503 with Retry-After", request, code, header)
		}
	}
	server.Attach(node, keys)
	if code, _ := send(t, base, "PUT /v1/kv/k"); code != 204 {
		t.Errorf("PUT after Attach = %d, want 204", code)
	}
}

// A request that arrives while the daemon starts is served once it has started.
func TestRequestWaitsForStart(t *testing.T) {
	t.Parallel()
	cfg := newConfig(t, gossip.Config{})
	node, keys := cfg.Node, cfg.Keys
	cfg.Node, cfg.Keys = nil, nil
	h := newHandler(cfg)
	h.syncTimeout = time.Hour

	probe := httptest.NewRequest(http.MethodGet, "/readyz", nil)
	probe.Header.Set("Accept", "text/event-stream")
	w := httptest.NewRecorder()
	if h.ServeHTTP(w, probe); w.Code != 503 {
		t.Errorf("GET /readyz = %d, want 503", w.Code)
	}

	ctx := &waitingContext{Context: t.Context(), onWait: sync.OnceFunc(func() { h.attach(node, keys) })}
	w = httptest.NewRecorder()
	if h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPut, "/v1/kv/k", nil)); w.Code != 204 {
		t.Errorf("PUT = %d %s, want 204", w.Code, w.Body)
	}
}

// waitingContext calls onWait when its user prepares to wait for it.
type waitingContext struct {
	context.Context
	onWait func()
}

func (c *waitingContext) Done() <-chan struct{} {
	c.onWait()
	return c.Context.Done()
}

func TestProfiles(t *testing.T) {
	t.Parallel()
	cfg := withAccess(t, newConfig(t, gossip.Config{}))
	off, _ := serveConfig(t, cfg)
	cfg.Pprof = true
	on, _ := serveConfig(t, cfg)
	for path, want := range map[string]int{
		"": 200, "heap": 200, "goroutine?debug=1": 200, "cmdline": 404, "absent": 404,
		"profile?seconds=0": 400, "profile?seconds=3601": 400, "trace?seconds=soon": 400,
	} {
		request := "GET /debug/pprof/" + path
		withToken, _ := send(t, on, request, "Authorization", "Bearer r")
		without, _ := send(t, on, request)
		disabled, _ := send(t, off, request, "Authorization", "Bearer w")
		if withToken != want || without != 401 || disabled != 404 {
			t.Errorf("%s = %d with a token, %d without, %d if disabled; want %d, 401, 404", request, withToken, without, disabled, want)
		}
	}
}

func TestBasicAuthentication(t *testing.T) {
	t.Parallel()
	base, _ := serveConfig(t, withAccess(t, newConfig(t, gossip.Config{})))
	for _, tt := range []struct {
		request, password, site, dest string
		want                          int
		challenge                     bool
	}{
		{"GET /", "", "none", "document", 401, true},
		{"GET /", "", "cross-site", "document", 401, true},
		{"GET /nodes", "wrong", "same-origin", "empty", 401, true},
		{"GET /v1/status", "", "", "", 401, false},
		{"GET /metrics", "", "", "", 401, false},
		{"GET /", "r", "none", "document", 200, false},
		{"GET /", "r", "cross-site", "document", 200, false},
		{"GET /nodes", "r", "same-origin", "empty", 200, false},
		{"PUT /v1/kv/k", "r", "", "", 403, false},
		{"PUT /v1/kv/k", "w", "", "", 204, false},
		{"PUT /v1/kv/k", "w", "cross-site", "empty", 403, false},
		{"GET /", "r", "cross-site", "iframe", 401, false},
		{"GET /v1/kv/k", "r", "same-site", "image", 401, false},
		{"GET /debug/pprof/profile", "r", "cross-site", "document", 401, false},
	} {
		code, header := send(t, base, tt.request, "Authorization", basic(tt.password), "Sec-Fetch-Site", tt.site, "Sec-Fetch-Dest", tt.dest)
		offers := header.Values("WWW-Authenticate")
		challenge := strings.HasPrefix(header.Get("WWW-Authenticate"), "Basic ")
		if code != tt.want || challenge != tt.challenge || slices.Contains(offers, "Bearer") != (code == 401) {
			t.Errorf("%+v: got %d with the challenges %q", tt, code, offers)
		}
		if code == 200 && (header.Get("Cross-Origin-Resource-Policy") != "same-origin" || header.Get("X-Frame-Options") == "") {
			t.Errorf("%+v: other pages may embed the response: %v", tt, header)
		}
	}
}

func TestJoinErrors(t *testing.T) {
	t.Parallel()
	base, h := serve(t, func(s *Server) { s.handler.writeTimeout = 50 * time.Millisecond })
	silent := kvtest.Listen(t).Addr().String()
	patient, _ := serve(t)
	for _, query := range []string{"", "addr=", "addr=%zz", "addr=127.0.0.1:port", "addr=" + silent + ",," + silent, strings.Repeat("addr="+silent+"&", api.MaxJoin+1)} {
		kvtest.WantError(t, "POST", patient+"/v1/join?"+query, nil, 400)
	}
	kvtest.WantError(t, "GET", base+"/v1/join?addr="+silent, nil, 405)
	kvtest.WantError(t, "POST", base+"/v1/join?addr="+silent, nil, 502)
	h.joins.used.Add(maxJoins)
	kvtest.WantError(t, "POST", base+"/v1/join?addr="+silent, nil, 503)
}

func TestListKeysOnly(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	kvtest.Do(t, "PUT", base+"/v1/kv/k", []byte("v"))
	for _, query := range []string{"keys-only", "keys-only&limit=1"} {
		if _, got, _ := kvtest.Do(t, "GET", base+"/v1/kv?"+query, nil); string(bytes.TrimSpace(got)) != `{"k":""}` {
			t.Errorf("?%s = %s, want k with an empty value", query, got)
		}
	}
}
