// Package jobs runs the occasional background work of a node. A job has a goroutine only while it runs,
// and a timer only while it is scheduled. An idle node therefore needs neither stacks nor wakeups for it.
package jobs

import (
	"sync"
	"time"
)

// A Set holds the jobs of one node. They run only between Start and Stop. The zero value is empty.
//
// All methods of a Set and its jobs are safe for concurrent use. Except for Stop, they can be called with
// any lock held.
type Set struct {
	mu               sync.Mutex
	jobs             []*Job
	started, stopped bool
	running          sync.WaitGroup
}

// A Job calls a function when it is due, one call at a time.
type Job struct {
	set *Set

	// Guarded by set.mu.
	f       func()
	due     time.Time   // of the next call, or zero if none is scheduled
	timer   *time.Timer // nil until it is first needed
	running bool
}

// Add returns a job that calls f, and is not scheduled yet.
func (s *Set) Add(f func()) *Job {
	s.mu.Lock()
	defer s.mu.Unlock()
	j := &Job{set: s, f: f}
	s.jobs = append(s.jobs, j)
	return j
}

// Start lets the jobs run, including those that were scheduled earlier.
func (s *Set) Start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.started = true
	for _, j := range s.jobs {
		j.arm()
	}
}

// Stop cancels all future calls, and waits for those in progress. A job must not call it.
func (s *Set) Stop() {
	s.mu.Lock()
	s.stopped = true
	for _, j := range s.jobs {
		j.f = nil // the runtime can keep a stopped timer, and so the job, until it would have fired
		if j.timer != nil {
			j.timer.Stop()
		}
	}
	s.mu.Unlock()
	s.running.Wait()
}

// RunIn schedules a call after d, unless an earlier one is scheduled. A call in progress does not count,
// so a job can schedule itself.
func (j *Job) RunIn(d time.Duration) {
	due := time.Now().Add(d)
	j.set.mu.Lock()
	defer j.set.mu.Unlock()
	if j.due.IsZero() || due.Before(j.due) {
		j.due = due
		j.arm()
	}
}

// mayRun reports whether a call is scheduled and can start as soon as it is due. set.mu is held.
func (j *Job) mayRun() bool { return j.set.started && !j.set.stopped && !j.running && !j.due.IsZero() }

// arm sets the timer for the next call. set.mu is held.
func (j *Job) arm() {
	switch {
	case !j.mayRun():
	case j.timer == nil:
		j.timer = time.AfterFunc(time.Until(j.due), j.run)
	default:
		j.timer.Reset(time.Until(j.due))
	}
}

// run is the timer's function.
func (j *Job) run() {
	s := j.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if j.mayRun() && time.Until(j.due) <= 0 { // a timer that is reset while it fires runs twice
		f := j.f
		j.due, j.running = time.Time{}, true
		s.running.Add(1)
		s.mu.Unlock()
		f()
		s.mu.Lock()
		j.running = false
		s.running.Done()
	}
	j.arm()
}
