package server

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

const importLine = `{"key":"k","text":"new"}`

// A request for something that the daemon would not do fails, names the cause, and writes nothing.
func TestUnsupportedRequests(t *testing.T) {
	t.Parallel()
	base, h := serve(t)
	mustServe(t, h, "PUT", "/v1/kv/k", []byte("old"))
	for _, tt := range []struct{ method, path, header, want string }{
		{"DELETE", "/v1/kv/k?recurse", "", "one request for each"},
		{"DELETE", "/v1/kv/k?recursive=true", "", "one request for each"},
		{"DELETE", "/v1/kv/k?cas=1", "", "If-Match"},
		{"DELETE", "/v1/kv/k?ttl=1s", "", "want confirm"},
		{"DELETE", "/v1/kv/k?prefix", "", "prefix"},
		{"DELETE", "/v1/kv/k?dry-run", "", "dry run"},
		{"PUT", "/v1/kv/k?request_id=1&cas=0", "", "If-Match"},
		{"PUT", "/v1/kv/k?CAS=1", "", "If-Match"},
		{"PUT", "/v1/kv/k?prevExist=false", "", "If-Match"},
		{"PUT", "/v1/kv/k?acquire=s", "", "no locks"},
		{"PUT", "/v1/kv/k?release=s", "", "no locks"},
		{"PUT", "/v1/kv/k?flags=0&flags=7", "", "flags"},
		{"PUT", "/v1/kv/k?dc=west", "", "one set of keys"},
		{"PUT", "/v1/kv/k?value=v", "", "body"},
		{"PUT", "/v1/kv/k?TTL=1s", "", "want ttl or confirm"},
		{"PUT", "/v1/kv/k?tll=1s", "", "want ttl or confirm"},
		{"PUT", "/v1/kv/k?ttl_seconds=1", "", "want ttl or confirm"},
		{"PUT", "/v1/kv/k?expires=1h", "", "want ttl or confirm"},
		{"PUT", "/v1/kv/k??ttl=1s", "", "want ttl or confirm"},
		{"PUT", "/v1/kv/k?ttl%3D1s", "", "want ttl or confirm"},
		{"PUT", "/v1/kv/k?ttl=1h&confrim=3", "", "confrim"},
		{"PUT", "/v1/kv/k?confim=3", "", "confim"},
		{"PUT", "/v1/kv/k?comfirm=3", "", "comfirm"},
		{"PUT", "/v1/kv/k?confirms=3", "", "confirms"},
		{"PUT", "/v1/kv/k?quorum=true", "", "want ttl or confirm"},
		{"PUT", "/v1/kv/k", "X-TTL 1s", "X-TTL"},
		{"POST", "/v1/import?prefix=a", "", "prefix"},
		{"POST", "/v1/import?ttl=1s", "", "want confirm"},
		{"POST", "/v1/import?cas=0", "", "If-Match"},
		{"POST", "/v1/import", "X-TTL 1s", "X-TTL"},
		{"POST", "/v1/import", "If-None-Match *", "single key"},
		{"POST", "/v1/import", "If-Match *", "single key"},
		{"POST", "/v1/import", "Content-Range 0-1/9", "Content-Range"},
		{"POST", "/v1/join?Addr=127.0.0.1:1", "", "want addr"},
		{"POST", "/v1/members/b/retire?confirm=all", "", "takes none"},
		{"GET", "/v1/kv/k?recurse", "", "prefix="},
		{"GET", "/v1/kv/k?index=1", "", "/v1/watch"},
		{"GET", "/v1/kv/k?consistent", "", "X-Write-Token"},
		{"GET", "/v1/kv?separator=/", "", "every key"},

		// A malformed part could hide a parameter.
		{"PUT", "/v1/kv/k?a=1;ttl=1s", "", "invalid query"},
		{"PUT", "/v1/kv/k?a=1&amp;confirm=2", "", "invalid query"},
		{"PUT", "/v1/kv/k?ttl=1s;a=1", "", "invalid query"},
		{"PUT", "/v1/kv/k?%74tl=1%", "", "invalid query"},
		{"PUT", "/v1/kv/k?ttl%=1s", "", "invalid query"},
		{"PUT", "/v1/kv/k?cas=%", "", "invalid query"},
		{"PUT", "/v1/kv/k?" + strings.Repeat("a&", 10001) + "ttl=1s", "", "invalid query"},
		{"GET", "/v1/kv/k?recurse&%zz", "", "prefix="},
		{"GET", "/v1/kv/k?recurse;raw", "", "invalid query"},
		{"GET", "/v1/kv?a=1;prefix=x", "", "invalid query"},
		{"GET", "/v1/kv?prefix%=x", "", "invalid query"},
		{"GET", "/spaces/kv?prefix=100%", "", "invalid query"},
	} {
		code, body, _ := kvtest.Do(t, tt.method, base+tt.path, []byte(importLine), strings.Fields(tt.header)...)
		if code != 400 || !strings.Contains(string(body), tt.want) {
			t.Errorf("%s %.60s %s = %d %s, want 400 and %q", tt.method, tt.path, tt.header, code, body, tt.want)
		}
	}
	if got := mustServe(t, h, "GET", "/v1/kv/k", nil); string(got) != "old" {
		t.Errorf("k = %q, want old", got)
	}
}

