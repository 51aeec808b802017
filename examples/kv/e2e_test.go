package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"reflect"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// startThree starts a cluster and waits until every daemon sees the other two.
func startThree(t *testing.T, args ...string) []*process {
	t.Helper()
	a := startDaemon(t, "a", args...)
	b := startDaemon(t, "b", append(args, "-join", a.gossip)...)
	c := startDaemon(t, "c", append(args, "-join", a.gossip+","+b.gossip)...)
	a.args = append(args, "-join", b.gossip+","+c.gossip) // for restarts
	procs := []*process{a, b, c}
	waitForMembers(t, procs)
	return procs
}

func waitForMembers(t *testing.T, procs []*process) {
	t.Helper()
	eventuallyAll(t, "membership", procs, func(p *process) error {
		if n := p.status().Peers; n != len(procs)-1 {
			return fmt.Errorf("%s sees %d peers", p.name, n)
		}
		return nil
	})
}

// putKeys writes n keys to each daemon concurrently, and returns the keys and values.
func putKeys(t *testing.T, procs []*process, prefix string, n int) map[string]string {
	t.Helper()
	var wg sync.WaitGroup
	errs := make([]error, len(procs))
	begin := time.Now()
	for i, p := range procs {
		wg.Go(func() {
			for k := range n {
				path := fmt.Sprintf("/v1/kv/%s%s/%d", prefix, p.name, k)
				if code, body, err := p.do("PUT", path, fmt.Appendf(nil, "value %d of %s", k, p.name)); err != nil || code != 204 {
					errs[i] = fmt.Errorf("%s: PUT %s = %d %s", p.name, path, code, errorOrBody(err, body))
					return
				}
			}
		})
	}
	wg.Wait()
	want := make(map[string]string)
	for i, p := range procs {
		if errs[i] != nil {
			t.Fatal(errs[i])
		}
		for k := range n {
			want[fmt.Sprintf("%s%s/%d", prefix, p.name, k)] = fmt.Sprintf("value %d of %s", k, p.name)
		}
	}
	t.Logf("%d keys written at each of %d daemons in %v", n, len(procs), time.Since(begin).Round(time.Millisecond))
	return want
}

// checkConverged returns nil if all daemons are clean and have the same state hash and version
// vector.
func checkConverged(procs []*process) error {
	first := procs[0].status()
	for _, p := range procs {
		s := p.status()
		if !s.Clean || s.Spaces["kv"].Hash != first.Spaces["kv"].Hash || !reflect.DeepEqual(s.Vector, first.Vector) {
			return fmt.Errorf("%s: %+v, but %s: %+v", first.Name, first, s.Name, s)
		}
	}
	return nil
}

