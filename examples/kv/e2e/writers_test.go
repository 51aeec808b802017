//go:build long || race

package e2e

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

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
