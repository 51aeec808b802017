//go:build long && unix

package e2e

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// reportInterval is short enough for daemons to collect tombstones within seconds.
const reportInterval = 200 * time.Millisecond

// checkBlocked returns nil if the daemon has tombstones, has collected none, and gives a reason
// that contains text.
func (p *process) checkBlocked(text string) error {
	s := p.status()
	found := slices.ContainsFunc(s.Collection.Waiting, func(w string) bool { return strings.Contains(w, text) })
	if !found || s.Collection.Collected > 0 || s.Spaces[api.Space].Tombstones == 0 {
		return fmt.Errorf("%s: %d tombstones, %+v; want none collected because of %q", p.name, s.Spaces[api.Space].Tombstones, s.Collection, text)
	}
	return nil
}

// checkCollected returns nil if the daemon has nothing left to collect.
func (p *process) checkCollected() error {
	s := p.status()
	if n := s.Spaces[api.Space].Tombstones; n > 0 || s.Collection.Oldest != "" || len(s.Collection.Waiting) > 0 {
		return fmt.Errorf("%s: %d tombstones, %+v", p.name, n, s.Collection)
	}
	return nil
}

// checkReserved returns nil if the daemon has tombstones only in its reserve, and only for node.
func (p *process) checkReserved(node string) error {
	s := p.status()
	r := s.Collection.Reserve
	if n := s.Spaces[api.Space].Tombstones; r == nil || n == 0 || r.Tombstones != n || !slices.Equal(r.Nodes, []string{node}) {
		return fmt.Errorf("%s: %d tombstones, and the reserve %+v; want all of them reserved for %s", p.name, n, r, node)
	}
	return nil
}

