package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	// reloadInterval is the time between two calls of a reload function.
	reloadInterval = 2 * time.Second
	// reloadTimeout is how long a call may take before it counts as failed.
	reloadTimeout = 10 * time.Second
)

var errReloadTimeout = fmt.Errorf("still not finished after %v", reloadTimeout)

// A ReloadFailure describes a source of configuration whose latest reload failed. See
// [Config.Reload].
type ReloadFailure struct {
	// Source is the name of the source.
	Source string
	// Cause is the text of the error.
	Cause string
}

// String returns the source and the cause.
func (f ReloadFailure) String() string { return f.Source + ": " + f.Cause }

// Reload reloads every source in [Config.Reload] now, and waits for the results. Call it when the
// process receives SIGHUP, for example. The error names each source that failed, and wraps its error.
// It wraps [ErrClosed] or the context's error if the node closes or the context ends first.
func (n *Node) Reload(ctx context.Context) error {
	if err := errors.Join(ctx.Err(), n.Err()); err != nil {
		return err
	}
	errs := make([]error, len(n.reloads))
	var all sync.WaitGroup
	for i, s := range n.reloads {
		all.Go(func() {
			if err := s.request(ctx, n.done); err != nil {
				errs[i] = fmt.Errorf("gossip: reload %s: %w", s.name, err)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// reloads holds a node's sources, sorted by name. It does not change once the node runs.
type reloads []*reloadSource

// add adds a source, before the node runs. If the name is taken, the source with that name stays.
func (r *reloads) add(name string, reload func() error) {
	at, taken := slices.BinarySearchFunc(*r, name, func(s *reloadSource, name string) int { return strings.Compare(s.name, name) })
	if !taken {
		*r = slices.Insert(*r, at, &reloadSource{name: name, reload: reload, requests: make(chan chan error)})
	}
}

// failures returns the sources whose latest reload failed.
func (r reloads) failures() []ReloadFailure {
	var failed []ReloadFailure
	for _, s := range r {
		if err := s.failure(); err != nil {
			failed = append(failed, ReloadFailure{Source: s.name, Cause: err.Error()})
		}
	}
	return failed
}

var descReloadFailed = desc("reload_failed", "1 while the latest reload of a source of configuration, such as a key file, has failed, otherwise 0.", "source")

func (r reloads) collect(gauge func(*prometheus.Desc, float64, ...string)) {
	if len(r) == 0 { // so that a query can tell a node without sources from one that is not scraped
		gauge(descReloadFailed, 0, "")
	}
	for _, s := range r {
		gauge(descReloadFailed, oneIf(s.failure() != nil), s.name)
	}
}

// A reloadSource calls one reload function, and keeps its latest result.
type reloadSource struct {
	name     string
	reload   func() error
	requests chan chan error // each has room for the result

	mu  sync.Mutex
	err error
}

func (s *reloadSource) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// request returns the result of a call that starts after request was called.
func (s *reloadSource) request(ctx context.Context, done <-chan struct{}) error {
	requests, result := s.requests, make(chan error, 1)
	timeout := time.NewTimer(reloadTimeout)
	defer timeout.Stop()
	for {
		select {
		case requests <- result:
			requests = nil
		case err := <-result:
			return err
		case <-timeout.C:
			return errReloadTimeout
		case <-ctx.Done():
			return ctx.Err()
		case <-done:
			return ErrClosed
		}
	}
}

// run calls the function periodically and on request, one call at a time, until done is closed.
func (s *reloadSource) run(log *slog.Logger, done <-chan struct{}) {
	for {
		var requester chan error
		select {
		case <-time.After(reloadInterval):
		case requester = <-s.requests:
		case <-done:
			return
		}
		// The call has its own goroutine, because a read from a pipe or a dead mount cannot be
		// interrupted, and must not keep the node from closing.
		result := make(chan error, 1)
		go func() { result <- s.reload() }()
		for timeout := time.After(reloadTimeout); result != nil; {
			select {
			case err := <-result:
				s.record(log, err)
				if result = nil; requester != nil {
					requester <- err
				}
			case <-timeout:
				s.record(log, errReloadTimeout)
			case <-done:
				return
			}
		}
	}
}

// record stores a result, and logs it if it differs from the previous one.
func (s *reloadSource) record(log *slog.Logger, err error) {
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