func TestReplication(t *testing.T) {
	t.Parallel()
	procs := startThree(t, "-key", strings.Repeat("5a", 32))
	procs[0].put("greeting", "hello")
	eventuallyAll(t, "one PUT", procs, func(p *process) error { return p.checkValue("greeting", "hello") })

	want := putKeys(t, procs, "load/", sized(100, 1000))
	eventuallyAll(t, "all keys", procs, func(p *process) error { return p.checkKeys("load/", want) })
	gossiptest.Eventually(t, "equal state", func() error { return checkConverged(procs) })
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
		t.Errorf("epoch %d after the restart, %d before", now, epoch)
	}
	c.put("back", "again")
	eventuallyAll(t, "a write after the return", procs, func(p *process) error { return p.checkValue("back", "again") })
	eventuallyAll(t, "the deleted key", procs, func(p *process) error { return p.checkValue("doomed", "") })
	gossiptest.Eventually(t, "equal state", func() error { return checkConverged(procs) })
}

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
	eventuallyAll(t, "the keys that last", procs, lasting)
	gossiptest.Eventually(t, "equal state", func() error { return checkConverged(procs) })

	// The TTL counts from the write, not from its arrival.
	for _, p := range procs {
		most := long - time.Since(written) + 2*time.Millisecond // for rounding
		_, _, head := call(t, "GET", "http://"+p.http+"/v1/kv/long", nil)
		least := long - time.Since(begin) - 2*time.Millisecond
		if left, err := time.ParseDuration(head.Get("X-TTL")); err != nil || left < least || left > most {
			t.Errorf("%s: X-TTL = %q, want %v to %v", p.name, head.Get("X-TTL"), least, most)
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
	gossiptest.Eventually(t, "equal state", func() error { return checkConverged(procs) })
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
		t.Errorf("the answer is %s", got)
	}
	if got := want(507, "PUT", "/v1/kv/k3", strings.Repeat("x", 1000)); !strings.Contains(got, "at most 1000 bytes") {
		t.Errorf("the answer is %s", got)
	}
	want(204, "PUT", "/v1/kv/k3", "w")
	for i := range 10 {
		b.put(fmt.Sprint("b", i), "v")
	}
	gossiptest.Eventually(t, "what b wrote", func() error { return a.checkValue("b9", "v") })
	want(507, "PUT", "/v1/kv/k4", "v")
	if s := a.status().Spaces[space]; s.Keys != 13 || s.MaxKeys != 3 || s.MaxBytes != 1000 || s.Refused != 3 {
		t.Errorf("status: %+v", s)
	}
	for i := range 10 {
		want(204, "DELETE", fmt.Sprint("/v1/kv/b", i), "")
	}
	want(204, "DELETE", "/v1/kv/k1", "")
	want(204, "PUT", "/v1/kv/k4", "v")
	gossiptest.Eventually(t, "what a wrote", func() error { return b.checkValue("k4", "v") })
}

func TestWatchAcrossDaemons(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	b := startDaemon(t, "b", "-join", a.gossip)
	waitForMembers(t, []*process{a, b})
	a.put("before", "1")
	gossiptest.Eventually(t, "a PUT", func() error { return b.checkValue("before", "1") })
	base := "http://" + b.http
	c := openStream(t, base, "", "")
	c.want("set before=1")
	begin := time.Now()
	a.put("k", "2")
	e := c.next()
	if e.String() != "set k=2" || e.Node != "a" {
		t.Errorf("event %v of %s", e, e.Node)
	}
	t.Logf("a PUT at a is an event at b after %v", time.Since(begin).Round(time.Millisecond))
	a.mustDo("DELETE", "/v1/kv/before", nil)
	c.want("delete before=")

	// The client disconnects and resumes later.
	c.cancel()
	for i := range 200 {
		a.put(fmt.Sprint("away", i), fmt.Sprint(i))
	}
	gossiptest.Eventually(t, "the last PUT", func() error { return b.checkValue("away199", "199") })
	c = openStream(t, base, "", c.id)
	for i := range 200 {
		c.want(fmt.Sprintf("set away%d=%d", i, i))
	}

	// After a restart, the daemon has the keys but not the stream.
	b.kill()
	a.put("down", "3")
	b.args = []string{"-join", a.gossip}
	b.start()
	gossiptest.Eventually(t, "catching up", func() error { return b.checkValue("down", "3") })
	c = openStream(t, base, "d", c.id)
	c.want("reset =", "set down=3")
}

// Open watches do not block shutdown, even if their clients do not read.
func TestSignalEndsStreams(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	idle := openStream(t, "http://"+a.http, "none", "")
	value := strings.Repeat("x", maxValue)
	for i := range 40 {
		a.put(fmt.Sprint("big", i), value)
	}
	stuck, err := net.Dial("tcp", a.http)
	if err != nil {
		t.Fatal(err)
	}
	defer stuck.Close()
	fmt.Fprint(stuck, "GET /v1/watch HTTP/1.1\r\nHost: a\r\n\r\n")
	if _, err := stuck.Read(make([]byte, 100)); err != nil { // the only read
		t.Fatal(err)
	}
	a.put("while stuck", "v")
	code, took := a.terminate(syscall.SIGTERM)
	if log := a.stderr.tail(); code != 0 || strings.Contains(log, "cut off") {
		t.Errorf("exit %d: %s", code, log)
	}
	t.Logf("SIGTERM with two open streams: exit %d after %v", code, took.Round(time.Millisecond))
	idle.ends()
}

