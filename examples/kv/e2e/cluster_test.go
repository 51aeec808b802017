package e2e

import (
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestReplication(t *testing.T) {
	t.Parallel()
	procs := startThree(t, "-key", strings.Repeat("5a", 32))
	procs[0].put("greeting", "hello")
	eventuallyAll(t, "one PUT", procs, func(p *process) error { return p.checkValue("greeting", "hello") })

	want := putKeys(t, procs, "load/", sized(100, 1000))
	eventuallyAll(t, "all keys", procs, func(p *process) error { return p.checkKeys("load/", want) })
	waitForConvergence(t, procs)
}

func TestCrashAndRestart(t *testing.T) {
	t.Parallel()
	procs := startThree(t)
	a, b, c := procs[0], procs[1], procs[2]
	c.put("doomed", "deleted while c is down")
	want := putKeys(t, procs, "before/", sized(20, 100))
	// The writes of c survive its crash once another daemon has them.
	eventuallyAll(t, "the last writes", procs[:2], func(p *process) error {
		if err := p.checkValue("doomed", "deleted while c is down"); err != nil {
			return err
		}
		return p.checkKeys("before/", want)
	})

	epoch := c.status().Epoch
	c.kill()
	a.mustDo("DELETE", "/v1/kv/doomed", nil)
	down := putKeys(t, []*process{a, b}, "down/", sized(40, 200))
	c.args = []string{"-join", a.gossip + "," + b.gossip}
	begin := time.Now()
	c.start()
	gossiptest.Eventually(t, "catching up", func() error {
		if err := c.checkKeys("before/", want); err != nil {
			return err
		}
		if err := c.checkKeys("down/", down); err != nil {
			return err
		}
		return c.checkValue("doomed", "")
	})
	t.Logf("c has everything %v after its restart", time.Since(begin).Round(time.Millisecond))
	waitForMembers(t, procs)
	if now := c.status().Epoch; now <= epoch {
		t.Errorf("epoch %d after the restart, want more than %d", now, epoch)
	}
	c.put("back", "again")
	eventuallyAll(t, "a write after the restart", procs, func(p *process) error { return p.checkValue("back", "again") })
	eventuallyAll(t, "the deleted key", procs, func(p *process) error { return p.checkValue("doomed", "") })
	waitForConvergence(t, procs)
}

// A full daemon rejects local writes that would add data, but accepts writes from other daemons.
func TestQuota(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-max-keys", "3", "-max-bytes", "1000")
	b := startDaemon(t, "b", "-join", a.gossip)
	waitForMembers(t, []*process{a, b})
	want := func(status int, method, path, body string) string {
		t.Helper()
		code, got, err := a.do(method, path, []byte(body))
		if err != nil || code != status {
			t.Fatalf("%s %s = %d %s, %v; want %d", method, path, code, got, err, status)
		}
		return string(got)
	}
	for _, k := range []string{"k1", "k2", "k3"} {
		a.put(k, "v")
	}
	if got := want(507, "PUT", "/v1/kv/k4", "v"); !strings.Contains(got, "3 of at most 3 keys") {
		t.Errorf("error = %s, want the limit on keys", got)
	}
	if got := want(507, "PUT", "/v1/kv/k3", strings.Repeat("x", 1000)); !strings.Contains(got, "at most 1000 bytes") {
		t.Errorf("error = %s, want the limit on bytes", got)
	}
	want(204, "PUT", "/v1/kv/k3", "w")
	for i := range 10 {
		b.put(fmt.Sprint("b", i), "v")
	}
	gossiptest.Eventually(t, "the writes of b", func() error { return a.checkValue("b9", "v") })
	want(507, "PUT", "/v1/kv/k4", "v")
	if s := a.status().Spaces[api.Space]; s.Keys != 13 || s.MaxKeys != 3 || s.MaxBytes != 1000 || s.Refused != 3 {
		t.Errorf("status = %+v, want 13 keys, both limits, and 3 refused writes", s)
	}
	for i := range 10 {
		want(204, "DELETE", fmt.Sprint("/v1/kv/b", i), "")
	}
	want(204, "DELETE", "/v1/kv/k1", "")
	want(204, "PUT", "/v1/kv/k4", "v")
	gossiptest.Eventually(t, "the writes of a", func() error { return b.checkValue("k4", "v") })
}

func TestWatchAcrossDaemons(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	b := startDaemon(t, "b", "-join", a.gossip)
	waitForMembers(t, []*process{a, b})
	a.put("before", "1")
	gossiptest.Eventually(t, "a PUT", func() error { return b.checkValue("before", "1") })
	base := "http://" + b.http
	c := kvtest.OpenWatch(t, base, "", "")
	c.Want("set before=1")
	begin := time.Now()
	a.put("k", "2")
	e := c.Next()
	if e.String() != "set k=2" || e.Node != "a" {
		t.Errorf("got event %v from %q, want set k=2 from a", e, e.Node)
	}
	t.Logf("a PUT at a is an event at b after %v", time.Since(begin).Round(time.Millisecond))
	a.mustDo("DELETE", "/v1/kv/before", nil)
	c.Want("delete before=")

	// The client disconnects and resumes later.
	c.Close()
	for i := range 200 {
		a.put(fmt.Sprint("away", i), fmt.Sprint(i))
	}
	gossiptest.Eventually(t, "the last PUT", func() error { return b.checkValue("away199", "199") })
	c = kvtest.OpenWatch(t, base, "", c.LastID)
	for i := range 200 {
		c.Want(fmt.Sprintf("set away%d=%d", i, i))
	}

	// After a restart, the daemon has the keys but not the stream.
	b.kill()
	a.put("down", "3")
	b.args = []string{"-join", a.gossip}
	b.start()
	gossiptest.Eventually(t, "catching up", func() error { return b.checkValue("down", "3") })
	c = kvtest.OpenWatch(t, base, "d", c.LastID)
	c.Want("reset =", "set down=3")
}

// A write that all daemons, or all live ones, confirmed is visible everywhere. Any other write is
// visible with its token.
func TestConfirmAndTokens(t *testing.T) {
	t.Parallel()
	procs := startThree(t)
	for i := range 84 {
		here, there := procs[i%3], procs[(i+1+i%2)%3]
		path, token := fmt.Sprintf("/v1/kv/k%d", i), ""
		confirm := []string{"", "?confirm=all", "?confirm=3", "?confirm=live"}[i/3%4]
		code, body, header := kvtest.Do(t, "PUT", "http://"+here.http+path+confirm, []byte("v"))
		if code != http.StatusNoContent {
			t.Fatalf("PUT %s%s = %d %s, want 204", path, confirm, code, body)
		}
		if confirm == "" {
			token = header.Get(api.TokenHeader)
		}
		if code, body, _ := kvtest.Do(t, "GET", "http://"+there.http+path, nil, api.TokenHeader, token); code != http.StatusOK {
			t.Errorf("GET %s at %s, written at %s%s = %d %s, want 200", path, there.name, here.name, confirm, code, body)
		}
	}
}

// The member list and the status show the zone that -zone sets.
func TestZoneFlag(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-zone", "east")
	b := startDaemon(t, "b", "-join", a.gossip)
	waitForMembers(t, []*process{a, b})
	if got := strings.Fields(b.mustRun("members")); !slices.Equal(got, []string{"a", a.gossip, "alive", "east", "release=" + gossip.Release, "b", b.gossip, "alive", "release=" + gossip.Release}) {
		t.Errorf("members = %q, want a in the zone east, and b without a zone", got)
	}
	if got := a.status().Zone; got != "east" {
		t.Errorf("zone in the status = %q, want east", got)
	}
}

// With only a port in -advertise, a daemon advertises the host of -bind.
func TestAdvertisePort(t *testing.T) {
	t.Parallel()
	addr := freeAddr(t)
	_, port, _ := net.SplitHostPort(addr)
	a := startDaemon(t, "a", "-bind", addr, "-advertise", ":"+port)
	if a.gossip != addr {
		t.Errorf("bound to %s, but advertises %s; want the same address", addr, a.gossip)
	}
	waitForMembers(t, []*process{a, startDaemon(t, "b", "-join", addr)})
}

// Random bytes on the gossip port are counted, and have no other effect.
func TestGarbageOnGossipPort(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-log-level", "error")
	b := startDaemon(t, "b", "-join", a.gossip)
	waitForMembers(t, []*process{a, b})
	b.put("before", "1")
	gossiptest.Eventually(t, "a PUT", func() error { return a.checkValue("before", "1") })
	waitForConvergence(t, []*process{a, b})
	before, counted := a.status(), a.garbageCount()

	noise := make([]byte, 1400)
	for i := range 200 {
		rand.Read(noise)
		sendRaw(t, "udp", a.gossip, noise[:1+i*7])
		if i%10 == 0 {
			sendRaw(t, "tcp", a.gossip, noise[:1+i*7])
		}
	}
	gossiptest.Eventually(t, "the garbage is counted", func() error {
		if n := a.garbageCount(); n <= counted {
			return fmt.Errorf("the count is still %v", n)
		}
		return nil
	})
	if after := a.status(); !reflect.DeepEqual(after, before) {
		t.Errorf("status changed from %+v to %+v", before, after)
	}
	t.Logf("counted garbage went from %v to %v", counted, a.garbageCount())
	b.put("after", "2")
	gossiptest.Eventually(t, "a PUT afterward", func() error { return a.checkValue("after", "2") })
}

func sendRaw(t *testing.T, network, addr string, b []byte) {
	t.Helper()
	conn, err := net.DialTimeout(network, addr, gossiptest.Timeout)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(gossiptest.Timeout))
	conn.Write(b) // the daemon may disconnect after the first byte
}

// garbageCount returns the number of invalid packets and connections that the daemon has rejected.
func (p *process) garbageCount() float64 {
	p.t.Helper()
	return p.metric("scuttlebutt_transport_total{", `counter="reject_`) +
		p.metric("scuttlebutt_dropped_total{", `reason="malformed"`)
}
