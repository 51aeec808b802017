package e2e

import (
	"bytes"
	"debug/buildinfo"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestVersion(t *testing.T) {
	t.Parallel()
	info, err := buildinfo.ReadFile(binary(t))
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(binary(t), "-version").CombinedOutput()
	if want := "kv " + info.Main.Version + " " + info.GoVersion + " "; err != nil || !strings.HasPrefix(string(out), want) || strings.Count(string(out), "\n") != 1 {
		t.Errorf("kv -version: %v, %q; want a line that begins with %q", err, out, want)
	}
}

func TestStartupErrors(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	udp, err := net.ListenPacket("udp", proctest.LoopbackHost()+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	free := []string{"-bind", proctest.LoopbackHost() + ":0", "-http", "127.0.0.1:0"}
	tests := []struct {
		name string
		args []string
		code int
		want string // part of the line on stderr
	}{
		{"busy gossip port", append(free, "-bind", a.gossip), 1, "-bind: listen tcp4 " + a.gossip},
		{"busy UDP port", append(free, "-bind", udp.LocalAddr().String()), 1, udp.LocalAddr().String()},
		{"busy HTTP port", append(free, "-http", a.http), 1, a.http},
		{"name taken", append(free, "-name", "a", "-join", a.gossip, "-log-level", "error+1"), 4, "-name: another live node"},
		{"unknown flag", []string{"-nonsense"}, 2, "nonsense"},
		{"short key", []string{"-key", "00"}, 2, "-key"},
		{"no key file", append(free, "-key-file", "/nowhere"), 1, "-key-file: open /nowhere"},
		{"bad address", []string{"-bind", "nowhere"}, 2, "-bind"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			cmd := kvCommand(t, "", tt.args...)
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

// A daemon that reports ready has all keys.
func TestReady(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	a.mustDo("GET", "/readyz", nil) // without -join, it is ready immediately
	want := putKeys(t, []*process{a}, "", sized(200, 5000))
	b := startDaemon(t, "b", "-join", a.gossip)
	gossiptest.Eventually(t, "ready", func() error {
		code, body, err := b.do("GET", "/readyz", nil)
		if err != nil || code != 200 && code != 503 {
			t.Fatalf("GET /readyz = %d %s, want 200 or 503", code, errorOrBody(err, body))
		}
		if code == 503 {
			return fmt.Errorf("%s", body)
		}
		return nil
	})
	if err := b.checkKeys("", want); err != nil {
		t.Error(err)
	}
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
			t.Errorf("%v: exit %d, want 0", sig, code)
		}
		t.Logf("%v: exit %d after %v", sig, code, took.Round(time.Millisecond))
		gossiptest.Eventually(t, "the write before the signal", func() error { return a.checkValue(key, "v") })
		gossiptest.Eventually(t, "b leaves the cluster", func() error {
			if n := a.status().Peers; n != 0 {
				return fmt.Errorf("a still sees %d peers", n)
			}
			return nil
		})
	}

	// A request that never finishes delays the shutdown, but does not prevent it.
	conn := kvtest.Dial(t, a.http)
	fmt.Fprint(conn, "PUT /v1/kv/slow HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nabc")
	a.mustDo("GET", "/healthz", nil)
	code, took := a.terminate(syscall.SIGTERM)
	if code != 0 {
		t.Errorf("SIGTERM with a request in flight: exit %d, want 0", code)
	}
	t.Logf("SIGTERM with a request in flight: exit %d after %v", code, took.Round(time.Millisecond))
}

// Open watches do not block shutdown, even if their clients do not read.
func TestSignalEndsStreams(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	idle := kvtest.OpenWatch(t, "http://"+a.http, "none", "")
	value := strings.Repeat("x", api.MaxValue)
	for i := range 40 {
		a.put(fmt.Sprint("big", i), value)
	}
	stuck := kvtest.Dial(t, a.http)
	fmt.Fprint(stuck, "GET /v1/watch HTTP/1.1\r\nHost: a\r\n\r\n")
	if _, err := stuck.Read(make([]byte, 100)); err != nil { // the only read
		t.Fatal(err)
	}
	a.put("while stuck", "v")
	code, took := a.terminate(syscall.SIGTERM)
	if log := a.Stderr.Tail(); code != 0 || strings.Contains(log, "cut off") {
		t.Errorf("got exit %d, want 0 and no request cut off; log:\n%s", code, log)
	}
	t.Logf("SIGTERM with two open streams: exit %d after %v", code, took.Round(time.Millisecond))
	idle.WantEnd()
}

// A daemon that could not join exits with an error, because its keys are lost.
func TestSignalLosesKeys(t *testing.T) {
	t.Parallel()
	other := startDaemon(t, "a", "-key", strings.Repeat("0f", 16))
	a := startDaemon(t, "b", "-join", other.gossip)
	a.put("k", "v")
	gossiptest.Eventually(t, "the join fails", func() error {
		_, body, err := a.do("GET", "/readyz", nil)
		if err == nil && !strings.Contains(string(body), "has not found the others") {
			err = fmt.Errorf("GET /readyz = %q", body)
		}
		return err
	})
	if code := a.Stop(syscall.SIGTERM); code != 1 || !strings.Contains(a.Stderr.Tail(), "1 keys") {
		t.Errorf("exit %d, want 1: %s", code, a.Stderr.Tail())
	}
}
