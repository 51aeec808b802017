package query

import (
	"context"
	"sync"
	"time"
)

// maxShareDelay is how long a request waits for an identical one to end, so that more callers can
// join it. It is short, because a caller may have time for only one round trip.
const maxShareDelay = 20 * time.Millisecond

type question struct{ peer, request string }

// A flight is a request that callers share. It continues for as long as any of them waits.
type flight struct {
	callers  int  // guarded by flights.mu
	isClosed bool // no more callers may join; guarded by flights.mu
	cancel   func()

	done     chan struct{} // closed once the fields below are set
	response []byte
	err      error
}

// flights holds the latest unfinished flight of each question.
type flights struct {
	ask func(ctx context.Context, peer string, request []byte) ([]byte, error)

	mu     sync.Mutex
	latest map[question]*flight
}

// AskShared is like Ask, for a request without side effects. Concurrent callers share a response,
// which they must not modify. It always answers a request that was first sent after their calls.
func (s *Service) AskShared(ctx context.Context, peer string, request []byte) ([]byte, error) {
	f := s.flights.join(question{peer, string(request)})
	defer s.flights.leave(f)

	select {
	case <-f.done:
		return f.response, f.err
	case <-ctx.Done():
		return nil, noAnswer(ctx, peer)
	}
}

// join adds a caller to a flight that has not been sent yet.
func (all *flights) join(q question) *flight {
	all.mu.Lock()
	defer all.mu.Unlock()
	previous := all.latest[q]
	if previous != nil && !previous.isClosed {
		previous.callers++
		return previous
	}

	ctx, cancel := context.WithCancel(context.Background())
	f := &flight{callers: 1, cancel: cancel, done: make(chan struct{})}
	all.latest[q] = f
	go all.run(ctx, q, f, previous)
	return f
}

// leave removes a caller. The last one ends the flight, and waits for its goroutine.
func (all *flights) leave(f *flight) {
	all.mu.Lock()
	f.callers--
	isLast := f.callers == 0
	if isLast {
		f.isClosed = true
	}
	all.mu.Unlock()

	if isLast {
		f.cancel()
		<-f.done
	}
}

// run sends the request of f, and records the result. The previous flight may be nil.
func (all *flights) run(ctx context.Context, q question, f, previous *flight) {
	defer close(f.done)
	if previous != nil {
		select {
		case <-previous.done:
		case <-time.After(maxShareDelay):
		case <-ctx.Done():
		}
	}

	// Close the flight first, so that no caller gets an answer from before its call.
	all.mu.Lock()
	f.isClosed = true
	all.mu.Unlock()
	f.response, f.err = all.ask(ctx, q.peer, []byte(q.request))

	all.mu.Lock()
	defer all.mu.Unlock()
	if all.latest[q] == f {
		delete(all.latest, q)
	}
}