func TestSignals(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		b := startDaemon(t, "b", "-join", a.gossip)
		waitForMembers(t, []*process{a, b})
		key := "written just before " + sig.String()
		b.put(key, "v")
		code, took := b.terminate(sig)
		if code != 0 {
			t.Errorf("%v: exit %d", sig, code)
		}
		t.Logf("%v: exit %d after %v", sig, code, took.Round(time.Millisecond))
		gossiptest.Eventually(t, "the write before the signal", func() error { return a.checkValue(key, "v") })
		gossiptest.Eventually(t, "the goodbye", func() error {
			if n := a.status().Peers; n != 0 {
				return fmt.Errorf("a still sees %d peers", n)
			}
			return nil
		})
	}

	// A request that never finishes delays the shutdown, but does not prevent it.
	conn, err := net.Dial("tcp", a.http)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "PUT /v1/kv/slow HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nabc")
	a.mustDo("GET", "/healthz", nil)
	code, took := a.terminate(syscall.SIGTERM)
	if code != 0 {
		t.Errorf("SIGTERM with a request under way: exit %d", code)
	}
	t.Logf("SIGTERM with a request under way: exit %d after %v", code, took.Round(time.Millisecond))
}

// A daemon that could not join exits with an error, because its keys are lost.
func TestSignalLosesKeys(t *testing.T) {
	t.Parallel()
	other := startDaemon(t, "a", "-key", strings.Repeat("0f", 16))
	a := startDaemon(t, "b", "-join", other.gossip)
	a.put("k", "v")
	gossiptest.Eventually(t, "its seed was tried", func() error {
		_, body, err := a.do("GET", "/readyz", nil)
		if err == nil && !strings.Contains(string(body), "has not found the others") {
			err = fmt.Errorf("it says %q", body)
		}
		return err
	})
	if code, _ := a.terminate(syscall.SIGTERM); code != 1 || !strings.Contains(a.stderr.tail(), "1 keys") {
		t.Errorf("exit %d, want 1: %s", code, a.stderr.tail())
	}
}

func TestStartupErrors(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	udp, err := net.ListenPacket("udp", ownHost()+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	free := []string{"-bind", ownHost() + ":0", "-http", "127.0.0.1:0"}
	tests := []struct {
		name string
		args []string
		code int
		want string // part of the line on stderr
	}{
		{"busy gossip port", append(free, "-bind", a.gossip), 1, a.gossip},
		{"busy UDP port", append(free, "-bind", udp.LocalAddr().String()), 1, udp.LocalAddr().String()},
		{"busy HTTP port", append(free, "-http", a.http), 1, a.http},
		{"name taken", append(free, "-name", "a", "-join", a.gossip, "-log-level", "error+1"), 1, "name"},
		{"unknown flag", []string{"-nonsense"}, 2, "nonsense"},
		{"short key", []string{"-key", "00"}, 2, "-key"},
		{"no key file", append(free, "-key-file", "/nowhere"), 1, "-key-file: open /nowhere"},
		{"bad address", []string{"-bind", "nowhere"}, 2, "-bind"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
			defer cancel()
			cmd := exec.CommandContext(ctx, binary, tt.args...)
			cmd.Stdout, cmd.Stderr = &stdout, &stderr
			cmd.Run()
			line := stderr.String()
			if code := cmd.ProcessState.ExitCode(); code != tt.code || stdout.Len() > 0 ||
				strings.Count(line, "\n") != 1 || !strings.Contains(line, tt.want) {
				t.Errorf("kv %q: exit %d, stdout %q, stderr %q; want %d and one line with %q",
					tt.args, code, stdout.String(), line, tt.code, tt.want)
			}
			t.Logf("exit %d: %s", cmd.ProcessState.ExitCode(), strings.TrimSpace(line))
		})
	}
}
