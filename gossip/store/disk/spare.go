package disk

import (
	"errors"
	"os"
	"sync"
	"syscall"
)

// spareFiles is the number of file descriptors that a store holds in reserve. It uses three at most
// at one time. The rest make up for those that another goroutine takes just as they are released.
const spareFiles = 8

// spares is a reserve of file descriptors, so that a store can open files after the rest of the
// process has used up its limit. It is safe for concurrent use.
type spares struct {
	mu     sync.Mutex
	files  []*os.File
	closed bool
}

// use calls open, and repeats it with descriptors from the reserve while the process has none.
// Close a file that stays open with release.
func (s *spares) use(open func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.fill()
	for {
		err := open()
		if len(s.files) == 0 || !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) {
			return err
		}
		last := len(s.files) - 1
		s.files[last].Close()
		s.files = s.files[:last]
	}
}

// release closes a file, and keeps its descriptor if the reserve is short of one.
func (s *spares) release(f *os.File) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.fill()
	return f.Close()
}

// refill replenishes the reserve as far as possible.
func (s *spares) refill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fill()
}

func (s *spares) fill() {
	for !s.closed && len(s.files) < spareFiles {
		f, err := os.Open(os.DevNull)
		if err != nil {
			return
		}
		s.files = append(s.files, f)
	}
}

func (s *spares) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.files {
		f.Close()
	}
	s.files, s.closed = nil, true
}
