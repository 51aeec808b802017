package server

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
)

func TestErrors(t *testing.T) {
	t.Parallel()
	base, h := serve(t)
	tests := []struct {
		method, path string
		body         []byte
		want         int
	}{
		{"GET", "/v1/kv/unknown", nil, 404},
		{"PUT", "/v1/kv/", []byte("v"), 400},
		{"PUT", "/v1/kv/" + strings.Repeat("k", api.MaxKey+1), []byte("v"), 400},
		{"PUT", "/v1/kv/large", make([]byte, api.MaxValue+1), 413},
		{"POST", "/v1/kv/a", []byte("v"), 405},
		{"PATCH", "/v1/kv/a", []byte("v"), 405},
		{"PUT", "/v1/kv", []byte("v"), 405},
		{"DELETE", "/v1/kv", nil, 405},
		{"POST", "/v1/status", nil, 405},
		{"PUT", "/healthz", nil, 405},
		{"GET", "/v1/kv?prefix=%zz", nil, 400},
		{"GET", "/v1/kv?limit=0", nil, 400},
		{"GET", "/v1/kv?limit=-1", nil, 400},
		{"GET", "/v1/kv?limit=10001", nil, 400},
		{"GET", "/v1/kv?limit=", nil, 400},
		{"GET", "/v1/kv?limit=ten", nil, 400},
		{"GET", "/v1/kv?limit=1&limit=2", nil, 400},
		{"GET", "/v1/kv?after=%zz", nil, 400},
		{"GET", "/v1/kv?after=" + strings.Repeat("k", api.MaxKey+1), nil, 400},
		{"GET", "/v1/watch?prefix=%zz", nil, 400},
		{"GET", "/v1/watch?prefix=a&prefix=b", nil, 400},
		{"POST", "/v1/watch", nil, 405},
		{"PUT", "/v1/kv/a?ttl=", []byte("v"), 400},
		{"PUT", "/v1/kv/a?ttl=0", []byte("v"), 400},
		{"PUT", "/v1/kv/a?ttl=0s", []byte("v"), 400},
		{"PUT", "/v1/kv/a?ttl=-30s", []byte("v"), 400},
		{"PUT", "/v1/kv/a?ttl=30", []byte("v"), 400},
		{"PUT", "/v1/kv/a?ttl=soon", []byte("v"), 400},
		{"PUT", "/v1/kv/a?ttl=999us", []byte("v"), 400},
		{"PUT", "/v1/kv/a?ttl=87601h", []byte("v"), 400},
		{"PUT", "/v1/kv/a?ttl=9999999999999h", []byte("v"), 400},
		{"PUT", "/v1/kv/a?ttl=1s&ttl=2s", []byte("v"), 400},
		{"PUT", "/v1/kv/a?ttl=%zz", []byte("v"), 400},
		{"GET", "/v1/kv/a", nil, 404},
		{"POST", "/", nil, 405},
		{"GET", "/v1", nil, 404},
		{"GET", "/v2/kv/a", nil, 404},
		{"GET", "/v1/kvs", nil, 404},
		{"GET", "/healthz/", nil, 404},
	}
	for _, tt := range tests {
		kvtest.WantError(t, tt.method, base+tt.path, tt.body, tt.want)
	}
	_, _, header := kvtest.Do(t, "POST", base+"/v1/kv/a", nil)
	if got := header.Get("Allow"); got != "GET, HEAD, PUT, DELETE" {
		t.Errorf("Allow = %q, want GET, HEAD, PUT, DELETE", got)
	}

	// The limit also applies to a value of unknown length.
	req, err := http.NewRequestWithContext(t.Context(), "PUT", base+"/v1/kv/large", io.LimitReader(zeros{}, api.MaxValue+1))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := kvtest.Client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != 413 {
		t.Errorf("chunked PUT over the limit = %d, want 413", resp.StatusCode)
	}

	if err := h.node.Close(); err != nil {
		t.Fatal(err)
	}
	kvtest.WantError(t, "PUT", base+"/v1/kv/late", []byte("v"), 503)
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

// The error for an oversized part of a request names the limit.
func TestTooLargeRequests(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	long := strings.Repeat("k", api.MaxKey+1)
	for _, tt := range []struct {
		name, method, path string
		body               []byte
		code               int
		text               string
	}{
		{"key", "PUT", "/v1/kv/" + long, nil, 400, "1024 bytes"},
		{"prefix of a list", "GET", "/v1/kv?prefix=" + long, nil, 400, "at most 1024"},
		{"prefix of a watch", "GET", "/v1/watch?prefix=" + long, nil, 400, "at most 1024"},
		{"after", "GET", "/v1/kv?limit=1&after=" + long, nil, 400, "at most 1024"},
		{"value", "PUT", "/v1/kv/k", make([]byte, api.MaxValue+1), 413, "524288 bytes"},
		{"page", "GET", "/v1/kv?limit=10001", nil, 400, "10000"},
		{"ttl", "PUT", "/v1/kv/k?ttl=87600h1s", nil, 400, "87600h"},
	} {
		if code, got, _ := kvtest.Do(t, tt.method, base+tt.path, tt.body); code != tt.code || !bytes.Contains(got, []byte(tt.text)) {
			t.Errorf("%s = %d %.100q, want %d and %q", tt.name, code, got, tt.code, tt.text)
		}
	}
}

func TestStatusRoutes(t *testing.T) {
	t.Parallel()
	base, h := serve(t)
	kvtest.Do(t, "PUT", base+"/v1/kv/a", []byte("1"))
	kvtest.Do(t, "PUT", base+"/v1/kv/b", []byte("2"))
	kvtest.Do(t, "DELETE", base+"/v1/kv/b", nil)

	_, body, _ := kvtest.Do(t, "GET", base+"/v1/status", nil)
	var s debug.Status
	if err := json.Unmarshal(body, &s); err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	sp := s.Spaces["kv"]
	if s.Name != "alone" || s.Epoch == 0 || !s.Clean || s.Peers != 0 || sp.Keys != 1 {
		t.Errorf("status = %s, want a clean node named alone with an epoch, no peers, and one key", body)
	}
	if v := s.Vector[h.node.Status().Self.String()]; v != 3 {
		t.Errorf("own version = %d after three writes, want 3: %s", v, body)
	}
	if h, err := hex.DecodeString(sp.Hash); err != nil || len(h) != 16 || sp.Hash == strings.Repeat("0", 32) {
		t.Errorf("hash = %q, want 16 nonzero bytes in hex", sp.Hash)
	}

	_, body, _ = kvtest.Do(t, "GET", base+"/v1/members", nil)
	var members []debug.Member
	if err := json.Unmarshal(body, &members); err != nil || len(members) != 1 ||
		members[0] != (debug.Member{Name: "alone", Addr: h.node.Status().Addr, State: "alive", Self: true}) {
		t.Errorf("members = %s, %v; want only this node", body, err)
	}
	if code, body, _ := kvtest.Do(t, "GET", base+"/healthz", nil); code != 200 || string(body) != "ok" {
		t.Errorf("GET /healthz = %d %q, want 200 ok", code, body)
	}
	_, body, _ = kvtest.Do(t, "GET", base+"/metrics", nil)
	if !bytes.Contains(body, []byte("# TYPE ")) {
		t.Errorf("GET /metrics = %.200q, want the Prometheus text format", body)
	}
}

// The daemon serves the debug page and all routes that the page uses.
func TestDebugPage(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	if status, body, _ := kvtest.Do(t, http.MethodPut, base+"/v1/kv/k", []byte("blue")); status != http.StatusNoContent {
		t.Fatalf("PUT = %d %s, want 204", status, body)
	}
	for path, want := range map[string]string{
		"/":                                      "<title>Cluster</title>",
		"/page.js":                               "fetch(",
		"/page.css":                              "color-scheme",
		"/nodes":                                 `"self":"alone"`,
		"/explain?space=" + api.Space + "&key=k": `"cause":"shown"`,
		"/spaces/" + api.Space + "?writers=true": `{"name":"k","value":"blue","writer":"alone"`,
		"/explain?space=" + api.Space + "&key=none": `"cause":"unwritten"`,
	} {
		if status, body, _ := kvtest.Do(t, http.MethodGet, base+path, nil); status != http.StatusOK || !strings.Contains(string(body), want) {
			t.Errorf("%s: %d %s, want %s", path, status, body, want)
		}
	}
}

func TestUnitsInQueries(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	if code, body, _ := kvtest.Do(t, "PUT", base+"/v1/kv/k?ttl=2d", []byte(strings.Repeat("v", 2000))); code != 204 {
		t.Fatalf("PUT with ttl=2d = %d %s, want 204", code, body)
	}
	_, _, header := kvtest.Do(t, "GET", base+"/v1/kv/k", nil)
	if left, err := time.ParseDuration(header.Get("X-TTL")); err != nil || left.Round(time.Hour) != 48*time.Hour {
		t.Errorf("X-TTL = %v, %v; want about 48h", left, err)
	}
	_, want, _ := kvtest.Do(t, "GET", base+"/spaces/kv?cut=1024", nil)
	if code, got, _ := kvtest.Do(t, "GET", base+"/spaces/kv?cut=1KiB", nil); code != 200 || string(got) != string(want) {
		t.Errorf("cut=1KiB = %d %.80q, want the same as cut=1024", code, got)
	}
}

func TestIgnoredInputIsLogged(t *testing.T) {
	t.Parallel()
	cfg, log := newConfig(t, gossip.Config{}), new(proctest.Buffer)
	cfg.Log = slog.New(slog.NewTextHandler(log, nil))
	base, _ := serveConfig(t, cfg)
	for _, tt := range []struct {
		request, encoding string
		code              int
		want              string // part of the warning; empty for none
	}{
		{"PUT /v1/kv/k?ttl=1h&confirm=1", "identity", 204, ""},
		{"GET /v1/kv?prefix=k&limit=1&after=a", "", 200, ""},
		{"HEAD /v1/watch?prefix=k&state-end", "", 200, ""},
		{"GET /spaces/kv?prefix=k&limit=1&cut=9&writers=true", "", 200, ""},
		{"GET /v1/kv/secret?TTL=secret", "", 404, "input=TTL"},
		{"GET /v1/kv/k?confrim=3", "", 200, "input=confrim"},
		{"GET /v1/kv/other?confrim=2", "", 404, ""}, // already logged
		{"GET /v1/kv/k?confirm=2", "", 200, "input=confirm"},
		{"DELETE /v1/kv/k?ttl=1s", "", 400, ""},
		{"GET /v1/kv?prefx=k", "", 200, "input=prefx"},
		{"GET /v1/kv?secret0123456789abcdef0123456789", "", 200, "input=[redacted]"},
		{"GET /v1/status?json", "", 200, "input=json"},
		{"GET /healthz?a=%zz", "", 200, "malformed"},
		{"POST /v1/members/b/retire?force", "", 404, "input=force"},
		{"PUT /v1/kv/k?request_id=secret", "", 204, "input=request_id"},
		{"GET /spaces/kv?prefix=a&prefix=b", "", 200, "repeats"},
		{"PUT /v1/kv/k", "identity, gzip", 204, "ignoring Content-Encoding"},
	} {
		code, _ := send(t, base, tt.request, "Content-Encoding", tt.encoding)
		got := log.Take()
		if code != tt.code || strings.Contains(got, " route=") != (tt.want != "") || !strings.Contains(got, tt.want) || strings.Contains(got, "secret") {
			t.Errorf("%s = %d and logs %q; want %d and %q", tt.request, code, got, tt.code, tt.want)
		}
	}
}

func TestWarningsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log proctest.Buffer
		g := inputWarner{log: slog.New(slog.NewTextHandler(&log, nil))}
		for period := range 2 {
			for i := range 1000 {
				g.checkQuery(httptest.NewRequest("GET", fmt.Sprintf("/?%d%s", i, strings.Repeat("x", 1000)), nil), "/")
			}
			if got := log.Take(); strings.Count(got, "\n") != maxWarnings || len(got) > 300*maxWarnings {
				t.Errorf("period %d: logged %d lines and %d bytes, want %d short lines", period, strings.Count(got, "\n"), len(got), maxWarnings)
			}
			time.Sleep(warningPeriod)
		}
	})
}
