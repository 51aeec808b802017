package main

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestIgnoredInputIsLogged(t *testing.T) {
	t.Parallel()
	addr, log := serveDaemon(t, "-access", "")
	if got := log.take(); !strings.Contains(got, `level=WARN msg="-access has an empty value`) {
		t.Errorf("the log has no warning about -access: %s", got)
	}
	for _, tt := range []struct {
		request, encoding string
		code              int
		want              string // part of the warning; empty for none
	}{
		{"PUT /v1/kv/k?ttl=1h&confirm=1", "identity", 204, ""},
		{"GET /v1/kv?prefix=k&limit=1&after=a", "", 200, ""},
		{"HEAD /v1/watch?prefix=k&state-end", "", 200, ""},
		{"GET /spaces/kv?prefix=k&limit=1&cut=9&writers=true", "", 200, ""},
		{"PUT /v1/kv/secret?TTL=secret", "", 204, "name=TTL"},
		{"PUT /v1/kv/k?confrim=3", "", 204, "name=confrim"},
		{"PUT /v1/kv/other?confrim=2", "", 204, ""}, // already logged
		{"GET /v1/kv/k?confirm=2", "", 200, "name=confirm"},
		{"DELETE /v1/kv/k?ttl=1s", "", 204, "name=ttl"},
		{"GET /v1/kv?prefx=k", "", 200, "name=prefx"},
		{"GET /v1/status?json", "", 200, "name=json"},
		{"GET /healthz?a=%zz", "", 200, "malformed"},
		{"POST /v1/members/b/retire?force", "", 404, "name=force"},
		{"GET /spaces/kv?prefix=a&prefix=b", "", 200, "repeats"},
		{"PUT /v1/kv/k", "identity, gzip", 204, "ignoring Content-Encoding"},
	} {
		code, _ := sendWith(t, addr, tt.request, "Content-Encoding", tt.encoding)
		got := log.take()
		if code != tt.code || strings.Contains(got, " route=") != (tt.want != "") || !strings.Contains(got, tt.want) || strings.Contains(got, "secret") {
			t.Errorf("%s = %d and logs %q; want %d and %q", tt.request, code, got, tt.code, tt.want)
		}
	}
}

func TestWarningsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		g := inputWarner{log: slog.New(slog.NewTextHandler(&log, nil))}
		for period := range 2 {
			for i := range 1000 {
				g.checkQuery(httptest.NewRequest("GET", fmt.Sprintf("/?%d%s", i, strings.Repeat("x", 1000)), nil), "/")
			}
			if got := log.take(); strings.Count(got, "\n") != maxWarnings || len(got) > 300*maxWarnings {
				t.Errorf("period %d: logged %d lines and %d bytes, want %d short lines", period, strings.Count(got, "\n"), len(got), maxWarnings)
			}
			time.Sleep(warningPeriod)
		}
	})
}
