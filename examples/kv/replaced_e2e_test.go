package main

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// suspension is how long the daemon is suspended. After 3 seconds, another daemon can take over its
// name.
const suspension = 6 * time.Second

// While a daemon is suspended, another one with its own certificate takes over the name. The new
// daemon works, and the old one exits when it resumes.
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
