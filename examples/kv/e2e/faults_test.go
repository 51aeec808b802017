package e2e

import (
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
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

// startFive starts a cluster of five daemons: three that stay healthy, and two victims.
func startFive(t *testing.T) (others []*process, d, e *process) {
	t.Helper()
	others = startThree(t)
	d = startDaemon(t, "d", "-join", others[0].gossip)
	e = startDaemon(t, "e", "-join", others[0].gossip)
	waitForMembers(t, append(slices.Clone(others), d, e))
	return others, d, e
}

const (
	writeInterval    = 20 * time.Millisecond // at each daemon
	hotKeys          = 20                    // per daemon, overwritten repeatedly
	valueSize        = 32 << 10              // bytes
	bytesDuringFault = 12 << 20
)

// writers write to daemons until they are stopped.
type writers struct {
	procs []*process
	done  chan struct{}
	loops sync.WaitGroup

	mu      sync.Mutex
	written map[string]string
	bytes   int // of all values so far
	err     error
}

// startWriters starts writing to each daemon. Most writes overwrite a few keys, and every fifth
// creates a key.
func startWriters(procs []*process) *writers {
	w := &writers{procs: procs, done: make(chan struct{}), written: map[string]string{}}
	for _, p := range procs {
		w.loops.Go(func() {
			tick := time.NewTicker(writeInterval)
			defer tick.Stop()
			for i := 0; ; i++ {
				select {
				case <-tick.C:
				case <-w.done:
					return
				}
				key, value := fmt.Sprint("fault/", p.name, "/", i%hotKeys), fmt.Sprint(i, strings.Repeat(".", valueSize))
				if i%5 == 0 {
					key, value = fmt.Sprint("fault/", p.name, "/once/", i), "v"
				}
				w.put(p, key, value)
			}
		})
	}
	return w
}

func (w *writers) put(p *process, key, value string) {
	code, body, err := p.do("PUT", "/v1/kv/"+url.PathEscape(key), []byte(value))
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil || code != 204 {
		w.err = fmt.Errorf("%s: PUT %s = %d %s", p.name, key, code, errorOrBody(err, body))
		return
	}
	w.written[key] = value
	w.bytes += len(value)
}

func (w *writers) size() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.bytes
}

// stop stops the writers, and returns the last value of each key.
func (w *writers) stop(t *testing.T) map[string]string {
	t.Helper()
	close(w.done)
	w.loops.Wait()
	if w.err != nil {
		t.Error(w.err)
	}
	return w.written
}

// heap returns the largest live heap of any daemon. By default, the next garbage collection starts
// at twice that size.
func (w *writers) heap() float64 {
	largest := 0.0
	for _, p := range w.procs {
		largest = max(largest, p.metric("go_memstats_next_gc_bytes")/2)
	}
	return largest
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
	case <-old.exited:
		if code := old.cmd.ProcessState.ExitCode(); code != 4 {
			t.Errorf("the old daemon exited with status %d, want 4", code)
		}
	case <-replacement.exited:
		t.Fatal("the new daemon exited, want the old one to")
	case <-time.After(gossiptest.Timeout):
		t.Fatal("the old daemon is still running")
	}
}
