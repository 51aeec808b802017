package disk

import (
	"runtime"
	"sync"
)

// slotSize is the number of bytes per slot of a loader. A larger piece takes several slots.
const slotSize = 512 << 10

// A decoding is a piece that has not been applied yet.
type decoding struct {
	slots  int
	result chan func() error // receives the result of load
}

// A loader decodes pieces of a store concurrently, and applies the results in order.
type loader struct {
	load    func(records []byte) (apply func() error)
	slots   chan struct{} // limits the number and size of the pieces that are not applied yet
	pieces  chan decoding // in order
	applied sync.WaitGroup

	mu  sync.Mutex
	err error // the first error from an apply function
}

func newLoader(load func([]byte) func() error) *loader {
	ahead := 2 * min(runtime.GOMAXPROCS(0), 8) // one goroutine applies the pieces, so more would only take memory
	l := &loader{load: load, slots: make(chan struct{}, ahead), pieces: make(chan decoding, ahead)}
	l.applied.Go(l.apply)
	return l
}

// add starts decoding a piece. It returns the error from an earlier piece, if any.
func (l *loader) add(records []byte) error {
	piece := decoding{slots: min(1+len(records)/slotSize, cap(l.slots)), result: make(chan func() error, 1)}
	for range piece.slots {
		l.slots <- struct{}{}
	}
	l.pieces <- piece
	go func() { piece.result <- l.load(records) }()
	return l.firstErr()
}

func (l *loader) apply() {
	for piece := range l.pieces {
		if f := <-piece.result; l.firstErr() == nil {
			if err := f(); err != nil {
				l.mu.Lock()
				l.err = err
				l.mu.Unlock()
			}
		}
		for range piece.slots {
			<-l.slots
		}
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
