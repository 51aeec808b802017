//go:build (long || race) && unix

package e2e

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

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
	fmt.Fprint(conn, "PUT /v1/kv/slow HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\nabc")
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
	fmt.Fprint(stuck, "GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n")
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

// The README's procedure for removing a daemon: its log says whether the directory is still needed.
func TestRemoveDaemon(t *testing.T) {
	t.Parallel()
	for name, stopPeer := range map[string]syscall.Signal{"peer left": syscall.SIGTERM, "peer crashed": syscall.SIGKILL} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := startDaemon(t, "a", "-data", t.TempDir())
			b := startDaemon(t, "b", "-data", t.TempDir(), "-join", a.gossip)
			stopA := func(wantSafe bool) {
				t.Helper()
				code := a.Stop(syscall.SIGTERM)
				log := a.Stderr.String()
				isSafe := strings.Contains(log, "handed off all keys")
				warns := strings.Contains(log, `level=WARN msg="stopped without a complete handoff: keep the -data`)
				if code != 0 || isSafe != wantSafe || warns == wantSafe {
					t.Fatalf("exit %d, want 0 and a complete handoff: %t; log:\n%s", code, wantSafe, log)
				}
			}

			waitForMembers(t, []*process{a, b})
			b.Stop(stopPeer)
			a.put("k", "v")
			stopA(false)

			a.start() // the write now belongs to an earlier incarnation
			stopA(false)

			a.start()
			b.start()
			waitForMembers(t, []*process{a, b})
			stopA(true)
			if err := b.checkValue("k", "v"); err != nil {
				t.Error(err)
			}
		})
	}
}

// terminate sends a signal, waits for the daemon to exit, and returns its exit status and the time
// taken.
func (p *process) terminate(sig os.Signal) (int, time.Duration) {
	p.t.Helper()
	begin := time.Now()
	return p.Stop(sig), time.Since(begin)
}

func TestLogSaysThatAPeerLeft(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	b := startDaemon(t, "b", "-join", a.gossip)
	waitForMembers(t, []*process{a, b})
	b.Stop(syscall.SIGTERM)
	gossiptest.Eventually(t, "a logs that b has left", func() error {
		if log := a.Stderr.Tail(); !strings.Contains(log, "peer=b state=left") {
			return errors.New(log)
		}
		return nil
	})
}

// After a graceful shutdown, a daemon restarts with its keys. Its status shows the directory.
func TestRestartWithData(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := startDaemon(t, "a", "-data", dir, "-sync", "interval")
	p.put("k", "v")
	if s := p.status(); s.Store == nil || s.Store.Dir != dir || s.Store.Error != "" {
		t.Errorf("status = %+v, want the directory %s and no error", s.Store, dir)
	}
	if code := p.Stop(syscall.SIGTERM); code != 0 {
		t.Errorf("exit status %d, want 0", code)
	}
	p.start()
	if err := p.checkValue("k", "v"); err != nil {
		t.Error(err)
	}
}

// A put that waits for its value can be interrupted.
func TestInterruptedPut(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	put := kvCommand(t, a.http, "put", "k")
	stdin, err := put.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	var line proctest.Buffer
	put.Stderr = &line
	if err := put.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(stdin, strings.Repeat("x", 1<<17)); err != nil { // more than a pipe buffers, so put must be reading
		t.Fatal(err)
	}
	put.Process.Signal(syscall.SIGINT)
	put.Wait()
	if code := put.ProcessState.ExitCode(); code != 1 || !strings.Contains(line.String(), "interrupted") {
		t.Errorf("interrupted put = %d, %q; want 1 and the cause", code, line.String())
	}
	if err := a.checkValue("k", ""); err != nil {
		t.Error(err)
	}
}

func TestPutAtSuspendedDaemon(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	a.suspend()
	_, line, code := a.run("", "put", "-timeout", "100ms", "k", "v")
	if code != 1 || !strings.Contains(line, "did not respond for 100ms") || !strings.Contains(line, "may still have been applied") {
		t.Errorf("put at a node that hangs = %d, %q; want 1, a timeout, and a warning", code, line)
	}
	a.resume()
}

// A watch succeeds if a signal ends it, and fails if a signal ends its daemon.
func TestSignalsEndWatchCommand(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	a.put("k", "v")
	events := startWatch(t, kvCommand(t, a.http, "watch"))
	events.want(t, "set k v")
	for _, sig := range []os.Signal{syscall.SIGINT, syscall.SIGTERM} {
		w := startWatch(t, kvCommand(t, a.http, "watch", "k"))
		w.want(t, "set k v")
		w.Process.Signal(sig)
		w.wantExit(t, 0)
	}
	if code := a.Stop(syscall.SIGTERM); code != 0 {
		t.Errorf("the node's exit status is %d, want 0", code)
	}
	events.wantExit(t, 1)
	if !strings.Contains(events.stderr.String(), a.http+" closed the watch") {
		t.Errorf("watch printed %q, want that the daemon closed the watch", events.stderr.String())
	}
}
