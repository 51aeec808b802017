package e2e

import (
	"bufio"
	"bytes"
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestValueSizeLimit(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	b := startDaemon(t, "b", "-join", a.gossip)
	limit := string(bytes.Repeat([]byte{'x'}, api.MaxValue))
	if code, body, err := a.do("PUT", "/v1/kv/big", []byte(limit+"x")); err != nil || code != 413 {
		t.Errorf("a value of %d bytes: %d %q %v, want 413", len(limit)+1, code, body, err)
	}
	a.put("big", limit)
	a.put("small", "next")
	gossiptest.Eventually(t, "the next PUT", func() error { return b.checkValue("small", "next") })
	gossiptest.Eventually(t, "a value at the limit", func() error { return b.checkValue("big", limit) })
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
	resp.Body.Close() // reading it may fail, because the unread request resets the connection
	if resp.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("a header of 80 KiB = %d, want 431", resp.StatusCode)
	}
}

func TestHeartbeatFlag(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-heartbeat", "100ms")
	begin := time.Now()
	kvtest.OpenWatch(t, "http://"+a.http, "", "").WantHeartbeats()
	if took := time.Since(begin); took < 900*time.Millisecond { // the first one is sent immediately
		t.Errorf("ten heartbeats within %v, want one every 100 ms", took)
	}
}

// A watch has a state-end event only on request, and even if there are no keys.
func TestWatchStateEnd(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	a.put("k", "v")
	for query, want := range map[string]string{
		"?prefix=k&state-end": "set, state-end", "?prefix=none&state-end=1": "state-end", "?prefix=k": "set, set",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
		req, err := http.NewRequestWithContext(ctx, "GET", "http://"+a.http+"/v1/watch"+query, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := kvtest.Client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		var events []string
		for lines := bufio.NewScanner(resp.Body); len(events) <= strings.Count(want, ",") && lines.Scan(); {
			if kind, ok := strings.CutPrefix(lines.Text(), "event: "); ok {
				if events = append(events, kind); want == "set, set" && len(events) == 1 {
					a.put("k", "v2")
				}
			}
		}
		resp.Body.Close()
		cancel()
		if got := strings.Join(events, ", "); got != want {
			t.Errorf("%s: events %s, want %s", query, got, want)
		}
	}
}
