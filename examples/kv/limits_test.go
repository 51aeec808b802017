package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// wantRefusal checks that a request fails with 503, Retry-After, and an error that contains text.
func wantRefusal(t *testing.T, method, url string, body []byte, text string) {
	t.Helper()
	code, got, head := call(t, method, url, body)
	if code != 503 || head.Get("Retry-After") != "1" || !bytes.Contains(got, []byte(text)) {
		t.Errorf("%s = %d %.80q, Retry-After %q; want 503, 1 and %q", method, code, got, head.Get("Retry-After"), text)
	}
}

// The bytes of values in flight are limited, and released after each request.
func TestTooManyValues(t *testing.T) {
	t.Parallel()
	base, a := serveWith(t, func(*handler, *http.Server) {})
	if code, _, _ := call(t, "PUT", base+"/v1/kv/eleven", make([]byte, 11)); code != 204 {
		t.Fatal(code)
	}
	if !a.valueBytes.tryAcquire(maxBytesInFlight - 10) {
		t.Fatal("no room at first")
	}
	for range 3 {
		if code, _, _ := call(t, "PUT", base+"/v1/kv/small", make([]byte, 10)); code != 204 {
			t.Errorf("what fits = %d", code)
		}
		wantRefusal(t, "PUT", base+"/v1/kv/large", make([]byte, 11), "268435456 bytes")
		wantRefusal(t, "GET", base+"/v1/kv/eleven", nil, "268435456 bytes")
	}
	a.valueBytes.release(maxBytesInFlight - 10)
	if code, _, _ := call(t, "PUT", base+"/v1/kv/large", make([]byte, maxValue)); code != 204 || a.valueBytes.used.Load() != 0 {
		t.Errorf("with room again = %d, %d bytes are left", code, a.valueBytes.used.Load())
	}
}

func TestTooManyLists(t *testing.T) {
	t.Parallel()
	base, a := serveWith(t, func(*handler, *http.Server) {})
	if !a.lists.tryAcquire(maxLists) {
		t.Fatal("no room at first")
	}
	wantRefusal(t, "GET", base+"/v1/kv", nil, "at most 256")
	a.lists.release(1)
	for range 3 {
		if code, _, _ := call(t, "GET", base+"/v1/kv", nil); code != 200 {
			t.Errorf("with room for one = %d", code)
		}
	}
}

// A listing sends each value before it reads the next.
func TestListIsStreamed(t *testing.T) {
	w := httptest.NewRecorder()
	n := 0
	writeList(w, func(yield func(string, []byte) bool) {
		for ; n < 100; n++ {
			if sent := w.Body.Len(); sent < n*1000 {
				t.Fatalf("%d bytes are sent after %d values", sent, n)
			}
			yield(fmt.Sprint(n), make([]byte, 1000))
		}
	})
	var all map[string][]byte
	if err := json.Unmarshal(w.Body.Bytes(), &all); err != nil || len(all) != n {
		t.Errorf("%d of %d values, %v", len(all), n, err)
	}
}

// The error for an oversized part of a request names the limit.
func TestTooLargeRequests(t *testing.T) {
	t.Parallel()
	base, _ := serveAPI(t)
	long := strings.Repeat("k", maxKey+1)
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
		{"value", "PUT", "/v1/kv/k", make([]byte, maxValue+1), 413, "524288 bytes"},
		{"page", "GET", "/v1/kv?limit=10001", nil, 400, "10000"},
		{"ttl", "PUT", "/v1/kv/k?ttl=87600h1s", nil, 400, "87600h"},
	} {
		if code, got, _ := call(t, tt.method, base+tt.path, tt.body); code != tt.code || !bytes.Contains(got, []byte(tt.text)) {
			t.Errorf("%s = %d %.100q, want %d and %q", tt.name, code, got, tt.code, tt.text)
		}
	}
}

// A body that arrives too slowly is refused, and its reservation is released.
func TestSlowBody(t *testing.T) {
	t.Parallel()
	base, a := serveWith(t, func(_ *handler, s *http.Server) {
		s.ReadHeaderTimeout, s.ReadTimeout = gossiptest.Timeout, 50*time.Millisecond
	})
	conn, err := net.Dial("tcp", strings.TrimPrefix(base, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "PUT /v1/kv/k HTTP/1.1\r\nHost: kv\r\nContent-Length: 100\r\n\r\nslow")
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusRequestTimeout || !bytes.Contains(body, []byte("30s")) {
		t.Errorf("a slow body = %d %s, %v; want 408 and 30s", resp.StatusCode, body, err)
	}
	gossiptest.Eventually(t, "its memory is free", func() error {
		if n := a.valueBytes.used.Load(); n != 0 {
			return fmt.Errorf("%d bytes", n)
		}
		return nil
	})
}

// A connection whose request header never ends is closed.
func TestSlowHeader(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	deadline := time.Now().Add(requestTimeout) // after this, requestTimeout would close it anyway
	conn, err := net.Dial("tcp", a.http)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "GET /healthz HTTP/1.1\r\nHost: k")
	_ = conn.SetReadDeadline(deadline)
	if got, err := io.ReadAll(conn); err != nil || len(got) > 0 {
		t.Errorf("a slow header = %q, %v; want a closed connection", got, err)
	}
}

func TestLargeHeader(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	req, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+a.http+"/healthz", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Large", strings.Repeat("x", 80<<10))
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("a header of 80 KiB = %d, want 431", resp.StatusCode)
	}
}

// BenchmarkList fetches a page of 100 keys, whose cost should not depend on the number of keys, and
// all keys, whose cost should be linear.
func BenchmarkList(b *testing.B) {
	for _, n := range []int{10_000, 100_000} {
		node, err := gossip.Start(b.Context(), gossip.Config{Name: "alone", Bind: "127.0.0.1:0"})
		if err != nil {
			b.Fatal(err)
		}
		defer node.Close()
		keys := new(model.Map[[]byte])
		if err := node.Attach(space, keys); err != nil {
			b.Fatal(err)
		}
		for i := range n {
			if err := keys.Set(b.Context(), fmt.Sprintf("key-%08d", i), []byte("v")); err != nil {
				b.Fatal(err)
			}
		}
		a := newHandler(node, keys, prometheus.NewRegistry(), slog.New(slog.DiscardHandler), defaultHeartbeat)
		defer a.beginShutdown()
		for name, query := range map[string]string{"page": fmt.Sprintf("?limit=100&after=key-%08d", n/2), "all": ""} {
			b.Run(fmt.Sprintf("%s/keys=%d", name, n), func(b *testing.B) {
				for b.Loop() {
					w := httptest.NewRecorder()
					a.ServeHTTP(w, httptest.NewRequest("GET", "/v1/kv"+query, nil))
					if w.Code != 200 {
						b.Fatal(w.Code)
					}
				}
			})
		}
	}
}
