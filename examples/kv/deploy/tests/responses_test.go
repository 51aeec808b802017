package tests

import (
	"encoding/base64"
	"errors"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// unprovoked lists the described responses that need a failing disk, 100,000 node names, or a 30-second wait.
var unprovoked = []string{
	"DELETE /v1/kv/{key} 500",
	"POST /v1/import 408",
	"POST /v1/import 500",
	"POST /v1/members/{name}/retire 500",
	"POST /v1/retire-unreachable 500",
	"PUT /v1/kv/{key} 408",
	"PUT /v1/kv/{key} 500",
}

// startDaemon starts a daemon on the default ports of a loopback address.
func startDaemon(t *testing.T, ip string, flags ...string) *daemon {
	t.Helper()
	cmd := exec.Command(program(), append([]string{"-bind", ip, "-http", ip}, flags...)...)
	cmd.Env = []string{}
	d := launch(t, cmd, ip+":"+api.DefaultPort)
	d.awaitOK("/healthz")
	return d
}

// Real daemons send every described response, and each response matches its description.
func TestOpenAPIResponses(t *testing.T) {
	t.Parallel()
	c := newContract(t)
	access := filepath.Join(t.TempDir(), "access")
	kvtest.WriteFile(t, access, accessRules)
	full := startDaemon(t, "127.0.0.1", "-name", "full", "-zone", "z", "-data", t.TempDir(), "-access", access, "-allow-host", "localhost", "-pprof")
	plain := startDaemon(t, "127.0.0.2", "-name", "plain", "-max-keys", "1", "-max-bytes", "1MB")
	full.awaitOK("/readyz")
	plain.awaitOK("/readyz")

	checkKeys(c, full)
	checkViews(c, full)
	checkProfiles(c, full)
	checkRefusals(c, full)
	checkLoading(c)
	for _, call := range []call{
		{request: "PUT /v1/kv/first", want: 204},
		{request: "PUT /v1/kv/second", want: 507},
		{request: "GET /v1/status", want: 200},
		{request: "GET /v1/backup", want: 200},
		{request: "POST /v1/import", body: `{"key":"second","text":""}`, want: 507},
		{request: "GET /debug/pprof/", want: 404},
		{request: "GET /debug/pprof/heap", want: 404},
	} {
		c.check(plain, call)
	}
	checkMembership(c, full, plain)

	if got := c.unseen(); !slices.Equal(got, unprovoked) {
		t.Errorf("described responses that did not occur: got %q, want only %q", got, unprovoked)
	}
}

func checkKeys(c *contract, d *daemon) {
	written := c.check(d, call{request: "PUT /v1/kv/a/b?ttl=1h&confirm=all", body: "hello", want: 204})
	tag, token := written.Get("ETag"), written.Get(api.TokenHeader)
	for _, call := range []call{
		{request: "PUT /v1/kv/binary", header: "If-None-Match: *", body: "\xff\x00", want: 204},
		{request: "PUT /v1/kv/empty", want: 204},
		{request: "PUT /v1/kv/gone", want: 204},
		{request: "PUT /v1/kv/" + strings.Repeat("k", api.MaxKey) + "?ttl=3650d", body: strings.Repeat("v", api.MaxValue), want: 204},
		{request: "PUT /v1/kv/k?ttl=soon", want: 400},
		{request: "PUT /v1/kv/k?cas=1", want: 400},
		{request: "PUT /v1/kv/a/b", header: "If-None-Match: *", want: 412},
		{request: "PUT /v1/kv/k", body: strings.Repeat("v", api.MaxValue+1), want: 413},

		{request: "GET /v1/kv/a%2Fb", header: api.TokenHeader + ": " + token, want: 200},
		{request: "GET /v1/kv/empty", want: 200},
		{request: "GET /v1/kv/a/b", header: "If-None-Match: " + tag, want: 304},
		{request: "GET /v1/kv/" + strings.Repeat("k", api.MaxKey+1), want: 400},
		{request: "GET /v1/kv/missing", want: 404},
		{request: "GET /v1/kv/binary", header: "If-Match: " + tag, want: 412},

		{request: "DELETE /v1/kv/gone?confirm=majority", want: 204},
		{request: "DELETE /v1/kv/gone?confirm=live", want: 204},
		{request: "DELETE /v1/kv/k?confirm=0", want: 400},
		{request: "DELETE /v1/kv/binary", header: "If-Match: " + tag, want: 412},

		{request: "GET /v1/kv?limit=10000", want: 200},
		{request: "GET /v1/kv?after=a&limit=1", want: 200},
		{request: "GET /v1/kv?prefix=b&keys-only", want: 200},
		{request: "GET /v1/kv?limit=10001", want: 400},
		{request: "PUT /v1/kv/z%FF", want: 204},
		{request: "GET /v1/kv?prefix=z", want: 406},
		{request: "GET /v1/watch?prefix=z&state-end", want: 200},
		{request: "DELETE /v1/kv/z%FF", want: 204},

		{request: "GET /v1/export?after=a", want: 200},
		{request: "GET /v1/export?prefix=a&prefix=b", want: 400},
		{request: "POST /v1/import", body: `{"key":"old","text":"","expires":"2001-01-01T00:00:00Z"}`, want: 204},
		{request: "POST /v1/import", body: `{"key":"k"}`, want: 400},
		{request: "POST /v1/import", body: strings.Repeat(`{"key":"k","text":""}`+"\n", api.MaxBatch+1), want: 413},

		{request: "GET /v1/watch?prefix=a&state-end", want: 200},
		{request: "GET /v1/watch?prefix=a&state-end&skip-unchanged", want: 200},
		{request: "GET /v1/watch?prefix=e&state-end=true", header: "Last-Event-ID: unknown", want: 200},
		{request: "GET /v1/watch?prefix=a&prefix=b", want: 400},
	} {
		c.check(d, call)
	}
}

func checkViews(c *contract, d *daemon) {
	for _, path := range []string{
		"/healthz", "/readyz", "/readyz?verbose", "/metrics", "/v1/status", "/v1/members", "/v1/backup", "/nodes",
		"/?space=kv&key=empty&node=full", "/page.js", "/page.css",
		"/explain?space=kv&key=empty&node=full", "/explain?space=kv&key=missing",
		"/spaces/kv?cut=1KiB", "/spaces/kv?prefix=a&limit=1&writers=true",
	} {
		c.check(d, call{request: "GET " + path, want: 200})
	}
	basic := base64.StdEncoding.EncodeToString([]byte("anyone:" + readToken))
	c.check(d, call{request: "GET /", header: "Authorization: Basic " + basic, want: 200})
	c.check(d, call{request: "GET /spaces/kv?limit=0", want: 400})
}

func checkProfiles(c *contract, d *daemon) {
	for _, name := range c.doc.Paths.Value("/debug/pprof/{profile}").Get.Parameters.GetByInAndName("path", "profile").Schema.Value.Enum {
		request := "GET /debug/pprof/" + name.(string)
		if name == "profile" {
			request += "?seconds=1"
		}
		c.check(d, call{request: request, want: 200})
	}
	for _, call := range []call{
		{request: "GET /debug/pprof/", want: 200},
		{request: "GET /debug/pprof/heap?debug=1&gc=1", want: 200},
		{request: "GET /debug/pprof/heap?seconds=0", want: 400},
		{request: "GET /debug/pprof/heap?seconds=1&debug=1", want: 400},
		{request: "GET /debug/pprof/unknown", want: 404},
	} {
		c.check(d, call)
	}

	// Of two long CPU profiles, one is refused. The other lasts until the daemon is killed.
	const long = "/debug/pprof/profile?seconds=3600"
	done := make(chan error, 2)
	for range 2 {
		go func() {
			_, err := c.try(d, call{request: "GET " + long, want: 500})
			done <- err
		}()
	}
	if err := <-done; err != nil {
		c.t.Errorf("GET %s, twice at once: %v", long, err)
	}
}

// fillIn replaces the parameters of a described path.
var fillIn = strings.NewReplacer("{key}", "empty", "{name}", "full", "{profile}", "heap")

// checkRefusals checks the statuses that all operations share, and the methods that are not
// described one by one.
func checkRefusals(c *contract, d *daemon) {
	for template, item := range c.doc.Paths.Map() {
		path := fillIn.Replace(template)
		for _, method := range []string{"GET", "PUT", "POST", "DELETE", "PATCH", "OPTIONS"} {
			op, request := item.GetOperation(method), method+" "+path
			if op == nil {
				if status, body := d.send(method, path, writeToken, ""); status != http.StatusMethodNotAllowed {
					c.t.Errorf("%s is not described: got %d %q, want status 405", request, status, body)
				}
				continue
			}
			if open := op.Security != nil && len(*op.Security) == 0; open {
				c.check(d, call{request: request, header: "Authorization: ", want: 200})
			} else {
				c.check(d, call{request: request, header: "Authorization: ", want: 401, general: true})
			}
			c.check(d, call{request: request, header: "Host: other.example", want: 403, general: true})
			if path != "/healthz" {
				c.check(d, call{request: request, header: api.TokenHeader + ": invalid", want: 400, general: true})
			}
			if method != "GET" {
				c.check(d, call{request: request, header: "Authorization: Bearer " + readToken, want: 403, general: true})
			} else if status, _ := d.send("HEAD", path, readToken, ""); status != http.StatusOK {
				c.t.Errorf("HEAD %s: got status %d, want 200", path, status)
			}
		}
	}
}

// checkLoading checks a daemon that never finishes loading, because its backup is a pipe.
func checkLoading(c *contract) {
	pipe := filepath.Join(c.t.TempDir(), "backup")
	must(c.t, syscall.Mkfifo(pipe, 0o600))
	d := startDaemon(c.t, "127.0.0.3", "-data", c.t.TempDir(), "-restore", pipe)
	var slow sync.WaitGroup // each request waits for 8 seconds
	defer slow.Wait()
	for path, item := range c.doc.Paths.Map() {
		for method := range item.Operations() {
			want := http.StatusServiceUnavailable
			if path == "/healthz" {
				want = http.StatusOK
			}
			slow.Go(func() { c.check(d, call{request: method + " " + fillIn.Replace(path), want: want, general: true}) })
		}
	}
}

// checkMembership joins two daemons, and then kills and retires the second.
func checkMembership(c *contract, full, plain *daemon) {
	var slow sync.WaitGroup // each of these may wait for 10 seconds
	defer slow.Wait()
	for _, call := range []call{
		{request: "PUT /v1/kv/unconfirmed?confirm=9", want: 504},
		{request: "DELETE /v1/kv/binary?confirm=9", want: 504},
		{request: "POST /v1/import?confirm=9", body: `{"key":"unconfirmed","text":""}`, want: 504},
		{request: "POST /v1/join?addr=127.0.0.9:7946", want: 502},
	} {
		slow.Go(func() { c.check(full, call) })
	}
	c.check(full, call{request: "POST /v1/join", want: 400})
	c.check(full, call{request: "POST /v1/join?addr=127.0.0.1:7946", want: 200}) // its own
	_, err := c.try(full, call{request: "POST /v1/join?addr=127.0.0.2:7946&addr=127.0.0.2", want: 200})
	must(c.t, err)
	full.awaitMembers(2, "alive")
	checkNameConflict(c)

	c.check(full, call{request: "POST /v1/members/unknown/retire", want: 404})
	c.check(full, call{request: "POST /v1/members/plain/retire", want: 409})
	plain.Kill()
	full.awaitMembers(1, "failed")
	for _, path := range []string{"/v1/members", "/v1/status", "/nodes"} {
		c.check(full, call{request: "GET " + path, want: 200})
	}
	c.check(full, call{request: "POST /v1/members/plain/retire", want: 204})
	c.check(full, call{request: "POST /v1/retire-unreachable", want: 200})
}

// checkNameConflict joins a cluster under the name of a member. The join succeeds if it ends before
// the conflict is found, and then new daemons try again.
func checkNameConflict(c *contract) {
	for attempt := 1; ; attempt++ {
		first := startDaemon(c.t, "127.0.0.4", "-name", "twin")
		first.awaitOK("/readyz")
		other := startDaemon(c.t, "127.0.0.6", "-name", "other", "-join", "127.0.0.4")
		other.awaitOK("/readyz")
		second := startDaemon(c.t, "127.0.0.5", "-name", "twin")
		second.awaitOK("/readyz")
		_, err := c.try(second, call{request: "POST /v1/join?addr=127.0.0.6:7946", want: 409})
		first.Kill()
		other.Kill()
		second.Kill()
		if !errors.Is(err, wrongStatus(http.StatusOK)) || attempt == 20 {
			must(c.t, err)
			return
		}
	}
}
