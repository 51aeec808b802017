package cluster

import (
	"container/heap"
	"math"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// A Sampler measures how long writes take to become visible on all nodes.
//
// It polls each sampled key on one node that still lacks the write: at first every pollInterval,
// and later whenever the sample has aged by 5%. It also polls less often after a slow write, and
// samples of the same key share their polls. This keeps its CPU use low, so that it does not fall
// behind and distort the result.
type Sampler struct {
	nodes Nodes

	mu        sync.Mutex
	incoming  []sample
	unstarted []float64 // how long the sampled writes that never started had waited, in milliseconds
	stopped   bool
	wake      chan struct{} // signals a change of incoming or stopped

	done      sync.WaitGroup
	keys      map[string]*trackedKey // this field and those below belong to loop until it returns
	pending   pollQueue              // keys that have samples
	latencies []float64              // in milliseconds
	last      time.Duration          // latency of the most recently completed sample
}

// A sample is a write whose latency is being measured.
type sample struct {
	writer int
	key    string
	seq    int
	at     time.Time
}

// A trackedKey is the polling state of one key.
type trackedKey struct {
	seen    []int    // for each node, the last sequence number seen there; MaxInt for the writer
	samples []sample // not visible everywhere yet, oldest first
	next    time.Time
}

const (
	// A sample is polled again after 1/pollDivisor of its age.
	pollDivisor = 20
	// The process counts as busy if it uses more than busyCores cores. Go's timers are precise in a
	// busy process. preciseSleep is used only in an idle one, because the runtime lets a series of
	// short system calls keep its processor, which can stall the nodes for many milliseconds.
	busyCores = 0.5
	// busyWindow is the period over which CPU use is measured.
	busyWindow = 100 * time.Millisecond
)

// StartSampler starts a sampler for [Workload.Run]. The caller must stop it.
func StartSampler(nodes Nodes) *Sampler {
	s := &Sampler{nodes: nodes, wake: make(chan struct{}, 1), keys: map[string]*trackedKey{}}
	s.done.Go(s.loop)
	return s
}

// add samples a write that was due at the given time, and that the writer has applied. Later
// writes of a key have higher sequence numbers.
func (s *Sampler) add(writer int, key string, seq int, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.incoming = append(s.incoming, sample{writer, key, seq, at})
	s.notify()
}

// addUnstarted samples a write that has waited for the given time, and will never start.
func (s *Sampler) addUnstarted(waited time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unstarted = append(s.unstarted, report.Milliseconds(waited))
}

func (s *Sampler) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Stop stops the sampler and returns the latencies in milliseconds. A sample that is not yet
// visible everywhere, or never started, counts with its age, which is a lower bound.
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
	return append(s.latencies, s.unstarted...)
}

func (s *Sampler) loop() {
	busy := false
	used := CPUSeconds()
	since := time.Now()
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
		case len(s.pending) == 0: // the next iteration waits for wake
		case busy:
			time.Sleep(d)
		default:
			preciseSleep(d)
		}
	}
}

// track queues a sample under its key.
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

// poll completes the visible samples of the key that is due first, and schedules its next poll.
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

// isVisible reports whether a key's oldest sample is visible on all nodes. It stops at the first
// node that lacks the write.
func (s *Sampler) isVisible(t *trackedKey) bool {
	oldest := t.samples[0]
	for i, seen := range t.seen {
		if seen >= oldest.seq {
			continue
		}
		value, _ := s.nodes[i].Get(oldest.key)
		t.seen[i] = Seq(value)
		if t.seen[i] < oldest.seq {
			return false
		}
	}
	return true
}

// pollQueue is a min-heap of keys, ordered by the time of their next poll.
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