// A client's own parameters change nothing on any route, even if they are malformed.
func TestOwnParameters(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	for _, rt := range Routes() {
		method := strings.Replace(rt.Method, "GET", "HEAD", 1) // a watch would never end
		path := base + strings.NewReplacer("{", "", "}", "").Replace(rt.Path)
		want, wantBody, _ := kvtest.Do(t, method, path, nil)
		for _, query := range []string{
			"request_id=42", "trace&_=1&_dc=2&utm_source=x", "t=1&ts=2&tls=3&config=4&version=5&user=6&title=7",
			"Expires=1900000000&Signature=abc", "note=100%", "a=1;b=2", "%zz",
		} {
			code, body, _ := kvtest.Do(t, method, path+"?"+query, nil)
			if code != want || string(body) != string(wantBody) {
				t.Errorf("%s %s?%s = %d %s, want %d %s", method, rt.Path, query, code, body, want, wantBody)
			}
		}
	}
}

func TestParametersBesideOwnOnesApply(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	send(t, base, "PUT /v1/kv/k?note=100%&ttl=1h&a=1;b=2")
	if code, header := send(t, base, "GET /v1/kv/k"); code != 200 || header.Get("X-TTL") == "" {
		t.Errorf("GET = %d with X-TTL %q, want 200 and a TTL", code, header.Get("X-TTL"))
	}
}

// Parameters and headers that are refused elsewhere are accepted where the result is what the
// client asks for.
func TestHarmlessRequests(t *testing.T) {
	t.Parallel()
	base, h := serve(t)
	for _, tt := range []struct {
		method, path, header string
		want                 int
	}{
		{"GET", "/v1/kv/k?raw&stale&wait=5s&index=0", "", 200},
		{"GET", "/v1/kv/k?cas=1&flags=2&acquire=s&release=s&separator=/", "", 200},
		{"GET", "/v1/kv/k?dc=&ns=default&partition=default", "", 200},
		{"GET", "/v1/kv/k?ttl=1s&confirm=all", "", 200},
		{"GET", "/v1/kv?recurse", "", 200},
		{"GET", "/readyz?verbose=%", "", 200},
		{"PUT", "/v1/kv/k?flags=0", "", 204},
		{"PUT", "/v1/kv/k?consistent&index=3&wait=5s&recurse&keys", "", 204},
		{"PUT", "/v1/kv/k?node=web1&debug=1&verbose&dry_run=false", "", 204},
		{"PUT", "/v1/kv/k?ttl=1h", "X-TTL 1h", 204},
		{"DELETE", "/v1/kv/k?release=1.2&flags=2&recurse=false", "", 204},
		{"DELETE", "/v1/kv/k", "X-TTL 1h", 204},
		{"DELETE", "/v1/kv/k", "Content-Range 0-1/9", 204},
		{"POST", "/v1/members/b/retire?force", "", 404},
		{"POST", "/v1/members/b/retire", "X-TTL 1h", 404},
		{"POST", "/v1/members/b/retire", "If-Match *", 404},
	} {
		mustServe(t, h, "PUT", "/v1/kv/k", nil)
		if code, body, _ := kvtest.Do(t, tt.method, base+tt.path, nil, strings.Fields(tt.header)...); code != tt.want {
			t.Errorf("%s %s %s = %d %s, want %d", tt.method, tt.path, tt.header, code, body, tt.want)
		}
	}
}
