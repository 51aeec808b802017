package server

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// serveBehind serves the API of a node whose only seed is down. Calling catchUp starts that seed,
// which has the key k.
func serveBehind(t *testing.T, wait time.Duration) (base string, catchUp func()) {
	t.Helper()
	cfg := gossip.Config{Name: "seed", Bind: proctest.LoopbackHost() + ":0", Dir: t.TempDir()}
	base, seed := serveConfig(t, newConfig(t, cfg))
	kvtest.Do(t, "PUT", base+"/v1/kv/k", []byte("v"))
	cfg.Bind = seed.node.Status().Addr
	if err := seed.node.Close(); err != nil {
		t.Fatal(err)
	}
	behind := gossip.Config{Name: "behind", Join: []string{cfg.Bind}, JoinTimeout: time.Hour, Dir: t.TempDir()}
	base, h := serveConfig(t, newConfig(t, behind), func(s *Server) { s.handler.syncTimeout = wait })
	return base, func() {
		cfg.Join = []string{h.node.Status().Addr}
		kvtest.StartNode(t, cfg)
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
	{"GET", "/v1/export", "", "", 200},
	{"POST", "/v1/import", "", "", 204},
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
			resp, err := kvtest.Client.Do(req)
			if err != nil {
				t.Error(err)
				return
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			if err != nil {
				t.Error(err)
			}
			check(tt.method+" "+tt.path+" "+tt.header, tt.status, resp.StatusCode, string(body))
		})
	}
}

// A daemon that has not caught up refuses whatever depends on having all keys, and serves the rest.
func TestNotCaughtUp(t *testing.T) {
	t.Parallel()
	base, _ := serveBehind(t, time.Millisecond)
	const cause = "has not found the others"
	gossiptest.Eventually(t, "the seed was tried", func() bool {
		_, body, _ := kvtest.Do(t, "GET", base+"/readyz", nil)
		return strings.Contains(string(body), cause)
	})
	requestAll(t, base, func(request string, _, got int, body string) {
		if got != 503 || !strings.Contains(body, cause) {
			t.Errorf("%s = %d %.80q, want 503 and the cause", request, got, body)
		}
	})
	_, file := kvtest.NewBackup(t)
	for _, cmd := range []string{"import", "backup"} {
		var stderr bytes.Buffer
		if code := cli.Run(t.Context(), []string{cmd, file, "-http", base}, nil, io.Discard, &stderr); code != 1 || !strings.Contains(stderr.String(), cause) {
			t.Errorf("kv %s: exit %d, %q; want 1 and the cause", cmd, code, &stderr)
		}
	}
	for _, method := range []string{"PUT", "GET", "DELETE"} {
		if code, body, _ := kvtest.Do(t, method, base+"/v1/kv/own", nil); code/100 != 2 {
			t.Errorf("%s of the daemon's own key = %d %s, want success", method, code, body)
		}
	}
}

// Requests that arrive before the daemon has caught up are answered from the complete state.
func TestWaitsToCatchUp(t *testing.T) {
	t.Parallel()
	base, catchUp := serveBehind(t, gossiptest.Timeout)
	watch := kvtest.Dial(t, base)
	fmt.Fprint(watch, "GET /v1/watch?state-end HTTP/1.0\r\n\r\n")
	lines := bufio.NewScanner(watch)
	if !lines.Scan() || !strings.HasSuffix(lines.Text(), "200 OK") {
		t.Fatalf("watch: got %q, %v; want 200", lines.Text(), lines.Err())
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

// A daemon that serves its stored keys alone is ready, and says why wherever an operator may look.
func TestProblemsAreShown(t *testing.T) {
	t.Parallel()
	const seed = "bad name" // a seed from Discover is rejected without a lookup
	discover := func(context.Context) ([]string, error) { return []string{seed}, nil }
	cfg := gossip.Config{Name: "stored", Dir: t.TempDir()}
	earlier, keys := kvtest.StartNode(t, cfg)
	if err := cmp.Or(earlier.Synced(t.Context()), keys.Set(t.Context(), "k", nil), earlier.Close()); err != nil {
		t.Fatal(err)
	}

	cfg.Discover = discover
	cfg.JoinTimeout = time.Millisecond
	base, _ := serveConfig(t, newConfig(t, cfg))
	for path, want := range map[string]string{
		"/readyz?verbose": "ok\nalone: ", "/v1/status": `"problems"`, "/nodes": `"alone"`,
	} {
		gossiptest.Eventually(t, path+" names the seed", func() error {
			if code, body, _ := kvtest.Do(t, "GET", base+path, nil); code != 200 || !strings.Contains(string(body), want) || !strings.Contains(string(body), seed) {
				return fmt.Errorf("got %d %s, want %q and the seed", code, body, want)
			}
			return nil
		})
	}
	if code, body, _ := kvtest.Do(t, "GET", base+"/readyz", nil); code != 200 || string(body) != "ok" {
		t.Errorf("GET /readyz = %d %q, want 200 and exactly ok", code, body)
	}
}

// A daemon that cannot catch up because of a problem names that problem.
func TestWhyNotSynced(t *testing.T) {
	refused := []transport.SeedFailure{{Seed: "x:1", Addr: "x:1", Cause: "connection refused"}}
	for _, tt := range []struct {
		seeds         []transport.SeedFailure
		problem, want string
	}{
		{nil, "cannot connect to b at x:1", "cannot connect to b at x:1"},
		{nil, "set Config.ExcludeAfter", "set -exclude-after"},
		{refused, "cannot connect to b", refused[0].String()},
		{refused, "seed " + refused[0].String(), refused[0].String()},
	} {
		s := gossip.Status{FailedSeeds: tt.seeds, Problems: []transport.Problem{{Kind: transport.ProblemLink, Text: tt.problem}}}
		if got := whyNotSynced(s); strings.Count(got, tt.want) != 1 {
			t.Errorf("whyNotSynced with %v and %q = %q, want %q once", tt.seeds, tt.problem, got, tt.want)
		}
	}
}

func TestParseConfirm(t *testing.T) {
	for query, want := range map[string]gossip.Copies{
		"": 1, "confirm=3": 3, "confirm=majority": gossip.Majority, "confirm=live": gossip.Live, "confirm=all": gossip.All,
	} {
		got, err := parseConfirm(httptest.NewRequest("PUT", "/v1/kv/k?"+query, nil))
		if got != want || err != nil {
			t.Errorf("parseConfirm(%q) = %d, %v; want %d", query, got, err, want)
		}
	}

	for _, value := range []string{"alive", "Live", fmt.Sprint(int(gossip.Live))} {
		_, err := parseConfirm(httptest.NewRequest("PUT", "/v1/kv/k?confirm="+value, nil))
		if !kvtest.ErrorHas(err, "or live") {
			t.Errorf("parseConfirm(%q) returned %v, want an error that offers live", value, err)
		}
	}
}