// deleteKeys deletes the keys of want, spread concurrently over the daemons.
func deleteKeys(t *testing.T, procs []*process, want map[string]string) {
	t.Helper()
	var wg sync.WaitGroup
	errs := make([]error, len(procs))
	keys := slices.Sorted(maps.Keys(want))
	begin := time.Now()
	for i, p := range procs {
		wg.Go(func() {
			for k := i; k < len(keys); k += len(procs) {
				if code, body, err := p.do("DELETE", "/v1/kv/"+url.PathEscape(keys[k]), nil); err != nil || code != 204 {
					errs[i] = fmt.Errorf("%s: DELETE %s = %d %s", p.name, keys[k], code, errorOrBody(err, body))
					return
				}
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d keys deleted at %d daemons in %v", len(keys), len(procs), time.Since(begin).Round(time.Millisecond))
}

// checkKeyCount returns nil if the daemon has n keys.
func (p *process) checkKeyCount(n int) error {
	if keys := p.status().Spaces[api.Space].Keys; keys != n {
		_, first, err := p.do("GET", "/v1/kv?limit=3", nil)
		return fmt.Errorf("%s: %d keys, want %d; the first are %s", p.name, keys, n, errorOrBody(err, first))
	}
	return nil
}

// waitForNoReports waits until the daemons have sent no report for ten report intervals.
func waitForNoReports(t *testing.T, procs []*process) {
	t.Helper()
	reports := -1.0
	var changed, counted time.Time
	gossiptest.Eventually(t, "reports stop", func() error {
		if time.Since(counted) >= reportInterval { // reading the metrics at every poll is expensive
			counted = time.Now()
			n := 0.0
			for _, p := range procs {
				n += p.metric("scuttlebutt_reports_total")
			}
			if n != reports {
				reports, changed = n, time.Now()
			}
		}
		if quiet := counted.Sub(changed); quiet < 10*reportInterval {
			return fmt.Errorf("%v reports, none for %v", reports, max(quiet, 0))
		}
		return nil
	})
	if reports == 0 {
		t.Error("there were no reports")
	}
}

// Keys that were deleted and collected while a daemon was away and retired do not return with it,
// and its own unreplicated write survives.
func TestDeletedStaysDeleted(t *testing.T) {
	t.Parallel()
	each := sized(40, 2000)
	args := []string{"-report-interval", reportInterval.String(), "-remove-after", "5s"}
	var procs []*process
	var relays []*relay
	for _, name := range []string{"a", "b", "c", "d", "e"} { // e needs a relay too, because it also sends over connections that others opened
		p, r := startBehindRelay(t, name, args...)
		procs, relays = append(procs, p), append(relays, r)
		args = append(args[:4:4], "-join", procs[0].gossip)
	}
	four, e := procs[:4], procs[4]
	waitForMembers(t, procs)
	want := putKeys(t, procs, "k/", each)
	waitForConvergence(t, procs)
	if err := checkAll(procs, func(p *process) error { return p.checkKeys("", want) }); err != nil {
		t.Fatalf("all keys: %v", err)
	}

	// Cut all relays, so that no other daemon learns of e's next write.
	for _, r := range relays {
		r.cut()
	}
	e.put("unpublished", "of e alone")
	e.suspend()
	for _, r := range relays {
		r.heal()
	}
	stopped := time.Now()
	const early = "k/a/0"
	four[0].mustDo("DELETE", "/v1/kv/"+url.PathEscape(early), nil)
	eventuallyAll(t, "waiting for e", four, func(p *process) error { return p.checkBlocked("e has not reported") })
	for _, p := range four {
		// On a slow machine, the tombstone may have been collected by now.
		shown := p.metric("scuttlebutt_collection_blocked") > 0 && p.metric("scuttlebutt_stable_lag_seconds") > 0
		if !shown && p.checkBlocked("e has not reported") == nil {
			t.Errorf("%s: the metrics do not show that collection is blocked", p.name)
		}
	}
	delete(want, early)
	deleteKeys(t, four, want)
	last := time.Now()
	eventuallyAll(t, "no keys", four, func(p *process) error { return p.checkKeyCount(0) })
	var streams []*kvtest.Watch
	for _, p := range four {
		streams = append(streams, kvtest.OpenWatch(t, "http://"+p.http, "k/", ""))
	}
	eventuallyAll(t, "a reserve for e", four, func(p *process) error { return p.checkReserved("e") })
	four[0].mustDo("POST", "/v1/members/e/retire", nil)
	eventuallyAll(t, "collection without e", four, (*process).checkCollected)
	t.Logf("collected %v after e was stopped, %v after the last delete", time.Since(stopped).Round(time.Millisecond), time.Since(last).Round(time.Millisecond))

	e.resume()
	begin := time.Now()
	eventuallyAll(t, "only the key of e remains", procs, func(p *process) error {
		return errors.Join(p.checkKeyCount(1), p.checkValue("unpublished", "of e alone"))
	})
	t.Logf("all have only the key of e %v after its return", time.Since(begin).Round(time.Millisecond))
	waitForConvergence(t, procs)
	eventuallyAll(t, "nothing left to collect", procs, (*process).checkCollected)
	waitForNoReports(t, procs)
	if err := checkAll(procs, func(p *process) error {
		return errors.Join(p.checkKeyCount(1), p.checkValue("unpublished", "of e alone"), p.checkCollected())
	}); err != nil {
		t.Fatalf("final state: %v", err)
	}
	four[0].put("k/mark", "1")
	for _, c := range streams { // no deleted key reappeared, even briefly
		c.Want("set k/mark=1")
	}

	for _, p := range procs {
		collected, resets, removed := p.metric("scuttlebutt_collected_updates_total"), p.metric("scuttlebutt_resets_total"), p.metric("scuttlebutt_reset_updates_total")
		if n := p.metric("scuttlebutt_mismatches_total"); n != 0 {
			t.Errorf("%s counts %v mismatches, want 0", p.name, n)
		}
		t.Logf("%s: %v collected, %v resets that removed %v, %v repairs", p.name, collected, resets, removed,
			p.metric("scuttlebutt_repairs_total"))
		if n := float64(5 * each); p != e && collected+removed < n || p == e && (resets == 0 || removed < n) {
			t.Errorf("%s: the metrics do not show %v updates", p.name, n)
		}
		if s := p.status().Collection; float64(s.Collected) != collected || float64(s.Resets) != resets {
			t.Errorf("%s: status %+v, but metrics say %v collected, %v resets", p.name, s, collected, resets)
		}
	}
}

// A daemon that restarts repeatedly and rewrites the same keys does not make the others' version
// vectors grow.
func TestRestartsDoNotGrowVectors(t *testing.T) {
	t.Parallel()
	restarts := sized(6, 30)
	procs := startThree(t, "-report-interval", reportInterval.String())
	others, c := procs[:2], procs[2]
	want := make(map[string]string)
	overwrite := func(run int) {
		t.Helper()
		for k := range 10 {
			key, value := fmt.Sprint("k", k), fmt.Sprint("run ", run)
			c.put(key, value)
			want[key] = value
		}
		eventuallyAll(t, fmt.Sprint("the writes of run ", run), others, func(p *process) error { return p.checkKeys("k", want) })
	}
	for _, p := range procs {
		p.put("of "+p.name, "v")
	}
	overwrite(0)
	eventuallyAll(t, "the write of each daemon", others, func(p *process) error {
		return errors.Join(p.checkValue("of a", "v"), p.checkValue("of b", "v"), p.checkValue("of c", "v"))
	})
	before := len(others[0].status().Vector)
	begin, longest := time.Now(), 0
	for run := range restarts {
		if run%2 == 0 {
			c.kill()
		} else if code := c.Stop(syscall.SIGTERM); code != 0 {
			t.Fatalf("exit %d at the end of run %d, want 0", code, run)
		}
		c.start()
		overwrite(run + 1)
		longest = max(longest, len(others[0].status().Vector))
	}
	t.Logf("%d restarts in %v; at most %d replicas in the vector, %d before", restarts, time.Since(begin).Round(time.Millisecond), longest, before)
	eventuallyAll(t, "a short vector", others, func(p *process) error {
		if v := p.status().Vector; len(v) > before+1 {
			return fmt.Errorf("%s knows %d replicas, %d before: %v", p.name, len(v), before, v)
		}
		return nil
	})
	waitForConvergence(t, procs)
	if err := checkAll(procs, func(p *process) error { return p.checkKeys("k", want) }); err != nil {
		t.Fatalf("the keys: %v", err)
	}
	waitForNoReports(t, procs)
}

// Without a majority, nothing is collected until the lost daemons are retired.
func TestRetire(t *testing.T) {
	t.Parallel()
	args := []string{"-report-interval", reportInterval.String(), "-remove-after", "1s"}
	var procs []*process
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		procs = append(procs, startDaemon(t, name, args...))
		args = append(args[:4:4], "-join", procs[0].gossip)
	}
	waitForMembers(t, procs)
	want := putKeys(t, procs, "k/", sized(4, 40))
	waitForConvergence(t, procs)
	a, two, lost := procs[0], procs[:2], procs[2:]
	for _, p := range lost {
		p.kill()
	}
	retire := func(method, name string, status int) {
		t.Helper()
		if code, body, err := a.do(method, "/v1/members/"+url.PathEscape(name)+"/retire", nil); err != nil || code != status {
			t.Errorf("%s retire of %s = %d %s; want %d", method, name, code, errorOrBody(err, body), status)
		}
	}
	deleteKeys(t, two, want)
	eventuallyAll(t, "no majority", two, func(p *process) error { return p.checkBlocked("2 of 5 known nodes are members: no majority") })

	retire(http.MethodPost, "a", http.StatusConflict)
	retire(http.MethodPost, "b", http.StatusConflict)
	retire(http.MethodPost, "nobody", http.StatusNotFound)
	retire(http.MethodGet, "c", http.StatusMethodNotAllowed)
	retire(http.MethodPost, "c", http.StatusNoContent)
	eventuallyAll(t, "one retirement", two, func(p *process) error { return p.checkBlocked("2 of 4 known nodes are members: no majority") })
	retire(http.MethodPost, "d", http.StatusNoContent)
	retire(http.MethodPost, "d", http.StatusNoContent) // retiring is idempotent
	eventuallyAll(t, "a reserve for e", two, func(p *process) error { return p.checkReserved("e") })
	retire(http.MethodPost, "e", http.StatusNoContent)
	eventuallyAll(t, "collection", two, (*process).checkCollected)
	for _, p := range two {
		if s := p.status(); s.Collection.Collected < uint64(len(want)) || s.Collection.Retired < 3 || s.Spaces[api.Space].Keys != 0 {
			t.Errorf("%s: %d keys, %+v; want no keys, all collected, and 3 retired", p.name, s.Spaces[api.Space].Keys, s.Collection)
		}
	}
	waitForNoReports(t, two)
}
