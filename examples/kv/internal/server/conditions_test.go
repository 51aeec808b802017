package server

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// sendConditional sends a request with an optional header line, such as "If-Match: *".
func sendConditional(t *testing.T, method, url, body, line string) (int, http.Header) {
	t.Helper()
	var header []string
	if line != "" {
		header = strings.SplitN(line, ": ", 2)
	}
	code, _, got := kvtest.Do(t, method, url, []byte(body), header...)
	return code, got
}

// A conditional request takes effect only if its condition holds.
func TestConditions(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	one, two := etagOf([]byte("one")), etagOf([]byte("two"))
	tests := []struct {
		method string
		field  string
		before string // the key's value beforehand; empty if absent
		want   int
	}{
		{"PUT", "If-None-Match: *", "", 204},
		{"PUT", "If-None-Match: *", "one", 412},
		{"PUT", "If-None-Match: " + two, "one", 204},
		{"PUT", "If-None-Match: " + two + ", W/" + one, "one", 412},
		{"PUT", "If-Match: *", "", 412},
		{"PUT", "If-Match: *", "one", 204},
		{"PUT", "If-Match: " + one, "one", 204},
		{"PUT", "If-Match: " + one, "two", 412},
		{"PUT", "If-Match: " + one, "", 412},
		{"PUT", `If-Match: "a,b" , ,` + one, "one", 204},
		{"PUT", "If-Match: W/" + one, "one", 412}, // a weak tag is not enough
		{"PUT", "If-Match: one", "one", 400},
		{"PUT", `If-Match: "one`, "one", 400},
		{"PUT", `If-Match: "one" "two"`, "one", 400},
		{"PUT", "If-None-Match: , ", "", 400},
		{"PUT", "If-None-Match: *, " + one, "", 400},
		{"PUT", "Content-Range: bytes 0-2/3", "one", 400},
		{"PUT", "Content-Range: bytes 0-2/3", "", 400},
		{"PUT", "If-Unmodified-Since: Mon, 01 Jan 2001 00:00:00 GMT", "one", 204}, // dates are ignored
		{"DELETE", "If-Match: " + one, "one", 204},
		{"DELETE", "If-Match: " + one, "two", 412},
		{"DELETE", "If-Match: *", "", 412},
		{"DELETE", "If-None-Match: *", "", 204},
		{"GET", "If-None-Match: " + one, "one", 304},
		{"GET", "If-None-Match: W/" + one, "one", 304},
		{"GET", "If-None-Match: " + one, "two", 200},
		{"GET", "If-Match: " + one, "two", 412},
		{"GET", "If-Match: " + one, "", 404},
		{"HEAD", "If-None-Match: " + one, "one", 304},
		{"GET", "Range: bytes=0-0", "one", 200}, // ranges are ignored
	}
	for i, tt := range tests {
		url := fmt.Sprint(base, "/v1/kv/", i)
		if tt.before != "" {
			if _, header := sendConditional(t, "PUT", url, tt.before, ""); header.Get("ETag") != etagOf([]byte(tt.before)) {
				t.Fatalf("PUT %s: ETag = %s, want %s", tt.before, header.Get("ETag"), etagOf([]byte(tt.before)))
			}
		}
		if code, _ := sendConditional(t, tt.method, url, "new", tt.field); code != tt.want {
			t.Errorf("%s %s of %q = %d, want %d", tt.method, tt.field, tt.before, code, tt.want)
		}
		want := tt.before
		if tt.want == 204 {
			want = map[string]string{"PUT": "new"}[tt.method]
		}
		code, body, header := kvtest.Do(t, "GET", url, nil)
		if want == "" && code == 404 {
			continue
		}
		if string(body) != want || header.Get("ETag") != etagOf(body) {
			t.Errorf("%s %s of %q: a GET then returns %d %q with tag %s, want %q", tt.method, tt.field, tt.before, code, body, header.Get("ETag"), want)
		}
	}
}

// Concurrent read-modify-write cycles with If-Match on one daemon lose no update.
func TestConditionalWritesAreAtomic(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	url := base + "/v1/kv/list"
	const clients, rounds = 8, 10
	var wg sync.WaitGroup
	for c := range clients {
		wg.Go(func() {
			for n := 0; n < rounds; {
				_, old, header := kvtest.Do(t, "GET", url, nil)
				condition, value := "If-Match: "+header.Get("ETag"), string(old)+string(rune('a'+c))
				if header.Get("ETag") == "" {
					condition, value = "If-None-Match: *", string(rune('a'+c))
				}
				if code, _ := sendConditional(t, "PUT", url, value, condition); code == 204 {
					n++
				}
			}
		})
	}
	wg.Wait()
	_, got, _ := kvtest.Do(t, "GET", url, nil)
	for c := range clients {
		if n := strings.Count(string(got), string(rune('a'+c))); n != rounds {
			t.Errorf("%q has %d writes of client %d, want %d", got, n, c, rounds)
		}
	}
}

// After status 504, a conditional write cannot be repeated as it is. A condition on the new value
// makes the daemon write again, and wait for the confirmation.
func TestConditionalWriteAfterTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		node, keys := kvtest.StartMemoryNode(t, gossip.SpaceConfig{})
		s := New(Config{Node: node, Keys: keys, Metrics: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler), Heartbeat: time.Hour})
		defer s.Shutdown()
		check := func(want int, method, header, tag string) {
			t.Helper()
			// There is no second daemon.
			r := httptest.NewRequestWithContext(t.Context(), method, "/v1/kv/k?confirm=2", strings.NewReader("v"))
			r.Header.Set(header, tag)
			w := httptest.NewRecorder()
			s.handler.ServeHTTP(w, r)
			if w.Code != want {
				t.Errorf("%s with %s: %s = %d, want %d", method, header, tag, w.Code, want)
			}
		}

		check(504, "PUT", "If-None-Match", "*")
		check(412, "PUT", "If-None-Match", "*")
		check(504, "PUT", "If-Match", etagOf([]byte("v")))

		check(504, "DELETE", "If-Match", "*")
		check(412, "DELETE", "If-Match", "*")
		check(504, "DELETE", "If-None-Match", "*")
	})
}
