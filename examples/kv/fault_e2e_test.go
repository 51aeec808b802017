package main

import (
	"fmt"
	"maps"
	"net/url"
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
	eventuallyAll(t, "what the victims wrote", others, func(p *process) error { return p.checkKeys("fault/", want) })

	w := startWriters(others)
	gossiptest.Eventually(t, "the keys are written twice", func() bool { return w.size() >= 2*len(others)*hotKeys*valueSize })
	heap, size := w.heap(), w.size()
	killed.kill()
	stopped.suspend()
	gossiptest.Eventually(t, "much is written", func() bool { return w.size()-size >= bytesDuringFault })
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

	gossiptest.Eventually(t, "equal state", func() error { return checkConverged(procs) })
	eventuallyAll(t, "all that was written", procs, func(p *process) error { return p.checkKeys("fault/", want) })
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
	most := 0.0
	for _, p := range w.procs {
		most = max(most, p.metric("go_memstats_next_gc_bytes")/2)
	}
	return most
}
