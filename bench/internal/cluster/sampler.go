package cluster

import (
	"container/heap"
	"math"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// Sampler measures how long writes take until they are visible on all nodes. It looks at
// the key of a sample on one node where it is missing: at first every fraction of a
// millisecond, later whenever the sample is 5 % older. After a slow look it pauses for longer.
// Samples of one key share what is seen. So it takes a small part of a processor, and is not
// late itself.
type Sampler struct {
	nodes Nodes

	mu       sync.Mutex
	incoming []sample
	stopped  bool
	wake     chan struct{} // has one for what has changed above

	done      sync.WaitGroup
	keys      map[string]*trackedKey // by key; the loop's until it has ended, as is what follows
	pending   pollQueue              // those with samples
	latencies []float64              // milliseconds
	last      time.Duration          // of the sample that was visible last
}

// sample is a write that is followed.
type sample struct {
	writer int
	key    string
	seq    int
	at     time.Time
}

// trackedKey is what is known of one key.
type trackedKey struct {
	seen    []int    // by node: the number of the write that was visible last; of its writer all
	samples []sample // not visible everywhere yet, oldest first
	next    time.Time
}

const (
	// pollDivisor is what part of its age a sample is looked at after.
	pollDivisor = 20
	// busyCores is from how many processors on the process is busy. Its timers are precise
	// then. Before, a nap is; but the runtime leaves a processor to a system call that is
	// short, and to the next one: of two, one was kept from the nodes for up to 18 ms.
	busyCores = 0.5
	// busyWindow is how long that is measured for.
	busyWindow = 100 * time.Millisecond
)

// StartSampler begins to follow what add is called for.
func StartSampler(nodes Nodes) *Sampler {
	s := &Sampler{nodes: nodes, wake: make(chan struct{}, 1), keys: map[string]*trackedKey{}}
	s.done.Go(s.loop)
	return s
}

// add follows a write made at a moment by a node, whose own map has it. Later writes to a
// key have larger numbers.
func (s *Sampler) add(writer int, key string, seq int, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.incoming = append(s.incoming, sample{writer, key, seq, at})
	s.notify()
}

func (s *Sampler) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Stop stops following and returns all times in milliseconds. Samples that are not
// visible everywhere count with their age: they take at least that long.
func (s *Sampler) Stop() []float64 {
	s.mu.Lock()
	s.stopped = true
	s.notify()
	s.mu.Unlock()
	s.done.Wait()
	now := time.Now()
	for _, t := range s.pending {
		for _, w := range t.samples {
			s.latencies = append(s.latencies, report.Milliseconds(now.Sub(w.at)))
		}
	}
	return s.latencies
}

func (s *Sampler) loop() {
	busy, used, since := false, CPUSeconds(), time.Now()
	for {
		if len(s.pending) == 0 {
			<-s.wake
		}
		s.mu.Lock()
		incoming, stopped := s.incoming, s.stopped
		s.incoming = nil
		s.mu.Unlock()
		for _, w := range incoming {
			s.track(w)
		}
		if stopped {
			return
		}
		for now := time.Now(); len(s.pending) > 0 && !s.pending[0].next.After(now); now = time.Now() {
			s.poll(now)
		}
		if d := time.Since(since); d >= busyWindow {
			before := used
			used, since = CPUSeconds(), time.Now()
			busy = used-before > busyCores*d.Seconds()
		}
		switch d := max(pollInterval, s.last/pollDivisor); {
		case len(s.pending) == 0: // there will be news
		case busy:
			time.Sleep(d)
		default:
			preciseSleep(d)
		}
	}
}

// track adds a sample to the trail of its key.
func (s *Sampler) track(w sample) {
	t := s.keys[w.key]
	if t == nil {
		t = &trackedKey{seen: make([]int, len(s.nodes))}
		t.seen[w.writer] = math.MaxInt
		s.keys[w.key] = t
	}
	t.samples = append(t.samples, w)
	if len(t.samples) == 1 {
		t.next = w.at
		heap.Push(&s.pending, t)
	}
}

// poll looks where the first pending sample, and others of its key, are still missing.
func (s *Sampler) poll(now time.Time) {
	t := s.pending[0]
	for len(t.samples) > 0 && s.isVisible(t) {
		s.last = time.Since(t.samples[0].at)
		s.latencies = append(s.latencies, report.Milliseconds(s.last))
		t.samples = t.samples[1:]
	}
	if len(t.samples) == 0 {
		heap.Pop(&s.pending)
		return
	}
	t.next = now.Add(max(pollInterval, now.Sub(t.samples[0].at)/pollDivisor))
	heap.Fix(&s.pending, 0)
}

// isVisible reports whether the oldest sample of a trail is visible everywhere. Where it is
// missing on one node, the others do not matter yet.
func (s *Sampler) isVisible(t *trackedKey) bool {
	oldest := t.samples[0]
	for i, seen := range t.seen {
		if seen >= oldest.seq {
			continue
		}
		value, _ := s.nodes[i].Get(oldest.key)
		if t.seen[i] = Seq(value); t.seen[i] < oldest.seq {
			return false
		}
	}
	return true
}

// pollQueue is a heap of trails, the one to be looked at next on top.
type pollQueue []*trackedKey

func (s pollQueue) Len() int           { return len(s) }
func (s pollQueue) Less(i, j int) bool { return s[i].next.Before(s[j].next) }
func (s pollQueue) Swap(i, j int)      { s[i], s[j] = s[j], s[i] }
func (s *pollQueue) Push(x any)        { *s = append(*s, x.(*trackedKey)) }
func (s *pollQueue) Pop() any {
	old := *s
	last := old[len(old)-1]
	old[len(old)-1] = nil
	*s = old[:len(old)-1]
	return last
}
