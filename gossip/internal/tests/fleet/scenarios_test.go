//go:build long

package fleet

import (
	"slices"
	"sync"
	"time"
)

// A scenario is something that happens to a healthy fleet.
type scenario struct {
	name string
	pods int
	run  func(*fleet)

	healsByDefault bool // it must heal even without ExcludeAfter
	alwaysSlow     bool // it depends on a catch-up that takes time
}

// An ending is a way to stop a pod.
type ending func(*fleet, *pod)

var (
	kill      ending = (*fleet).kill
	leave     ending = (*fleet).leave
	leaveLate ending = (*fleet).leaveLate
)

var scenarios = []scenario{
	{name: "one-lost", pods: 3, run: replace(1, 1, kill), healsByDefault: true},
	{name: "two-lost", pods: 3, run: replace(2, 2, kill)},
	{name: "zone-replaced", pods: 6, run: replace(3, 3, kill)},
	{name: "zone-lost", pods: 6, run: replace(3, 0, kill)},
	{name: "spot-reclaims", pods: 6, run: spotReclaims},

	{name: "ten-to-three-kill", pods: 10, run: replace(7, 0, kill)},
	{name: "ten-to-three-leave", pods: 10, run: replace(7, 0, leave), healsByDefault: true},
	{name: "ten-to-three-late", pods: 10, run: replace(7, 0, leaveLate), healsByDefault: true},
	{name: "two-to-one-kill", pods: 2, run: replace(1, 0, kill)},
	{name: "two-to-one-late", pods: 2, run: replace(1, 0, leaveLate), healsByDefault: true},

	{name: "roll-one-kill", pods: 1, run: roll(1, kill)},
	{name: "roll-one-leave", pods: 1, run: roll(1, leave), healsByDefault: true},
	{name: "roll-one-late", pods: 1, run: roll(1, leaveLate), healsByDefault: true},
	{name: "roll-three-kill", pods: 3, run: roll(1, kill)},
	{name: "surge-kill", pods: 4, run: roll(4, kill)},
	{name: "surge-leave", pods: 4, run: roll(4, leave), healsByDefault: true},
	{name: "surge-late", pods: 4, run: roll(4, leaveLate), healsByDefault: true},
	{name: "no-probe-kill", pods: 3, run: rollWithoutProbe(kill)},
	{name: "no-probe-leave", pods: 3, run: rollWithoutProbe(leave), healsByDefault: true},
	{name: "blue-green-kill", pods: 3, run: blueGreen(kill)},
	{name: "blue-green-leave", pods: 3, run: blueGreen(leave), healsByDefault: true},
	{name: "blue-green-late", pods: 3, run: blueGreen(leaveLate), healsByDefault: true},

	{name: "one-crash-loop", pods: 3, run: unsyncedCrashLoops(1), healsByDefault: true, alwaysSlow: true},
	{name: "three-crash-loops", pods: 2, run: unsyncedCrashLoops(3), healsByDefault: true, alwaysSlow: true},
	{name: "replacements-crash", pods: 3, run: replacementsCrash},
	{name: "last-source-lost", pods: 3, run: loseLastSource, alwaysSlow: true},

	{name: "churn-kill", pods: 6, run: churnAfter(replace(4, 0, kill), kill)},
	{name: "churn-leave", pods: 6, run: churnAfter(replace(4, 0, kill), leave)},
	{name: "churn-without-source", pods: 3, run: churnAfter(loseLastSource, kill), alwaysSlow: true},
}

// concurrently calls do with the numbers below n, and waits for all calls.
func concurrently(n int, do func(i int)) {
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { do(i) })
	}
	calls.Wait()
}

// schedule starts a pod after the time that an orchestrator takes.
func (f *fleet) schedule() *pod {
	time.Sleep(f.between(2*time.Second, 8*time.Second))
	return f.start()
}

// scaleUp adds n pods, and waits for their readiness probes.
func (f *fleet) scaleUp(n int) {
	concurrently(n, func(int) {
		p := f.schedule()
		waitUntil(f.healTime(), time.Second, p.ready.Load)
	})
}

