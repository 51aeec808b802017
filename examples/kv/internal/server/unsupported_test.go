package server

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// A request for something that the daemon would not do fails, names the cause, and writes nothing.
func TestUnsupportedRequests(t *testing.T) {
	t.Parallel()
	base, h := serve(t)
	mustServe(t, h, "PUT", "/v1/kv/k", []byte("old"))
	for _, tt := range []struct{ method, path, header, want string }{
		{"DELETE", "/v1/kv/k?recurse", "", "one request for each"},
		{"DELETE", "/v1/kv/k?cas=1", "", "If-Match"},
		{"DELETE", "/v1/kv/k?ttl=1s", "", "want confirm"},
		{"PUT", "/v1/kv/k?acquire=s", "", "no locks"},
		{"PUT", "/v1/kv/k?release=s", "", "no locks"},
		{"PUT", "/v1/kv/k?TTL=1s", "", "want ttl or confirm"},
		{"PUT", "/v1/kv/k?ttl=1h&confrim=3", "", "confrim"},
		{"PUT", "/v1/kv/k", "X-TTL 1s", "X-TTL"},
		{"POST", "/v1/import?prefix=a", "", "prefix"},
		{"POST", "/v1/import", "If-None-Match *", "single key"},
		{"POST", "/v1/import", "If-Match *", "single key"},
		{"POST", "/v1/import", "Content-Range 0-1/9", "Content-Range"},
		{"POST", "/v1/join?wan", "", "wan\\\""},
		{"POST", "/v1/members/b/retire?force", "", "takes none"},
		{"POST", "/v1/members/b/retire?%zz", "", "invalid query"},
		{"GET", "/v1/kv/k?recurse", "", "prefix="},
		{"GET", "/v1/kv/k?index=1", "", "/v1/watch"},
		{"GET", "/v1/kv/k?consistent", "", "X-Write-Token"},
	} {
		code, body, _ := kvtest.Do(t, tt.method, base+tt.path, []byte(`{"key":"k","text":"new"}`), strings.Fields(tt.header)...)
		if code != 400 || !strings.Contains(string(body), tt.want) {
			t.Errorf("%s %s %s = %d %s, want 400 and %q", tt.method, tt.path, tt.header, code, body, tt.want)
		}
	}
	if got := mustServe(t, h, "GET", "/v1/kv/k?raw&stale&_=1", nil); string(got) != "old" {
		t.Errorf("k = %q, want old", got)
	}
}

// A malformed query string could hide any parameter, so only the probes accept one.
func TestMalformedQuery(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	for _, rt := range Routes() {
		want := 400
		if rt.Path == healthPath || rt.Path == readyPath {
			want = 200
		}
		for _, query := range []string{"recurse&%zz", "recurse=%", "recurse;raw"} {
			request := rt.Method + " " + strings.NewReplacer("{", "", "}", "").Replace(rt.Path) + "?" + query
			if code, _ := send(t, base, request); code != want {
				t.Errorf("%s = %d, want %d", request, code, want)
			}
		}
	}
}
