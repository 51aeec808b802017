package main

import (
	"bufio"
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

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
		resp, err := apiClient.Do(req)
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