// stop ends pods at random times within a window. Half of the time, they all end together.
func (f *fleet) stop(pods []*pod, window time.Duration, end ending) {
	if f.intN(2) == 0 {
		time.Sleep(f.between(0, window))
		window = 0
	}
	concurrently(len(pods), func(i int) {
		time.Sleep(f.between(0, window))
		end(f, pods[i])
	})
}

// replace stops some pods at once, and then adds some.
func replace(stopped, added int, end ending) func(*fleet) {
	return func(f *fleet) {
		f.stop(f.running()[:stopped], time.Second, end)
		time.Sleep(f.between(0, 20*time.Second))
		f.scaleUp(added)
	}
}

func spotReclaims(f *fleet) {
	for range 3 {
		n := 1 + f.intN(4)
		f.stop(f.running()[:n], 10*time.Second, kill)
		time.Sleep(f.between(10*time.Second, time.Minute))
		f.scaleUp(n)
	}
}

// roll deploys twice, with up to surge extra pods. An old pod stops when its replacement is ready.
func roll(surge int, end ending) func(*fleet) {
	return func(f *fleet) {
		slots := make(chan struct{}, surge)
		for range 2 {
			old := f.running()
			concurrently(len(old), func(i int) {
				slots <- struct{}{}
				f.scaleUp(1)
				<-slots
				f.stop(old[i:i+1], time.Second, end)
			})
			time.Sleep(f.between(0, 40*time.Second))
		}
	}
}

// rollWithoutProbe stops each old pod as soon as its replacement runs.
func rollWithoutProbe(end ending) func(*fleet) {
	return func(f *fleet) {
		old := f.running()
		concurrently(len(old), func(i int) {
			f.schedule()
			f.stop(old[i:i+1], 2*time.Second, end)
		})
	}
}

func blueGreen(end ending) func(*fleet) {
	return func(f *fleet) {
		blue := f.running()
		f.scaleUp(len(blue))
		time.Sleep(f.between(0, time.Minute))
		f.stop(blue, time.Second, end)
	}
}

// crashLoops runs loops in each of which six processes start, and end within three seconds.
func (f *fleet) crashLoops(loops int, end ending) {
	concurrently(loops, func(int) {
		for range 6 {
			p := f.schedule()
			time.Sleep(f.between(0, 3*time.Second))
			end(f, p)
		}
	})
}

func unsyncedCrashLoops(loops int) func(*fleet) {
	return func(f *fleet) {
		f.crashLoops(loops, func(f *fleet, p *pod) {
			if p.ready.Load() {
				f.t.Errorf("%s is synced before its line can have carried the data", p.name)
			}
			f.kill(p)
		})
	}
}

func replacementsCrash(f *fleet) {
	f.stop(f.running()[:2], time.Second, kill)
	f.crashLoops(2, kill)
	f.scaleUp(2)
}

// loseLastSource kills the last pod with the data while the replacements of the others are catching up.
func loseLastSource(f *fleet) {
	old := f.running()
	f.stop(old[1:], time.Second, kill)
	f.schedule()
	f.start()
	f.stop(old[:1], 5*time.Second, kill)
	f.schedule()
}

// churnAfter keeps replacing the oldest pod after a loss, so that no pod runs for as long as ExcludeAfter. With that
// option, collection must resume during the churn.
func churnAfter(lose func(*fleet), end ending) func(*fleet) {
	return func(f *fleet) {
		lose(f)
		lostAt := time.Now()
		var added []*pod
		resumed := false
		// A new pod takes a dead one for a member until its last report is RemoveAfter old. That delays the timer,
		// and then the agreement on the members.
		limit := f.healTime() + 2*f.timeout
		for !resumed && time.Since(lostAt) < limit {
			oldest := f.running()[0]
			added = append(added, f.start())
			time.Sleep(10 * time.Second)
			end(f, oldest)
			time.Sleep(f.timeout/4 - 10*time.Second)
			resumed = slices.ContainsFunc(added, func(p *pod) bool {
				s := p.Status()
				return s.Stats.Collected > 0 || s.Reserve.Tombstones > 0
			})
		}
		if f.excludes && !resumed {
			s := f.running()[0].Status()
			f.t.Errorf("no collection in %v of churn: Synced = %t, Clean = %t, Waiting = %q", limit, s.Synced, s.Clean, s.Waiting)
		}
	}
}
