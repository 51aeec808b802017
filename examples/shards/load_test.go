//go:build (long || race) && unix

package main

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// absent stands for the value of a key that has been deleted or never written.
const absent = ""

// A load writes, overwrites, and deletes keys, and works out from the responses alone what each key must
// hold. Each key has one writer, which never uses it again after a write with an unknown outcome.
type load struct {
	mu        sync.RWMutex // held for reading during a request
	inService []*process

	confirmed, failed atomic.Int64
	cancel, stop      func()                 // both end the load, and stop also waits for the requests in progress
	allowed           [4]map[string][]string // for each writer, the values that its keys may have
}

// startLoad sends up to 200 writes per second to the processes.
func startLoad(t *testing.T, all ...*process) *load {
	l := new(load)
	l.use(all...)
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	for id := range l.allowed {
		writers.Go(func() { l.allowed[id] = l.write(ctx, t, id) })
	}
	l.cancel = cancel
	l.stop = func() {
		cancel()
		writers.Wait()
	}
	t.Cleanup(l.stop)
	return l
}

func (l *load) write(ctx context.Context, t *testing.T, id int) map[string][]string {
	allowed := map[string][]string{}
	r := rand.New(rand.NewPCG(1, uint64(id)))
	var keys []string // those with a known value
	for n, pace := 0, time.Tick(20*time.Millisecond); ctx.Err() == nil; <-pace {
		n++
		method, key, value := "PUT", fmt.Sprintf("%d-%d", id, n), fmt.Sprint("value ", n)
		if len(keys) > 0 && n%2 == 0 {
			i := r.IntN(len(keys))
			key = keys[i]
			keys = slices.Delete(keys, i, i+1)
			if n%4 == 0 {
				method, value = "DELETE", absent
			}
		} else {
			allowed[key] = []string{absent}
		}
		l.mu.RLock()
		status, body := l.inService[r.IntN(len(l.inService))].do(method, "/keys/"+key, value)
		l.mu.RUnlock()
		if status == http.StatusNoContent {
			allowed[key], keys = []string{value}, append(keys, key)
			l.confirmed.Add(1)
			continue
		}
		t.Logf("%s %s: %d %s", method, key, status, body)
		l.failed.Add(1)
		if status != http.StatusServiceUnavailable { // that status promises that nothing was written
			allowed[key] = append(allowed[key], value)
		}
	}
	return allowed
}

// use selects the processes that get the requests.
func (l *load) use(processes ...*process) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inService = slices.Clone(processes)
}

// awaitWrites waits until n more writes are confirmed.
func (l *load) awaitWrites(t *testing.T, n int64) {
	t.Helper()
	want := l.confirmed.Load() + n
	eventually(t, func() error {
		if got := l.confirmed.Load(); got < want {
			return fmt.Errorf("%d writes are confirmed, want %d", got, want)
		}
		return nil
	})
}

// check stops the load, and waits until every key has an allowed value, and the nodes together have two
// copies of those keys and nothing else. It returns each node's share of the keys, in percent.
func (l *load) check(t *testing.T, all ...*process) (shares map[string]int) {
	t.Helper()
	l.stop()
	allowed := map[string][]string{}
	for _, keys := range l.allowed {
		maps.Copy(allowed, keys)
	}
	r := rand.New(rand.NewPCG(2, 0))
	var present int
	eventually(t, func() error {
		present = 0
		for key, want := range allowed {
			status, got := all[r.IntN(len(all))].do("GET", "/keys/"+key, "")
			if status == http.StatusNotFound {
				got = absent
			} else {
				present++
			}
			if !slices.Contains(want, got) {
				return fmt.Errorf("key %s: %d %q, want one of %q", key, status, got, want)
			}
		}
		status, err := all[0].status()
		if err != nil {
			return err
		}
		total := 0
		shares = map[string]int{}
		for name, s := range status {
			total += s.Keys
			shares[name] = 100 * s.Keys / max(present, 1)
		}
		if total != 2*present {
			return fmt.Errorf("the nodes have %d copies of %d keys: %v", total, present, status)
		}
		return nil
	})
	t.Logf("%d writes confirmed and %d not; %d keys present and %d absent; percentages %v",
		l.confirmed.Load(), l.failed.Load(), present, len(allowed)-present, shares)
	return shares
}
