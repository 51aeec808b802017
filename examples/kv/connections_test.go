package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

var testLimits = connLimits{open: 6, served: 3, keepAlive: 2}

// serveLimited serves the API within testLimits.
func serveLimited(t *testing.T) *limitListener {
	t.Helper()
	_, a := serveWith(t, func(*handler, *http.Server) {})
	server := httptest.NewUnstartedServer(limitConns(a))
	l := &limitListener{Listener: server.Listener, limits: testLimits}
	server.Listener = l
	server.Config.ConnContext = connContext
	server.Start()
	t.Cleanup(server.Close)
	return l
}

// connect opens a connection that lasts until the test ends.
func connect(t *testing.T, addr string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(gossiptest.Timeout))
	return conn
}

// get sends a GET request over conn, and returns the status and header of the response.
func get(t *testing.T, conn net.Conn, path, accept string) (int, http.Header, error) {
	t.Helper()
	_ = conn.SetDeadline(time.Now().Add(gossiptest.Timeout))
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: kv\r\nAccept: %s\r\n\r\n", path, accept); err != nil {
		return 0, nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, resp.Header, err
}

func wantServed(t *testing.T, what string, conn net.Conn) {
	t.Helper()
	if code, _, err := get(t, conn, "/healthz", "*/*"); err != nil || code != 200 {
		t.Fatalf("%s: got %d, %v; want 200", what, code, err)
	}
}

func wantClosed(t *testing.T, what string, conn net.Conn) {
	t.Helper()
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Fatalf("%s: read returned %v, want a closed connection", what, err)
	}
}

// A connection beyond the limit is refused with a status, and there is room again once another
// client disconnects.
func TestTooManyConnections(t *testing.T) {
	t.Parallel()
	addr := serveLimited(t).Addr().String()
	first := connect(t, addr)
	wantServed(t, "the first client", first)
	var watch net.Conn
	for range testLimits.served - 1 {
		watch = connect(t, addr)
		fmt.Fprint(watch, "GET /v1/watch HTTP/1.1\r\nHost: kv\r\n\r\n")
		if line, err := bufio.NewReader(watch).ReadString('\n'); line != "HTTP/1.1 200 OK\r\n" {
			t.Fatalf("a watch within the limit: got %q, %v", line, err)
		}
	}
	over := connect(t, addr)
	code, head, err := get(t, over, "/healthz", "*/*")
	if err != nil || code != 503 || head.Get("Retry-After") != "1" {
		t.Errorf("one too many: %d %v, %v; want 503, after 1 s", code, head, err)
	}
	wantClosed(t, "one too many, after the response", over)
	if code, _, err := get(t, connect(t, addr), "/v1/watch", "text/event-stream"); err != nil || code != 200 {
		t.Errorf("an EventSource that is one too many: %d, %v; want a stream that ends", code, err)
	}
	wantServed(t, "the first client again", first)
	watch.Close()
	gossiptest.Eventually(t, "there is room again", func() bool {
		code, _, _ := get(t, connect(t, addr), "/healthz", "*/*")
		return code == 200
	})
}

// Connections that are left open, with or without a request, do not lock out old or new clients.
func TestIdleConnections(t *testing.T) {
	t.Parallel()
	addr := serveLimited(t).Addr().String()
	first := connect(t, addr)
	wantServed(t, "the first client", first)
	for i := 1; i < 3*testLimits.open; i++ {
		conn := connect(t, addr)
		wantServed(t, fmt.Sprint("client ", i), conn)
		if i >= testLimits.keepAlive {
			wantClosed(t, "a connection beyond the keep-alive limit", conn)
		}
	}
	var silent []net.Conn
	for range 3 * testLimits.open {
		silent = append(silent, connect(t, addr))
	}
	wantServed(t, "a new client", connect(t, addr))
	wantServed(t, "the first client again", first)
	room := testLimits.open - testLimits.keepAlive - 1
	for _, conn := range silent[:len(silent)-room] {
		wantClosed(t, "an old connection without a request", conn)
	}
}

func TestConnLimits(t *testing.T) {
	for files, want := range map[int]connLimits{
		256:           {open: 128, served: 112, keepAlive: 84},
		1024:          {open: 512, served: 448, keepAlive: 336},
		4096:          {open: 2896, served: 2640, keepAlive: 1980},
		11_456:        {open: 10_256, served: 10_000, keepAlive: 7500},
		math.MaxInt32: {open: 10_256, served: 10_000, keepAlive: 7500},
	} {
		if got := connLimitsFor(files); got != want {
			t.Errorf("connLimitsFor(%d) = %+v, want %+v", files, got, want)
		}
	}
}
