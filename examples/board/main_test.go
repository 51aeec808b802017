package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// These tests cover the server. page/test.js tests the page itself in a browser.

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// startBoard runs the command with three nodes and returns their URLs. Calling stop ends the
// command and returns its exit status.
func startBoard(t *testing.T) (pages []string, stop func() int) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "bundle.js"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	out, stdout := io.Pipe()
	third := "127.0.0.1:0"
	if l, err := net.Listen("tcp", "[::1]:0"); err == nil { // not every machine has IPv6
		l.Close()
		third = "[::1]:0"
	}
	status := make(chan int, 1)
	go func() {
		status <- run(ctx, []string{"-page", dir, "-http", "127.0.0.1:0,localhost:0," + third}, stdout, os.Stderr)
		stdout.Close()
	}()
	lines := bufio.NewScanner(out)
	for len(pages) < 3 {
		if !lines.Scan() {
			t.Fatalf("the command exited with status %d before it printed three URLs", <-status)
		}
		_, page, _ := strings.Cut(lines.Text(), " ")
		pages = append(pages, page)
	}
	return pages, func() int { cancel(); return <-status }
}

// An update that one page sends over its WebSocket reaches a page on another node.
func TestReplication(t *testing.T) {
	pages, stop := startBoard(t)
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	defer cancel()
	dial := func(page, id string) (*websocket.Conn, *bufio.Reader) {
		c, _, err := websocket.Dial(ctx, page+"/sync", &websocket.DialOptions{HTTPHeader: http.Header{"Origin": pages[:1]}}) //nolint:bodyclose // Dial does that
		if err != nil {
			t.Fatal(err)
		}
		conn := websocket.NetConn(ctx, c, websocket.MessageBinary)
		fmt.Fprintf(conn, "{\"id\":%q,\"clock\":{}}\n\"SYNC\"\n", id)
		return c, bufio.NewReader(conn)
	}
	a, _ := dial(pages[0], "a")
	b, lines := dial(pages[1], "b")
	update := fmt.Sprintf(`[["r1",{"text":"milk"}],%d,"a"]`, time.Now().UnixMilli())
	if err := a.Write(ctx, websocket.MessageBinary, []byte(update+"\n")); err != nil {
		t.Fatal(err)
	}
	for line := ""; line != update; {
		next, err := lines.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		line = strings.TrimSpace(next)
	}
	if code := stop(); code != 0 {
		t.Errorf("exit status %d, want 0", code)
	}
	if _, err := io.Copy(io.Discard, lines); ctx.Err() != nil {
		t.Errorf("the WebSocket stayed open after its node stopped: %v", err)
	}
	_, _ = a.CloseNow(), b.CloseNow()
}

// Every node serves a page from this machine, however its host is spelled, and no other page.
func TestOrigins(t *testing.T) {
	pages, stop := startBoard(t)
	defer stop()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for origin, want := range map[string]bool{
		"http://127.0.0.1:1": true, "http://127.0.0.2:1": true, "http://[::1]:1": true, "http://[::ffff:7f00:1]:1": true,
		"http://localhost:1": true, "http://localhost": true, "http://LocalHost.:1": true, "http://board.localhost:1": true,
		"http://example.org": false, "http://localhost.example.org": false, "http://notlocalhost": false, "null": false, "http://[": false,
	} {
		for _, page := range pages {
			header := http.Header{"Origin": {origin}}
			c, resp, err := websocket.Dial(t.Context(), page+"/sync", &websocket.DialOptions{HTTPHeader: header}) //nolint:bodyclose // Dial does that
			if err == nil {
				_ = c.CloseNow()
			}
			if (err == nil) != want || !want && (resp == nil || resp.StatusCode != http.StatusForbidden) {
				t.Errorf("Dial %s from %s: %v; want accepted = %v, or else status 403", page, origin, err, want)
			}
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, page+"/nodes", nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header = header
			if resp, err = client.Do(req); err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if got := resp.Header.Get("Access-Control-Allow-Origin") == origin; got != want {
				t.Errorf("GET %s/nodes from %s: allowed = %v, want %v", page, origin, got, want)
			}
		}
	}
}

func TestBadFlags(t *testing.T) {
	dir := t.TempDir()
	for _, tt := range []struct{ args, want string }{
		{"-page " + dir, "npm ci"},
		{"-http 0.0.0.0:8080", "not a loopback address"},
		{"-http 127.0.0.1", "not a loopback address"},
		{"more", "unexpected argument at position 1"},
	} {
		var stderr bytes.Buffer
		if code := run(t.Context(), strings.Fields(tt.args), io.Discard, &stderr); code != 2 || !strings.Contains(stderr.String(), tt.want) {
			t.Errorf("board %s = %d, %q; want 2 and %q", tt.args, code, &stderr, tt.want)
		}
	}
}

func TestCacheControl(t *testing.T) {
	pages, stop := startBoard(t)
	defer stop()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for _, path := range []string{"/bundle.js", "/nodes"} {
		resp, err := client.Get(pages[0] + path)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if got := resp.Header.Get("Cache-Control"); got != "no-cache" {
			t.Errorf("GET %s: Cache-Control = %q, want no-cache", path, got)
		}
	}
}

func TestFlagWarnings(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "bundle.js"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var stderr bytes.Buffer
	o, err := parseFlags([]string{"-page", "other", "-page", dir, "-http", "127.0.0.1:1, 127.0.0.1:2 [::1]:3,"}, io.Discard, &stderr)
	if want := []string{"127.0.0.1:1", "127.0.0.1:2", "[::1]:3"}; err != nil || !slices.Equal(o.addrs, want) {
		t.Errorf("got %q, %v; want %q", o.addrs, err, want)
	}
	if want := "board: warning: -page is given more than once; only the last value is used\n"; stderr.String() != want {
		t.Errorf("warnings = %q, want %q", &stderr, want)
	}
}

// A page works under any name that leads to the node, such as that of a reverse proxy.
func TestHostName(t *testing.T) {
	handler := localPages(func(http.ResponseWriter, *http.Request) {})
	for origin, want := range map[string]int{"": 200, "https://board.example.com": 200, "https://other.example.com": 403} {
		r := httptest.NewRequest(http.MethodGet, "http://board.example.com/sync", nil)
		r.Header.Set("Origin", origin)
		w := httptest.NewRecorder()
		handler(w, r)
		if w.Code != want {
			t.Errorf("origin %q: status %d, want %d", origin, w.Code, want)
		}
	}
}
