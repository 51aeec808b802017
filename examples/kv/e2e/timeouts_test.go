//go:build long || race

// CI runs these tests only with the race detector.

package e2e

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// Each test in this file waits for seconds, until a timeout or a TTL of the daemon has passed.

// A value with a TTL expires at the same time everywhere, even at a daemon that was down when
// it was written.
func TestTTLAcrossDaemons(t *testing.T) {
	t.Parallel()
	procs := startThree(t)
	a, c := procs[0], procs[2]
	c.kill()
	const short, long = 5 * time.Second, time.Hour
	begin := time.Now()
	a.mustDo("PUT", "/v1/kv/short?ttl="+short.String(), []byte("v"))
	a.mustDo("PUT", "/v1/kv/long?ttl="+long.String(), []byte("v"))
	written := time.Now()
	a.put("permanent", "v")
	c.args = []string{"-join", a.gossip}
	c.start()
	lasting := func(p *process) error { return errors.Join(p.checkValue("long", "v"), p.checkValue("permanent", "v")) }
	eventuallyAll(t, "the long-lived keys", procs, lasting)
	waitForConvergence(t, procs)

	// The TTL counts from the write, not from its arrival.
	for _, p := range procs {
		upper := long - time.Since(written) + 2*time.Millisecond // for rounding
		_, _, header := kvtest.Do(t, "GET", "http://"+p.http+"/v1/kv/long", nil)
		lower := long - time.Since(begin) - 2*time.Millisecond
		if left, err := time.ParseDuration(header.Get("X-TTL")); err != nil || left < lower || left > upper {
			t.Errorf("%s: X-TTL = %q, want %v to %v", p.name, header.Get("X-TTL"), lower, upper)
		}
	}
	gossiptest.Eventually(t, "the short TTL ends", func() (errs error) {
		for _, p := range procs {
			err := p.checkValue("short", "")
			if lived := time.Since(begin); err == nil && lived < short-time.Millisecond {
				t.Fatalf("%s: the key is gone after %v, want %v", p.name, lived, short)
			}
			errs = errors.Join(errs, err)
		}
		return errs
	})
	if err := checkAll(procs, lasting); err != nil {
		t.Error(err)
	}
	waitForConvergence(t, procs)
}

func TestForeignDaemonsCannotJoin(t *testing.T) {
	t.Parallel()
	key := []string{"-key", strings.Repeat("0a", 16)}
	a := startDaemon(t, "a", key...)
	b := startDaemon(t, "b", append(key, "-join", a.gossip)...)
	foreign := []*process{
		startDaemon(t, "other-cluster", append(key, "-join", a.gossip, "-cluster", "other")...),
		startDaemon(t, "other-key", "-join", a.gossip, "-key", strings.Repeat("0b", 16)),
		startDaemon(t, "no-key", "-join", a.gossip),
	}
	waitForMembers(t, []*process{a, b})
	for _, p := range append(foreign, a) {
		p.put("of "+p.name, "secret")
	}
	gossiptest.Eventually(t, "replication within the cluster", func() error { return b.checkValue("of a", "secret") })
	// There is no event to wait for, so check for several gossip rounds that nothing leaks.
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, p := range foreign {
			// A foreign daemon never catches up, so it cannot answer a GET of a key that it lacks.
			if s := p.status(); len(s.Vector) != 1 || s.Peers != 0 || s.Spaces[api.Space].Keys != 1 {
				t.Fatalf("status of %s = %+v, want only its own replica and key", p.name, s)
			}
			for _, q := range []*process{a, b} {
				if err := q.checkValue("of "+p.name, ""); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if s := a.status(); len(s.Vector) != 1 || s.Peers != 1 {
		t.Errorf("status of a = %+v, want one replica and one peer", s)
	}
}

func TestExplain(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	a.mustRun("put", "k", "v")
	if got := a.mustRun("explain", "k"); !strings.HasPrefix(got, "a shows it, as a wrote it ") || strings.Count(got, "\n") != 1 {
		t.Errorf("explain k = %q, want one line that says a shows it", got)
	}
	if got := a.mustRun("explain", "k", "b"); got != "no member is called b\n" {
		t.Errorf("explain k b = %q, want that b is not a member", got)
	}
	if e := mustRunJSON[debug.Explanation](a, "explain", "-json", "other"); e.Cause != "unwritten" || e.Text == "" {
		t.Errorf("explain -json other = %+v, want the cause unwritten and a text", e)
	}
	if _, errs, code := a.run("", "explain"); code != 2 || !strings.Contains(errs, "want KEY [NODE]") {
		t.Errorf("explain without a key = %d, %q; want 2 and the usage", code, errs)
	}
}

// A connection whose request header never ends is closed.
func TestSlowHeader(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	deadline := time.Now().Add(30 * time.Second) // after this, the timeout for request bodies would close it
	conn := kvtest.Dial(t, a.http)
	fmt.Fprintf(conn, "GET /healthz HTTP/1.1\r\nHost: k")
	_ = conn.SetReadDeadline(deadline)
	if got, err := io.ReadAll(conn); err != nil || len(got) > 0 {
		t.Errorf("a slow header = %q, %v; want a closed connection", got, err)
	}
}

// A daemon that has not reached a seed is healthy, but not ready.
func TestNotReady(t *testing.T) {
	t.Parallel()
	silent := kvtest.Listen(t) // never responds
	p := startDaemon(t, "p", "-join", silent.Addr().String(), "-join-timeout", "1h")
	p.mustDo("GET", "/healthz", nil)
	kvtest.WantError(t, "GET", "http://"+p.http+"/readyz", nil, 503)
}
