//go:build long

package fleet

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var (
	first = flag.Uint64("first", 1, "the first seed")
	seeds = flag.Uint64("seeds", 1, "the number of seeds for each scenario")
	trace = flag.Bool("trace", false, "print the events and the nodes' logs")
)

func TestMain(m *testing.M) { fixture.Main(m) }

func TestFleet(t *testing.T) {
	for _, s := range scenarios {
		for mode, excludes := range map[string]bool{"default": false, "exclude": true} {
			for seed := *first; seed < *first+*seeds; seed++ {
				t.Run(fmt.Sprintf("%s/%s/%d", s.name, mode, seed), func(t *testing.T) {
					t.Parallel()
					t.Cleanup(func() {
						if t.Failed() {
							t.Logf("replay: go test -tags long ./gossip/internal/tests/fleet -run %s -first %d -trace", t.Name(), seed)
						}
					})
					bubble.Test(t, func(t *testing.T) { newFleet(t, s, excludes, seed).play(s) })
				})
			}
		}
	}
}

func newFleet(t *testing.T, s scenario, excludes bool, seed uint64) *fleet {
	f := &fleet{
		t: t, log: slog.New(slog.DiscardHandler), rand: rand.New(rand.NewPCG(seed, 0)),
		timeout: 3 * time.Minute, excludes: excludes, slow: s.alwaysSlow || seed%2 == 1,
	}
	if seed%5 == 0 {
		f.timeout = 10 * time.Minute // the default of RemoveAfter, which takes longer to test
	}
	if *trace {
		f.log = slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	f.net = memnet.New(memnet.Config{
		Seed: int64(seed), DetectAfter: 2 * time.Second, RemoveAfter: f.timeout,
		Faults: memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 3 * time.Millisecond},
	})
	t.Cleanup(f.close)
	return f
}

// healTime is how long a fleet may take to heal. It allows for ExcludeAfter, RemoveAfter, and some collections.
func (f *fleet) healTime() time.Duration { return 2*f.timeout + 2*time.Minute }

func (f *fleet) play(s scenario) {
	f.scaleUp(s.pods)
	f.load()
	stopClient := f.startClient()
	time.Sleep(f.between(70*time.Second, 80*time.Second)) // the first tombstones are collected
	s.run(f)
	time.Sleep(10 * time.Second)
	stopClient()
	time.Sleep(sessionTTL + time.Second)

	mustHeal := f.excludes || s.healsByDefault
	f.settle(mustHeal)
	f.start()
	f.settle(mustHeal)
	if mustHeal {
		f.checkQuota()
		f.checkCalls()
	}
}

// settle waits for the fleet to heal. Even if it need not, Synced must return, and the clean pods must have the right data.
func (f *fleet) settle(mustHeal bool) {
	f.t.Helper()
	waitUntil(f.healTime(), 5*time.Second, func() bool { return f.checkHealth() == nil })
	if err := f.checkHealth(); err != nil && mustHeal {
		f.t.Errorf("after %v: %v", f.healTime(), err)
	}
	for _, p := range f.running() {
		if !p.answered.Load() {
			f.t.Errorf("%s: Synced has not returned after %v", p.name, f.healTime())
		}
		if p.ready.Load() && p.Status().Clean {
			f.check(p, "wrong data", f.oracle.check(p))
		}
		if n := p.sessions.Len(); n > 0 {
			f.t.Errorf("%s shows %d expired sessions", p.name, n)
		}
	}
	if f.t.Failed() {
		f.t.FailNow()
	}
}

// checkHealth returns an error unless all pods are synced and clean, have the same records, and
// retain nothing dead, apart from the reserves for pods that were lost.
func (f *fleet) checkHealth() error {
	pods := f.running()
	for _, p := range pods {
		s := p.Status()
		dead := 0
		for _, space := range s.Spaces {
			dead += space.Tombstones + space.Expired
		}
		if len(s.Reserve.Nodes) > 0 {
			dead -= s.Reserve.Tombstones
		}
		if !p.ready.Load() || !s.Clean || dead > 0 {
			return fmt.Errorf("%s has %d dead entries: Synced = %t, Clean = %t, Waiting = %q", p.name, dead, s.Synced, s.Clean, s.Waiting)
		}
		if !maps.Equal(maps.Collect(p.records.All()), maps.Collect(pods[0].records.All())) {
			return fmt.Errorf("%s and %s have different records", p.name, pods[0].name)
		}
	}
	return nil
}

// checkQuota checks that collection continues: a value that fills most of a quota must make room for the next one.
func (f *fleet) checkQuota() {
	p, value := f.running()[0], strings.Repeat("x", quotaBytes*2/3)
	f.check(p, "SetTTL", p.limited.SetTTL(f.t.Context(), "first", value, time.Second))
	time.Sleep(2 * time.Second)
	f.settle(true)
	f.check(p, "Set under a quota", p.limited.Set(f.t.Context(), "second", value))

	// A held value makes room too, so check that the first one is gone.
	for _, s := range p.Status().Spaces {
		if s.Space == "limited" && s.Bytes > quotaBytes {
			f.check(p, "collection", fmt.Errorf("the space retains %d bytes, want at most %d", s.Bytes, quotaBytes))
		}
	}
}

// checkCalls checks the calls that wait for other members.
func (f *fleet) checkCalls() {
	pods := f.running()
	oldest, newest := pods[0], pods[len(pods)-1]
	confirm := func(ctx context.Context) error { return oldest.Confirm(ctx, gossip.Majority) }
	await := func(ctx context.Context) error { return newest.Await(ctx, oldest.Token()) }
	f.check(oldest, "Confirm", f.within(f.timeout, confirm)) // failed members count for RemoveAfter
	f.check(newest, "Await", f.within(10*time.Second, await))
	f.check(oldest, "Leave", f.leaveWithin(oldest, gracePeriod))
}

// waitUntil polls a condition until it holds or the timeout has passed.
func waitUntil(timeout, period time.Duration, cond func() bool) {
	deadline := time.Now().Add(timeout)
	for !cond() && time.Now().Before(deadline) {
		time.Sleep(period)
	}
}
