//go:build long

package random

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// A scenario makes the random choices of a run.
type scenario struct {
	*cluster
	rand      *rand.Rand
	names     []string
	detectors []string // each process uses one of these
	maxPause  time.Duration
}

func newScenario(seed uint64, maxPause time.Duration) *scenario {
	r := rand.New(rand.NewPCG(seed, 0))
	s := &scenario{rand: r, maxPause: maxPause}
	s.names = []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j"}[:4+r.IntN(7)]
	s.detectors = pick(r, [][]string{{"LAN"}, {"LAN"}, {"WAN"}, {"WAN"}, {"fast"}, {"fast", "LAN", "WAN"}})
	security := pick(r, []string{"none", "none", "key", "key", "TLS"})
	if slices.Contains(s.detectors, "fast") {
		s.maxPause = min(maxPause/2, 5*time.Minute) // its virtual time is expensive
	}
	s.cluster = newCluster(seed, security, min(s.maxPause/time.Duration(2+r.IntN(3)), 10*time.Minute))
	return s
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// some returns n random elements, or all if there are fewer.
func some[T any](r *rand.Rand, from []T, n int) []T {
	from = slices.Clone(from)
	r.Shuffle(len(from), func(i, j int) { from[i], from[j] = from[j], from[i] })
	return from[:min(n, len(from))]
}

func (s *scenario) oneIn(n int) bool { return s.rand.IntN(n) == 0 }

// between returns a duration in a range, in which each order of magnitude is equally likely.
func (s *scenario) between(least, most time.Duration) time.Duration {
	return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), s.rand.Float64())).Round(time.Millisecond)
}

// play starts the cluster and plays the rounds. In each round, members change before, during, and
// after some faults, and then the cluster must settle.
func (s *scenario) play(rounds int) {
	for _, name := range s.names {
		s.start(s.launch(name))
	}
	for round := 0; s.settle() && round < rounds; round++ {
		s.changeMembers()
		for range 1 + s.rand.IntN(2) {
			pick(s.rand, []func(){s.suspendOne, s.suspendOne, s.suspendOne, s.cutOffSome, s.cutOffSome, s.addNoise})()
		}
		s.changeMember()
		s.changeMembers()
		if s.oneIn(2) {
			time.Sleep(s.between(s.maxPause/2, s.maxPause)) // longer than RemoveAfter
		} else {
			time.Sleep(s.between(time.Second, s.maxPause/2))
		}
		s.changeMembers()
		s.heal()
		s.changeMembers()
	}
}

func (s *scenario) changeMembers() {
	for range s.rand.IntN(4) {
		s.changeMember()
	}
}

func (s *scenario) changeMember() {
	if len(s.awake()) == 0 {
		s.startStopped()
		return
	}
	pick(s.rand, []func(){
		s.restart, s.restart, s.restart, s.restart, s.stopOne, s.stopOne, s.stopOne, s.startStopped, s.startStopped, s.startRival, s.changeMetadata,
	})()
	if !s.oneIn(4) {
		time.Sleep(s.between(100*time.Millisecond, 15*time.Second))
	}
}

// launch chooses the address, the seeds, and the detector for a new process.
func (s *scenario) launch(name string) launch {
	l := launch{name: name, detector: pick(s.rand, s.detectors)}
	l.seeds = some(s.rand, filter(s.awake(), func(p *process) bool { return p.name != name }), 1+s.rand.IntN(2))
	if s.oneIn(4) {
		l.seeds = append(l.seeds, some(s.rand, s.processes, 1)...) // it may have ended, or be suspended
	}
	var former []*process
	switch s.rand.IntN(8) {
	case 0, 1, 2:
		former = named(s.processes, name)
		former = former[max(len(former)-1, 0):]
	case 3:
		former = some(s.rand, s.processes, 1) // most likely, the address of another name
	}
	if len(former) > 0 && !slices.ContainsFunc(s.processes, func(p *process) bool {
		return p.addr == former[0].addr && p.node != nil && !isClosed(p.node.Done())
	}) {
		l.addr = former[0].addr
	}
	return l
}

func (s *scenario) stop(p *process) {
	if !p.host.suspended && !s.oneIn(3) {
		p.leave()
	} else {
		p.crash(s.oneIn(2))
	}
}

// restart stops one process, or sometimes several, and starts their successors.
func (s *scenario) restart() {
	awake, count := s.awake(), 1
	if s.oneIn(4) {
		count = max(len(awake)/2, 1)
	}
	stopped := some(s.rand, awake, count)
	for _, p := range stopped {
		s.stop(p)
	}
	if s.oneIn(3) {
		time.Sleep(s.between(100*time.Millisecond, 10*time.Second))
	}
	var launches []launch
	for _, p := range stopped {
		l := s.launch(p.name)
		if !slices.ContainsFunc(launches, func(other launch) bool { return other.name == l.name || l.addr.IsValid() && other.addr == l.addr }) {
			launches = append(launches, l)
		}
	}
	s.start(launches...)
}

func (s *scenario) stopOne() {
	if len(s.awake()) > 3 {
		s.stop(pick(s.rand, s.running()))
	}
}

// startStopped starts a process for a name that has none, or only a suspended one.
func (s *scenario) startStopped() {
	for _, name := range some(s.rand, s.names, len(s.names)) {
		if len(named(s.awake(), name)) == 0 {
			s.start(s.launch(name))
			return
		}
	}
}

// startRival starts a second process with the name of one that is running.
func (s *scenario) startRival() {
	first := pick(s.rand, s.awake())
	l := s.launch(first.name)
	mustRefuse := len(l.seeds) > 0 && first.isJoined() && !slices.ContainsFunc(l.seeds, func(seed *process) bool {
		return !seed.isJoined() || !seed.lists(first)
	})
	if second := s.start(l)[0]; mustRefuse && second.node != nil {
		s.history.failf(wrongConflict, s.history.now(), first.name, "%s has started although %s answers", second.id, first.id)
	}
}

func (s *scenario) changeMetadata() { pick(s.rand, s.awake()).setMetadata() }

func (s *scenario) suspendOne() {
	if awake := s.awake(); len(awake) > 2 {
		pick(s.rand, awake).suspend()
	}
}

func (s *scenario) cutOffSome() {
	s.partition(some(s.rand, s.names, 1+s.rand.IntN(len(s.names)/2))...)
}

func (s *scenario) addNoise() {
	s.setNoise(noise{
		loss: s.rand.Float64() / 2, duplicate: s.rand.Float64() / 4, late: s.rand.Float64() / 2,
		maxDelay: s.between(100*time.Millisecond, time.Minute),
	})
}
