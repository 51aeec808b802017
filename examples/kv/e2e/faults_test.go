//go:build (long || race) && unix

// CI runs these tests only with the race detector.

package e2e

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// Of five daemons, one is killed and one is suspended while clients keep writing to the others.
// The writes still replicate among those three, which hold no memory for the two victims. In the
// end all five have every write, including those that the victims had sent.
func TestFaultsUnderLoad(t *testing.T) {
	t.Parallel()
	others, killed, stopped := startFive(t)
	procs := append(slices.Clone(others), killed, stopped)
	want := putKeys(t, procs[3:], "fault/", sized(10, 50))
	eventuallyAll(t, "the writes of the victims", others, func(p *process) error { return p.checkKeys("fault/", want) })

	w := startWriters(others)
	gossiptest.Eventually(t, "the keys are written twice", func() bool { return w.size() >= 2*len(others)*hotKeys*valueSize })
	heap, size := w.heap(), w.size()
	killed.kill()
	stopped.suspend()
	gossiptest.Eventually(t, "enough is written during the fault", func() bool { return w.size()-size >= bytesDuringFault })
	gossiptest.Eventually(t, "the writes are not held for the victims", func() error {
		// Each daemon writes a third of the bytes, so a leak would hold at least that much. Other
		// growth soon becomes small in comparison.
		if written, grown := w.size()-size, w.heap()-heap; grown > float64(written)/6 {
			return fmt.Errorf("%d bytes were written, and a heap grew by %.0f", written, grown)
		}
		return nil
	})
	for _, writer := range others {
		key := "during the fault/" + writer.name
		writer.put(key, "v")
		eventuallyAll(t, key, others, func(p *process) error { return p.checkValue(key, "v") })
	}
	killed.start()
	stopped.resume()
	maps.Copy(want, w.stop(t))

	waitForConvergence(t, procs)
	eventuallyAll(t, "all writes", procs, func(p *process) error { return p.checkKeys("fault/", want) })
	waitForMembers(t, procs)
}

// suspension is how long the daemon is suspended. After 3 seconds, another daemon can take over
// its name.
const suspension = 6 * time.Second

// While a daemon is suspended, another one with its own certificate takes over the name. The new
// daemon works, and the old one exits when it resumes.
func TestReplacedWhileSuspended(t *testing.T) {
	t.Parallel()
	ca, dir := gossiptest.NewAuthority(), t.TempDir()
	start := func(name string, more ...string) *process {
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
	waitForKey := func(p *process, key string) {
		t.Helper()
		gossiptest.Eventually(t, p.name+" has "+key, func() error {
			if got := run(p, "get", key); got != "v" {
				return fmt.Errorf("get %s = %q, want v", key, got)
			}
			return nil
		})
	}
	a := start("a")
	old := start("x", "-join", a.gossip)
	run(old, "put", "old", "v")
	waitForKey(a, "old")
	old.suspend()
	elapsed := time.After(suspension)
	replacement := start("x", "-join", a.gossip)
	waitForKey(replacement, "old")
	run(replacement, "put", "new", "v")
	waitForKey(a, "new")
	<-elapsed
	old.resume()
	select {
	case <-old.Exited:
		if code := old.Cmd.ProcessState.ExitCode(); code != 4 {
			t.Errorf("the old daemon exited with status %d, want 4", code)
		}
	case <-replacement.Exited:
		t.Fatal("the new daemon exited, want the old one to")
	case <-time.After(gossiptest.Timeout):
		t.Fatal("the old daemon is still running")
	}
}
