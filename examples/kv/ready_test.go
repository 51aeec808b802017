package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A daemon that reports ready has all keys.
func TestReady(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	a.mustDo("GET", "/readyz", nil) // without -join, it is ready immediately
	want := putKeys(t, []*process{a}, "", sized(200, 5000))
	b := startDaemon(t, "b", "-join", a.gossip)
	gossiptest.Eventually(t, "ready", func() error {
		code, body, err := b.do("GET", "/readyz", nil)
		if err != nil || code != 200 && code != 503 {
			t.Fatalf("GET /readyz = %d %s", code, errorOrBody(err, body))
		}
		if code == 503 {
			return fmt.Errorf("%s", body)
		}
		return nil
	})
	if err := b.checkKeys("", want); err != nil {
		t.Error(err)
	}
}

// A daemon that has not reached a seed is healthy, but not ready.
func TestNotReady(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // never responds
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	p := startDaemon(t, "p", "-join", silent.Addr().String(), "-join-timeout", "1h")
	p.mustDo("GET", "/healthz", nil)
	wantError(t, "GET", "http://"+p.http+"/readyz", nil, 503)
}

// serveBehind serves the API of a node whose only seed is down. Calling catchUp starts that seed,
// which has the key k.
func serveBehind(t *testing.T, wait time.Duration) (base string, catchUp func()) {
	t.Helper()
	cfg := gossip.Config{Name: "seed", Bind: ownHost() + ":0", Dir: t.TempDir()}
	base, seed := serveNode(t, cfg, func(*handler, *http.Server) {})
	call(t, "PUT", base+"/v1/kv/k", []byte("v"))
	cfg.Bind = seed.node.Status().Addr
	if err := seed.node.Close(); err != nil {
		t.Fatal(err)
	}
	behind := gossip.Config{Name: "behind", Join: []string{cfg.Bind}, JoinTimeout: time.Hour, Dir: t.TempDir()}
	base, a := serveNode(t, behind, func(a *handler, _ *http.Server) { a.syncTimeout = wait })
	return base, func() {
		cfg.Join = []string{a.node.Status().Addr}
		serveNode(t, cfg, func(*handler, *http.Server) {})
	}
}

// needAllKeys are requests about the key k that a daemon can answer only once it has caught up,
// with the status that they get then. None of them changes the key.
var needAllKeys = []struct {
	method, path, header, value string
	status                      int
}{
	{"GET", "/v1/kv/k", "", "", 200},
	{"GET", "/v1/kv/absent", "", "", 404},
	{"GET", "/v1/kv", "", "", 200},
	{"GET", "/v1/kv?limit=1", "", "", 200},
	{"GET", "/v1/backup", "", "", 200},
	{"PUT", "/v1/kv/k", "If-None-Match", "*", 412},
	{"PUT", "/v1/kv/absent", "If-Match", "*", 412},
	{"DELETE", "/v1/kv/k", "If-None-Match", "*", 412},
	{"DELETE", "/v1/kv/absent", "", "", 204},
}

// requestAll sends the requests in needAllKeys concurrently, and passes each result to check.
func requestAll(t *testing.T, base string, check func(request string, want, got int, body string)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, tt := range needAllKeys {
		wg.Go(func() {
			req, err := http.NewRequestWithContext(t.Context(), tt.method, base+tt.path, nil)
			if err != nil {
				t.Error(err)
				return
			}
			if tt.header != "" {
				req.Header.Set(tt.header, tt.value)
			}
			resp, err := apiClient.Do(req)
			if err != nil {
				t.Error(err)
				return
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			check(tt.method+" "+tt.path+" "+tt.header, tt.status, resp.StatusCode, errorOrBody(err, body))
		})
	}
}

// A daemon that has not caught up refuses whatever depends on having all keys, and serves the rest.
func TestNotCaughtUp(t *testing.T) {
	t.Parallel()
	base, _ := serveBehind(t, time.Millisecond)
	const cause = "has not found the others"
	gossiptest.Eventually(t, "the seed was tried", func() bool {
		_, body, _ := call(t, "GET", base+"/readyz", nil)
		return strings.Contains(string(body), cause)
	})
	requestAll(t, base, func(request string, _, got int, body string) {
		if got != 503 || !strings.Contains(body, cause) {
			t.Errorf("%s = %d %.80q, want 503 and the cause", request, got, body)
		}
	})
	_, file := newBackup(t)
	for _, cmd := range []string{"import", "backup"} {
		if _, stderr, code := runHere(t, cmd, file, "-http", strings.TrimPrefix(base, "http://")); code != exitFailed || !strings.Contains(stderr, cause) {
			t.Errorf("kv %s: exit %d, %q; want 1 and the cause", cmd, code, stderr)
		}
	}
	for _, method := range []string{"PUT", "GET", "DELETE"} {
		if code, body, _ := call(t, method, base+"/v1/kv/own", nil); code/100 != 2 {
			t.Errorf("%s of the daemon's own key = %d %s, want success", method, code, body)
		}
	}
}

// Requests that arrive before the daemon has caught up are answered from the complete state.
func TestWaitsToCatchUp(t *testing.T) {
	t.Parallel()
	base, catchUp := serveBehind(t, gossiptest.Timeout)
	watch := connect(t, strings.TrimPrefix(base, "http://"))
	fmt.Fprint(watch, "GET /v1/watch?state-end HTTP/1.0\r\n\r\n")
	lines := bufio.NewScanner(watch)
	if !lines.Scan() || !strings.HasSuffix(lines.Text(), "200 OK") {
		t.Fatalf("watch: got %q, %v", lines.Text(), lines.Err())
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		requestAll(t, base, func(request string, want, got int, body string) {
			if got != want || body == "{}\n" {
				t.Errorf("%s = %d %.80q, want %d and all keys", request, got, body, want)
			}
		})
	})
	catchUp()
	var events []string
	for !slices.Contains(events, "state-end") && lines.Scan() {
		if kind, ok := strings.CutPrefix(lines.Text(), "event: "); ok {
			events = append(events, kind)
		}
	}
	if want := []string{"set", "state-end"}; !slices.Equal(events, want) {
		t.Errorf("the watch sent %q, want %q", events, want)
	}
}
