package swim

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/stats"
)

const (
	// discoverSeed is the name of the seed that stands for the results of Config.Discover.
	discoverSeed = "Config.Discover"

	// awaitInterval is the average time between attempts while the node waits for its seeds.
	awaitInterval = time.Second
	// lastCallLead is how long before the end of that wait the last attempt begins.
	lastCallLead = 1500 * time.Millisecond
)

// seeds looks for the configured seeds, and reports why they failed.
type seeds struct {
	search    *search
	isAlone   func() bool
	log       *slog.Logger
	timeout   time.Duration // Config.JoinTimeout
	exist     bool          // Config.Join or Config.Discover is set
	discovers bool          // Config.Discover is set

	deadline  chan time.Time  // receives the end of the node's wait for its seeds; capacity 1
	waiting   context.Context // canceled when the node is ready or the transport stops
	markReady context.CancelFunc

	mu       sync.Mutex
	reminder stats.Reminder
}

func newSeeds(ctx context.Context, cfg *Config, env searchEnv, isAlone func() bool) *seeds {
	s := &seeds{
		search: newSearch(ctx, env, cfg.Join, cfg.Discover), isAlone: isAlone, log: env.log, timeout: cfg.JoinTimeout,
		exist: len(cfg.Join) > 0 || cfg.Discover != nil, discovers: cfg.Discover != nil, deadline: make(chan time.Time, 1),
	}
	s.waiting, s.markReady = context.WithCancel(ctx)
	return s
}

// tryAll contacts all seeds, and returns when they have answered or failed. A lookup that outlasts
// the timeout continues in the background. It calls answered, if not nil, for each answer.
func (s *seeds) tryAll(answered func()) {
	s.search.begin(&attempt{scope: allAddrs, answered: answered})
	s.search.settle(s.timeout)
	if s.search.ctx.Err() == nil && s.isAlone() {
		s.explain()
	}
}

// awaitUntil sets the deadline of the await method. Only the first call has an effect.
func (s *seeds) awaitUntil(deadline time.Time) {
	select {
	case s.deadline <- deadline:
	default:
	}
}

// await retries the missing seeds without backoff for as long as the node waits for them. A node that
// stops waiting serves without its cluster's data, so a long backoff must not make it miss a seed that
// has become reachable.
func (s *seeds) await() {
	var last time.Time
	select {
	case deadline := <-s.deadline:
		last = deadline.Add(-lastCallLead)
	case <-s.waiting.Done():
	}
	for isLast := time.Now().After(last); !isLast; {
		delay := jitter(awaitInterval)
		if left := time.Until(last); left <= delay {
			delay, isLast = left, true
		}
		select {
		case <-time.After(delay):
		case <-s.waiting.Done():
			return
		}
		if isLast {
			s.search.lastCall()
		}
		if s.isAlone() {
			s.search.begin(&attempt{scope: allAddrs})
		} else if s.search.anyMissing() {
			s.search.begin(&attempt{scope: awaitedAddrs})
		}
	}
}

// explain logs why this node is alone, with backoff.
func (s *seeds) explain() {
	failures, anyOther := s.search.failures(), len(s.search.others()) > 0
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case anyOther && len(failures) == 0 || !s.reminder.IsDue(time.Now()):
	case !s.exist:
		s.log.Info("swim: there are no seeds: waiting for others to join")
	case len(failures) == 0 && s.discovers:
		s.log.Info("swim: Discover found no other node: waiting for others to join")
	case len(failures) == 0:
		s.log.Info("swim: all seeds are this node itself: waiting for others to join")
	default:
		s.log.Warn("swim: cannot join the cluster through any seed: serving alone, trying again", "seeds", describe(failures))
	}
}

// describe returns the failures on one line.
func describe(failures []transport.SeedFailure) string {
	lines := make([]string, len(failures))
	for i, f := range failures {
		lines[i] = f.String()
	}
	return strings.Join(lines, "; ")
}

// recordJoined records that this node has live peers.
func (s *seeds) recordJoined() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reminder.Reset(time.Now())
}

// failed returns the latest failures, unless the node has live peers.
func (s *seeds) failed() []transport.SeedFailure {
	if !s.isAlone() {
		return nil
	}
	return s.search.failures()
}
