package server

import "sync"

// sharedEvents counts the references that detached streams have to the events that they have sent. Most streams have the
// same events, and each takes memory only once. The zero value is empty.
type sharedEvents struct {
	mu   sync.Mutex
	refs map[event]int
}

// hold interns each event in place, adds a reference to it, and returns the size of those that had none.
func (s *sharedEvents) hold(events []event) (bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refs == nil {
		s.refs = make(map[event]int)
	}
	for i := range events {
		events[i].intern()
		e := events[i]
		if s.refs[e] == 0 {
			bytes += len(e.text)
		}
		s.refs[e]++
	}
	return bytes
}

// release undoes hold, and returns the size of the events that have no references left.
func (s *sharedEvents) release(events []event) (bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range events {
		s.refs[e]--
		if s.refs[e] == 0 {
			delete(s.refs, e)
			bytes += len(e.text)
		}
	}
	if len(s.refs) == 0 {
		s.refs = nil // a map never shrinks
	}
	return bytes
}
