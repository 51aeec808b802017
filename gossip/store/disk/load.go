package disk

import (
	"runtime"
	"sync"
)

// A loader decodes pieces of a store concurrently, and applies the results in order.
type loader struct {
	load    func(records []byte) (apply func() error)
	slots   chan struct{}            // limits the number of pieces that are not applied yet
	pieces  chan chan (func() error) // the result of each call to load, in order
	applied sync.WaitGroup

	mu  sync.Mutex
	err error // the first error from an apply function
}

func newLoader(load func([]byte) func() error) *loader {
	ahead := 2 * runtime.GOMAXPROCS(0)
	l := &loader{load: load, slots: make(chan struct{}, ahead), pieces: make(chan chan (func() error), ahead)}
	l.applied.Go(l.apply)
	return l
}

// add starts decoding a piece. It returns the error from an earlier piece, if any.
func (l *loader) add(records []byte) error {
	l.slots <- struct{}{}
	piece := make(chan func() error, 1)
	l.pieces <- piece
	go func() { piece <- l.load(records) }()
	return l.firstErr()
}

func (l *loader) apply() {
	for piece := range l.pieces {
		if f := <-piece; l.firstErr() == nil {
			if err := f(); err != nil {
				l.mu.Lock()
				l.err = err
				l.mu.Unlock()
			}
		}
		<-l.slots
	}
}

func (l *loader) firstErr() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// finish waits until all pieces have been applied, and returns the first error.
func (l *loader) finish() error {
	close(l.pieces)
	l.applied.Wait()
	return l.err
}
