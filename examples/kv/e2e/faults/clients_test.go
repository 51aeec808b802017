//go:build system && linux

package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	keyPrefix      = "key-"
	activeKeys     = 100 // the number of keys that wait for their next write
	maxMisses      = 20  // a key is abandoned after this many reads in a row that lack its last write
	writeInterval  = 50 * time.Millisecond
	listInterval   = 400 * time.Millisecond
	confirmTimeout = time.Second // a write that takes longer has an unknown outcome
)

// A workload is the clients of a cluster. Each host has two writers and a reader, so that a host
// that does not respond holds up no other.
type workload struct {
	history *history
	daemons *[hosts]atomic.Pointer[daemon]
	seed    uint64
	streams atomic.Uint64 // counts the writers, so that each has its own random numbers

	mu      sync.Mutex
	idle    []activeKey // a writer removes a key from here while it uses it
	created int
}

// An activeKey is a key that will be written again.
type activeKey struct {
	name    string
	version int // the last one that was sent
	misses  int
}

// start starts the clients, and returns a function that stops them and waits for them.
func (w *workload) start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	repeat := func(host int, interval time.Duration, f func(*daemon)) {
		clients.Go(func() {
			for ctx.Err() == nil {
				if d := w.daemons[host].Load(); !d.child.HasExited() {
					f(d)
				}
				select {
				case <-ctx.Done():
				case <-time.After(interval):
				}
			}
		})
	}
	for host := range hosts {
		for copies := 1; copies <= 2; copies++ {
			r := rand.New(rand.NewPCG(w.seed, w.streams.Add(1)))
			repeat(host, writeInterval, func(d *daemon) { w.write(d, r, copies) })
		}
		repeat(host, listInterval, w.newReader())
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

// write creates, overwrites, or deletes a key. It writes only if the daemon shows the key's last
// write. That also makes it safe to continue after a write with an unknown outcome.
func (w *workload) write(d *daemon, r *rand.Rand, copies int) {
	key := w.acquire(r)
	path := "/v1/kv/" + key.name
	var etag string
	if key.version > 0 {
		begin := w.history.now()
		resp, err := d.request(confirmTimeout, "GET", path, "", "")
		if err != nil || resp.code != http.StatusOK && resp.code != http.StatusNotFound {
			w.release(key)
			return
		}
		version := absent
		if resp.code == http.StatusOK {
			version = versionOf(key.name, resp.body)
		}
		w.history.record(event{kind: read, begin: begin, at: d.process, key: key.name, version: version})
		if version != key.version {
			if key.misses++; key.misses < maxMisses {
				w.release(key)
			}
			return
		}
		etag = resp.etag
	}

	e := event{kind: unknown, begin: w.history.now(), at: d.process, key: key.name, version: key.version + 1}
	method, value := "PUT", valueOf(key.name, e.version)
	if key.version > 0 && r.IntN(2) == 0 {
		method, value, e.version = "DELETE", "", absent
	}
	resp, err := d.request(confirmTimeout, method, fmt.Sprint(path, "?confirm=", copies), value, etag)
	switch {
	case err == nil && resp.code == http.StatusPreconditionFailed:
		w.release(key)
		return
	case err == nil && resp.code == http.StatusNoContent && copies == 1:
		e.kind = stored
	case err == nil && resp.code == http.StatusNoContent:
		e.kind = confirmed
	}
	w.history.record(e)
	if e.version != absent && r.IntN(10) > 0 { // some values have to last to the end
		w.release(activeKey{name: key.name, version: e.version})
	}
}

// acquire returns a key for the caller's exclusive use. It creates a new key if too few are active.
func (w *workload) acquire(r *rand.Rand) activeKey {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := r.IntN(activeKeys)
	if i >= len(w.idle) {
		w.created++
		return activeKey{name: fmt.Sprint(keyPrefix, w.created)}
	}
	key, last := w.idle[i], len(w.idle)-1
	w.idle[i], w.idle = w.idle[last], w.idle[:last]
	return key
}

func (w *workload) release(key activeKey) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.idle = append(w.idle, key)
}

// newReader returns a function that lists a daemon's keys, and records those that have changed since
// its last call.
func (w *workload) newReader() func(*daemon) {
	var (
		from *daemon
		last state
	)
	return func(d *daemon) {
		begin := w.history.now()
		now, err := d.list()
		if err != nil {
			return
		}
		if d != from {
			from, last = d, nil
		}
		for key, version := range now {
			if version != last[key] {
				w.history.record(event{kind: read, begin: begin, at: d.process, key: key, version: version})
			}
		}
		for key := range last {
			if now[key] == absent {
				w.history.record(event{kind: read, begin: begin, at: d.process, key: key, version: absent})
			}
		}
		last = now
	}
}
