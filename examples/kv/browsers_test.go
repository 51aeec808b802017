package main

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
)

// logBuffer collects output. It is safe for concurrent use.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// take returns the collected text and clears the buffer.
func (b *logBuffer) take() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.text.Reset()
	return b.text.String()
}

// serveDaemon runs a complete daemon in this process, and returns its HTTP address and its log.
func serveDaemon(t *testing.T, flags ...string) (addr string, log *logBuffer) {
	t.Helper()
	o, err := parseFlags(append([]string{"-name", "a", "-bind", "127.0.0.1:0", "-http", "127.0.0.1:0"}, flags...))
	if err != nil {
		t.Fatal(err)
	}
	log = new(logBuffer)
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	d, err := start(ctx, o, log)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- d.serve(ctx) }()
	t.Cleanup(func() { <-done })
	return d.httpAddr(), log
}

// sendWith sends a request such as "GET /v1/kv" with the given header names and values.
func sendWith(t *testing.T, addr, request string, header ...string) (int, http.Header) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	r.Host = r.Header.Get("Host")
	resp, err := apiClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, resp.Header
}

func TestCrossOriginWrites(t *testing.T) {
	t.Parallel()
	addr, _ := serveDaemon(t)
	sendWith(t, addr, "PUT /v1/kv/kept")
	for _, header := range [][]string{{"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}, {"Origin", "http://other.invalid"}, {"Origin", "null"}} {
		for request, want := range map[string]int{
			"PUT /v1/kv/new": 403, "DELETE /v1/kv/kept": 403, "POST /v1/members/b/retire": 403, "GET /v1/kv/kept": 200, "GET /v1/kv/new": 404,
		} {
			if got, _ := sendWith(t, addr, request, header...); got != want {
				t.Errorf("%s with %q = %d, want %d", request, header, got, want)
			}
		}
	}
	for _, header := range [][]string{nil, {"Sec-Fetch-Site", "same-origin"}, {"Origin", "http://" + addr}} {
		if got, _ := sendWith(t, addr, "PUT /v1/kv/new", header...); got != 204 {
			t.Errorf("PUT with %q = %d, want 204", header, got)
		}
	}
}

func TestAllowHost(t *testing.T) {
	t.Parallel()
	open, _ := serveDaemon(t)
	strict, _ := serveDaemon(t, "-allow-host", "kv.invalid")
	for host, allowed := range map[string]bool{
		"kv.invalid": true, "KV.invalid.:8080": true, "localhost:1": true, "127.0.0.2": true, "[::1]": true, "[::1]:80": true,
		"other.invalid": false, "kv.invalid.other.invalid": false, "sub.kv.invalid:80": false, "127.0.0.1.invalid": false,
	} {
		for _, request := range []string{"GET /v1/kv", "GET /", "PUT /v1/kv/k"} {
			if got, _ := sendWith(t, strict, request, "Host", host); allowed && got/100 != 2 || !allowed && got != 403 {
				t.Errorf("%s for %s = %d, want allowed = %t", request, host, got, allowed)
			}
			if got, _ := sendWith(t, open, request, "Host", host); got/100 != 2 {
				t.Errorf("%s for %s without -allow-host = %d, want success", request, host, got)
			}
		}
	}
}

func TestCacheControl(t *testing.T) {
	t.Parallel()
	addr, _ := serveDaemon(t, "-data", t.TempDir())
	sendWith(t, addr, "PUT /v1/kv/k")
	for want, paths := range map[string]string{
		"no-cache": "/v1/kv/k / /page.js",
		"no-store": "/v1/kv/absent /v1/kv /v1/kv?limit=0 /v1/status /v1/members /v1/backup /nodes /explain?space=kv&key=k /spaces/kv /metrics /healthz /readyz /absent",
	} {
		for path := range strings.FieldsSeq(paths) {
			if _, header := sendWith(t, addr, "GET "+path); header.Get("Cache-Control") != want {
				t.Errorf("GET %s: Cache-Control = %q, want %q", path, header.Get("Cache-Control"), want)
			}
		}
	}
}
