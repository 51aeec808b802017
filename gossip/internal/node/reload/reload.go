// Package reload calls the functions that reload a node's sources of configuration, periodically
// and on request, and remembers which of them are failing.
package reload

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core"
)

const (
	// Interval is the time between two calls of a reload function.
	Interval = 2 * time.Second
	// Timeout is how long a call may take before it counts as failed.
	Timeout = 10 * time.Second
)

var errTimeout = fmt.Errorf("still not finished after %v", Timeout)

// A Set holds the sources of one node. The zero value is empty.
type Set struct {
	sources []*source // sorted by name
}

// Add adds a source, unless one with that name exists. It must be called before all other methods.
func (s *Set) Add(name string, reload func() error) {
	at, exists := slices.BinarySearchFunc(s.sources, name, func(src *source, name string) int { return strings.Compare(src.name, name) })
	if !exists {
		s.sources = slices.Insert(s.sources, at, &source{name: name, reload: reload, requests: make(chan chan error)})
	}
}

// Run reloads each source periodically and on request, until done is closed.
func (s *Set) Run(log *slog.Logger, done <-chan struct{}) {
	var wg sync.WaitGroup
	for _, src := range s.sources {
		wg.Go(func() { src.run(log, done) })
	}
	wg.Wait()
}

// Reload asks Run to reload all sources now, and returns their errors. done is the channel that was
// passed to Run.
func (s *Set) Reload(ctx context.Context, done <-chan struct{}) error {
	errs := make([]error, len(s.sources))
	var wg sync.WaitGroup
	for i, src := range s.sources {
		wg.Go(func() {
			if err := src.request(ctx, done); err != nil {
				errs[i] = fmt.Errorf("gossip: reload %s: %w", src.name, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Results yields the name of each source and the result of its latest reload, sorted by name.
func (s *Set) Results() iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for _, src := range s.sources {
			if !yield(src.name, src.failure()) {
				return
			}
		}
	}
}

// A source calls one reload function, and keeps its latest result.
type source struct {
	name     string
	reload   func() error
	requests chan chan error // each has room for the result

	mu  sync.Mutex
	err error
}

func (s *source) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// request returns the result of a call that starts after request was called.
func (s *source) request(ctx context.Context, done <-chan struct{}) error {
	requests, result := s.requests, make(chan error, 1)
	timeout := time.NewTimer(Timeout)
	defer timeout.Stop()
	for {
		select {
		case requests <- result:
			requests = nil
		case err := <-result:
			return err
		case <-timeout.C:
			return errTimeout
		case <-ctx.Done():
			return ctx.Err()
		case <-done:
			return core.ErrClosed
		}
	}
}

// run calls the function periodically and on request, one call at a time, until done is closed.
func (s *source) run(log *slog.Logger, done <-chan struct{}) {
	for {
		var requester chan error
		select {
		case <-time.After(Interval):
		case requester = <-s.requests:
		case <-done:
			return
		}
		// The call has its own goroutine, because a read from a pipe or a dead mount cannot be
		// interrupted, and must not keep the node from closing.
		result := make(chan error, 1)
		go func() { result <- s.reload() }()
		for timeout := time.After(Timeout); result != nil; {
			select {
			case err := <-result:
				s.record(log, err)
				result = nil
				if requester != nil {
					requester <- err
				}
			case <-timeout:
				s.record(log, errTimeout)
			case <-done:
				return
			}
		}
	}
}

// record stores a result, and logs it if it differs from the previous one.
func (s *source) record(log *slog.Logger, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil && (s.err == nil || s.err.Error() != err.Error()):
		log.Error("cannot reload", "source", s.name, "error", err)
	case err == nil && s.err != nil:
		log.Info("reloaded after a failure", "source", s.name)
	}
	s.err = err
}
