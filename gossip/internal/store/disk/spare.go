package disk

import (
	"os"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/oserr"
)

// spareFiles is the number of file descriptors that the stores of a process share, beyond one for
// each store's log. A store needs at most two more at a time. The rest replace descriptors that
// another goroutine takes just as they are released.
const spareFiles = 8

// reserve is shared by all stores, because the limit on descriptors applies to the process.
var reserve = spares{inUse: make(map[*os.File]bool)}

// spares is a reserve of file descriptors, so that stores can open files after the rest of the
// process has used up its limit. While a store is between two logs, the reserve also keeps that
// descriptor, so any number of stores can start a log at once. It is safe for concurrent use.
type spares struct {
	// mu is held during a store's I/O only if the process is out of descriptors. Otherwise one slow
	// disk would hold up the stores on all others.
	mu     sync.Mutex
	stores int
	inUse  map[*os.File]bool // the files from open that are not yet released
	files  []*os.File        // the reserve
}

// addStore registers a store. The reserve is empty while there are none.
func (s *spares) addStore() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stores++
	s.adjust()
}

// removeStore undoes one call to addStore.
func (s *spares) removeStore() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stores--
	s.adjust()
}

// open opens a file, with a descriptor from the reserve if the process has none. Close the file
// with release.
func (s *spares) open(path string, flag int) (*os.File, error) {
	f, err := os.OpenFile(path, flag, 0o600)
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.adjust()
	for len(s.files) > 0 && oserr.TooManyFiles.Match(err) {
		s.closeOne()
		f, err = os.OpenFile(path, flag, 0o600)
	}
	if err == nil {
		s.inUse[f] = true
	}
	return f, err
}

// release closes a file, and keeps its descriptor if the reserve can get no other.
func (s *spares) release(f *os.File) error {
	s.mu.Lock()
	delete(s.inUse, f)
	if s.adjust() {
		s.mu.Unlock()
		return f.Close()
	}
	defer s.mu.Unlock()
	defer s.adjust()
	return f.Close()
}

// refill replenishes the reserve as far as possible.
func (s *spares) refill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.adjust()
}

// adjust brings the reserve to its proper size, and reports whether it could. The caller holds s.mu.
func (s *spares) adjust() bool {
	want := 0
	if s.stores > 0 {
		want = spareFiles + max(0, s.stores-len(s.inUse))
	}
	for len(s.files) > want {
		s.closeOne()
	}
	for len(s.files) < want {
		f, err := os.Open(os.DevNull)
		if err != nil {
			return false
		}
		s.files = append(s.files, f)
	}
	return true
}

func (s *spares) closeOne() {
	last := len(s.files) - 1
	s.files[last].Close()
	s.files = s.files[:last]
}
