//go:build (long || race) && unix

// CI runs these tests only with the race detector.

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestMain(m *testing.M) { proctest.Main(m, main) }

// An origin is a server that counts the loads of each page.
type origin struct {
	*httptest.Server
	mu    sync.Mutex
	loads map[string]int
}

func startOrigin(t *testing.T) *origin {
	o := &origin{loads: map[string]int{}}
	o.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		o.mu.Lock()
		o.loads[r.RequestURI]++
		o.mu.Unlock()
		w.Header()["Cache-Control"] = r.URL.Query()["cc"]
		switch r.URL.Path {
		case "/missing":
			http.NotFound(w, r)
		case "/huge":
			w.Write(make([]byte, maxBytes+1))
		default:
			fmt.Fprint(w, "page ", r.RequestURI)
		}
	}))
	t.Cleanup(o.Close)
	return o
}

func (o *origin) loadsOf(key string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.loads[key]
}

// A process is a running cache.
type process struct {
	*proctest.Process
	name, gossip, http string
}

// start starts a cache on free ports, and waits until it serves.
func start(t *testing.T, o *origin, name string, seeds ...*process) *process {
	t.Helper()
	var join []string
	for _, s := range seeds {
		join = append(join, s.gossip)
	}
	cmd := proctest.Self(t, "-name", name, "-origin", o.URL,
		"-bind", proctest.LoopbackHost()+":0", "-http", "127.0.0.1:0", "-join", strings.Join(join, ","))
	p := &process{Process: proctest.Start(t, name, cmd), name: name}
	p.gossip, p.http = p.AwaitServing(name)
	return p
}

var client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32}, Timeout: gossiptest.Timeout}

// get requests a page, checks it, and returns the name of the node that served it.
func (p *process) get(key string) (servedBy string, err error) {
	resp, err := client.Get("http://" + p.http + key)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && (resp.StatusCode != http.StatusOK || string(body) != "page "+key) {
		err = fmt.Errorf("GET %s at %s: %s %q", key, p.name, resp.Status, body)
	}
	return resp.Header.Get("Served-By"), err
}

// awaitOwners waits until each process forwards requests to all of them, and to no others.
func awaitOwners(t *testing.T, all ...*process) {
	t.Helper()
	for _, p := range all {
		gossiptest.Eventually(t, p.name+" uses all owners", func() bool {
			owners := map[string]bool{}
			for i := range 30 {
				name, err := p.get(fmt.Sprint("/probe/", i))
				if err != nil {
					t.Fatal(err)
				}
				owners[name] = true
			}
			return len(owners) == len(all) && !slices.ContainsFunc(all, func(p *process) bool { return !owners[p.name] })
		})
	}
}

// startCluster starts three caches. Not all of their names are valid host names.
func startCluster(t *testing.T, o *origin) []*process {
	a := start(t, o, "a")
	all := []*process{a, start(t, o, "B:2", a), start(t, o, "c/3", a)}
	awaitOwners(t, all...)
	return all
}

// A balancer spreads requests over the processes in service, and never retries one.
type balancer struct {
	mu        sync.RWMutex // held for reading during a request
	inService []*process
	requests  atomic.Int64
}

func (b *balancer) use(processes ...*process) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.inService = slices.Clone(processes)
}

// run sends up to 1,000 requests per second until the returned function is called.
func (b *balancer) run(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	pace := time.Tick(time.Millisecond)
	for range 8 {
		clients.Go(func() {
			for ; ctx.Err() == nil; <-pace {
				b.mu.RLock()
				i := int(b.requests.Add(1))
				_, err := b.inService[i%len(b.inService)].get(fmt.Sprint("/load/", i%997))
				b.mu.RUnlock()
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	stop = func() {
		cancel()
		clients.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// awaitRequests waits for some more requests.
func (b *balancer) awaitRequests(t *testing.T) {
	t.Helper()
	want := b.requests.Load() + 200
	gossiptest.Eventually(t, "more requests are made", func() bool { return t.Failed() || b.requests.Load() >= want })
}

func TestLoadsOnce(t *testing.T) {
	t.Parallel()
	o := startOrigin(t)
	all := startCluster(t, o)
	for i := range 10 {
		key := fmt.Sprintf("/a%%20page?n=%d", i)
		var requests sync.WaitGroup
		for j := range 24 {
			requests.Go(func() {
				if _, err := all[j%3].get(key); err != nil {
					t.Error(err)
				}
			})
		}
		if requests.Wait(); o.loadsOf(key) != 1 {
			t.Errorf("%s was loaded %d times, want 1", key, o.loadsOf(key))
		}
	}
	for key, want := range map[string]string{"/missing": "404 Not Found", "/huge": "is larger than"} {
		for i, p := range all {
			if _, err := p.get(key); err == nil || !strings.Contains(err.Error(), want) || o.loadsOf(key) != i+1 {
				t.Errorf("request %d for %s: error %v after %d loads, want %q and a load for each request", i+1, key, err, o.loadsOf(key), want)
			}
		}
	}
}

// Requests go to the next owner at once, without waiting for the failure detector.
func TestKilledOwner(t *testing.T) {
	t.Parallel()
	all := startCluster(t, startOrigin(t))
	survivors, killed := all[:2], all[2]
	b := &balancer{inService: survivors}
	b.run(t)
	before := map[string]string{}
	for i := range 30 {
		key := fmt.Sprint("/probe/", i)
		before[key], _ = all[0].get(key)
	}
	b.awaitRequests(t)
	killed.Kill()
	for key, old := range before {
		first, err1 := survivors[0].get(key)
		second, err2 := survivors[1].get(key)
		if err1 != nil || err2 != nil || first != second || first == "" || (first == old) == (old == killed.name) {
			t.Errorf("%s was served by %s, and now by %q (%v) and %q (%v); want one survivor, the same as before if possible", key, old, first, err1, second, err2)
		}
	}
	b.awaitRequests(t)
}

func TestRollingRestart(t *testing.T) {
	t.Parallel()
	o := startOrigin(t)
	all := startCluster(t, o)
	b := &balancer{inService: slices.Clone(all)}
	stop := b.run(t)
	for i, old := range all {
		b.awaitRequests(t)
		others := slices.Delete(slices.Clone(all), i, i+1)
		b.use(others...)
		old.Terminate()
		b.awaitRequests(t)
		all[i] = start(t, o, old.name, others...)
		b.use(all...)
		awaitOwners(t, all...)
	}
	stop()
	t.Logf("%d requests", b.requests.Load())

	// The whole cluster can stop at once, too.
	for _, p := range all {
		p.Signal(syscall.SIGTERM)
	}
	for _, p := range all {
		p.WaitOK()
	}
}

func TestNoStore(t *testing.T) {
	t.Parallel()
	o := startOrigin(t)
	p := start(t, o, "a")
	for directives, wantLoads := range map[string]int{"no-store": 2, "max-age=0,+No-Store": 2, "public&cc=no-store": 2, "public": 1} {
		key := "/page?cc=" + directives
		for range 2 {
			resp, err := client.Get("http://" + p.http + key)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if got := resp.Header.Get("Cache-Control"); (got == "no-store") != (wantLoads == 2) {
				t.Errorf("GET %s has Cache-Control %q, want no-store exactly if the origin sent it", key, got)
			}
		}
		if got := o.loadsOf(key); got != wantLoads {
			t.Errorf("two requests loaded %s %d times, want %d", key, got, wantLoads)
		}
	}
}
