package server

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

var testLimits = connLimits{open: 6, served: 3, keepAlive: 2}

func withTestLimits(s *Server) { s.limits = testLimits }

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
	base, _ := serve(t, withTestLimits)
	first := kvtest.Dial(t, base)
	kvtest.WantServed(t, "the first client", first)
	var watch net.Conn
	for range testLimits.served - 1 {
		watch = kvtest.Dial(t, base)
		fmt.Fprint(watch, "GET /v1/watch HTTP/1.1\r\nHost: kv\r\n\r\n")
		if line, err := bufio.NewReader(watch).ReadString('\n'); line != "HTTP/1.1 200 OK\r\n" {
			t.Fatalf("a watch within the limit: got %q, %v; want 200", line, err)
		}
	}
	over := kvtest.Dial(t, base)
	code, header, err := kvtest.Get(t, over, "/healthz", "*/*")
	if err != nil || code != 503 || header.Get("Retry-After") != "1" {
		t.Errorf("one too many: %d %v, %v; want 503, after 1 s", code, header, err)
	}
	wantClosed(t, "one too many, after the response", over)
	if code, _, err := kvtest.Get(t, kvtest.Dial(t, base), "/v1/watch", "text/event-stream"); err != nil || code != 200 {
		t.Errorf("an EventSource that is one too many: %d, %v; want a stream that ends", code, err)
	}
	kvtest.WantServed(t, "the first client again", first)
	watch.Close()
	gossiptest.Eventually(t, "there is room again", func() bool {
		code, _, _ := kvtest.Get(t, kvtest.Dial(t, base), "/healthz", "*/*")
		return code == 200
	})
}

// Connections that are left open, with or without a request, do not lock out old or new clients.
func TestIdleConnections(t *testing.T) {
	t.Parallel()
	base, _ := serve(t, withTestLimits)
	first := kvtest.Dial(t, base)
	kvtest.WantServed(t, "the first client", first)
	for i := 1; i < 3*testLimits.open; i++ {
		conn := kvtest.Dial(t, base)
		kvtest.WantServed(t, fmt.Sprint("client ", i), conn)
		if i >= testLimits.keepAlive {
			wantClosed(t, "a connection beyond the keep-alive limit", conn)
		}
	}
	var silent []net.Conn
	for range 3 * testLimits.open {
		silent = append(silent, kvtest.Dial(t, base))
	}
	kvtest.WantServed(t, "a new client", kvtest.Dial(t, base))
	kvtest.WantServed(t, "the first client again", first)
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
