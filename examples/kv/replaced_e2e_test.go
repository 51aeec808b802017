package main

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// suspension is for how long a daemon is held up. From 3 seconds on, another one can take its name for good.
const suspension = 6 * time.Second

// A daemon is suspended, and another one gets its name, with a certificate of its own. That one works, and the
// first one ends when it wakes up.
func TestReplacedWhileSuspended(t *testing.T) {
	t.Parallel()
	ca, dir := gossiptest.NewAuthority(), t.TempDir()
	begin := func(name string, more ...string) *process {
		t.Helper()
		f, err := ca.Write(dir, name, ca.Issue(time.Now().Add(time.Hour), name))
		if err != nil {
			t.Fatal(err)
		}
		return startDaemon(t, name, append([]string{"-tls-cert", f.Cert, "-tls-key", f.Key, "-tls-ca", f.CA, "-http", certifiedHTTP}, more...)...)
	}
	run := func(p *process, args ...string) string {
		out, errs, _ := p.run("", append(args, "-tls-ca", filepath.Join(dir, "ca.pem"))...)
		return out + errs
	}
	gets := func(p *process, key string) {
		t.Helper()
		gossiptest.Eventually(t, p.name+" has "+key, func() error {
			if run(p, "get", key) != "v" {
				return errAbsent
			}
			return nil
		})
	}
	a := begin("a")
	old := begin("x", "-join", a.gossip)
	run(old, "put", "old", "v")
	gets(a, "old")
	old.suspend()
	over := time.After(suspension)
	again := begin("x", "-join", a.gossip)
	gets(again, "old")
	run(again, "put", "new", "v")
	gets(a, "new")
	<-over
	old.resume()
	select {
	case <-old.exited:
		if code := old.cmd.ProcessState.ExitCode(); code != 1 {
			t.Errorf("it ends with status %d, want 1", code)
		}
	case <-again.exited:
		t.Fatal("the new one ends")
	case <-time.After(gossiptest.Timeout):
		t.Fatal("the old one goes on")
	}
}
