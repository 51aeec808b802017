package server

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

var testLimits = connLimits{open: 6, served: 3, keepAlive: 2}

func withTestLimits(s *Server) { s.limits = testLimits }

// wantAdmitted checks that conn is within the limits. The liveness probe would succeed regardless.
func wantAdmitted(t *testing.T, what string, conn net.Conn) {
	t.Helper()
	if code, _, err := kvtest.Get(t, conn, "/v1/members", "*/*"); err != nil || code != 200 {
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
	base, _ := serve(t, withTestLimits)
	first := kvtest.Dial(t, base)
	wantAdmitted(t, "the first client", first)
	var watch net.Conn
	for range testLimits.served - 1 {
		watch = kvtest.Dial(t, base)
		fmt.Fprint(watch, "GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n")
		if line, err := bufio.NewReader(watch).ReadString('\n'); line != "HTTP/1.1 200 OK\r\n" {
			t.Fatalf("a watch within the limit: got %q, %v; want 200", line, err)
		}
	}
	probe := kvtest.Dial(t, base)
	kvtest.WantServed(t, "the liveness probe", probe)
	wantClosed(t, "the liveness probe, after the response", probe)
	over := kvtest.Dial(t, base)
	code, header, err := kvtest.Get(t, over, "/v1/members", "*/*")
	if err != nil || code != 503 || header.Get("Retry-After") != "1" {
		t.Errorf("one too many: %d %v, %v; want 503, after 1 s", code, header, err)
	}
	wantClosed(t, "one too many, after the response", over)
	if code, _, err := kvtest.Get(t, kvtest.Dial(t, base), "/v1/watch", "text/event-stream"); err != nil || code != 200 {
		t.Errorf("an EventSource that is one too many: %d, %v; want a stream that ends", code, err)
	}
	wantAdmitted(t, "the first client again", first)
	watch.Close()
	gossiptest.Eventually(t, "there is room again", func() bool {
		code, _, _ := kvtest.Get(t, kvtest.Dial(t, base), "/v1/members", "*/*")
		return code == 200
	})
}

// Connections that are left open, with or without a request, do not lock out old or new clients.
func TestIdleConnections(t *testing.T) {
	t.Parallel()
	base, _ := serve(t, withTestLimits)
	first := kvtest.Dial(t, base)
	wantAdmitted(t, "the first client", first)
	for i := 1; i < 3*testLimits.open; i++ {
		conn := kvtest.Dial(t, base)
		wantAdmitted(t, fmt.Sprint("client ", i), conn)
		if i >= testLimits.keepAlive {
			wantClosed(t, "a connection beyond the keep-alive limit", conn)
		}
	}
	var silent []net.Conn
	for range 3 * testLimits.open {
		silent = append(silent, kvtest.Dial(t, base))
	}
	wantAdmitted(t, "a new client", kvtest.Dial(t, base))
	wantAdmitted(t, "the first client again", first)
	room := testLimits.open - testLimits.keepAlive - 1
	for _, conn := range silent[:len(silent)-room] {
		wantClosed(t, "an old connection without a request", conn)
	}
}

func TestLargeHeaderEndsWithoutReset(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	conn := kvtest.Dial(t, base)
	fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: localhost\r\nX: %s\r\n\r\n", strings.Repeat("x", maxHeaderBytes+16<<10))
	if got, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(got), "HTTP/1.1 431") {
		t.Errorf("got %q, %v; want status 431 and no error", got, err)
	}
}

func TestTCPChecksCauseNoWarning(t *testing.T) {
	for cause, warns := range map[string]bool{"EOF": false, "read: connection reset by peer": false, "tls: bad certificate": true} {
		var logged strings.Builder
		fmt.Fprintln(errorLog{slog.New(slog.NewTextHandler(&logged, nil))}, "http: TLS handshake error from 127.0.0.1:1:", cause)
		if (logged.Len() > 0) != warns {
			t.Errorf("%s: logged %q, want a warning: %t", cause, logged.String(), warns)
		}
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
