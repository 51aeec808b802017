package roster

import "sync"

// Flushes holds the requests for the next batch of membership changes. They all share one channel,
// so a batch releases any number of them together.
type Flushes struct {
	wanted chan struct{} // capacity 1

	mu   sync.Mutex
	next chan struct{}
}

// NewFlushes returns a Flushes without requests.
func NewFlushes() *Flushes {
	return &Flushes{wanted: make(chan struct{}, 1), next: make(chan struct{})}
}

// Request asks for a batch, and returns a channel that is closed once that batch has been applied.
func (f *Flushes) Request() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	select {
	case f.wanted <- struct{}{}:
	default:
	}
	return f.next
}

// Wanted returns a channel that is signaled if a request is waiting for the next batch.
func (f *Flushes) Wanted() <-chan struct{} { return f.wanted }

// Take begins a batch for all requests so far. The caller must close the result after applying it.
func (f *Flushes) Take() chan<- struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	select {
	case <-f.wanted:
	default:
	}

	taken := f.next
	f.next = make(chan struct{})
	return taken
}
