package cli

import (
	"fmt"
	"sync"
	"time"
)

// stallSteps is the number of consecutive waits that make up a timeout.
const stallSteps = 10

// stallError reports that the daemon sent and accepted no data for this long.
type stallError time.Duration

func (e stallError) Error() string { return fmt.Sprintf("did not respond for %v", time.Duration(e)) }

// stallTimer cancels a request that makes no progress. It is safe for concurrent use.
//
// It waits in steps, so that a suspension of this process, as by Ctrl-Z, counts as one step at most.
// A single timer would fire when the process resumes, before it reads the data that has arrived.
type stallTimer struct {
	cancel func(cause error)

	mu        sync.Mutex
	timer     *time.Timer // ends the current step; nil before the first start
	timeout   time.Duration
	remaining int // steps; 0 while stopped
}

// start begins a wait, in place of any earlier one.
func (s *stallTimer) start(timeout time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timeout = timeout
	s.remaining = stallSteps
	if s.timer == nil {
		s.timer = time.AfterFunc(timeout/stallSteps, s.step)
		return
	}
	s.timer.Reset(timeout / stallSteps)
}

// stop ends the wait that start began.
func (s *stallTimer) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remaining = 0
	s.timer.Stop()
}

func (s *stallTimer) step() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.remaining == 0 { // the timer fired just before stop
		return
	}
	s.remaining--
	if s.remaining == 0 {
		s.cancel(stallError(s.timeout))
		return
	}
	s.timer.Reset(s.timeout / stallSteps)
}
