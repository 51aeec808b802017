package streamsync

import (
	"cmp"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

const (
	// defaultIdleTimeout is the default of Options.IdleTimeout.
	defaultIdleTimeout = 30 * time.Second
	// heartbeats is how many heartbeats an end asks for within its idle timeout.
	heartbeats = 6
	// minHeartbeat is the shortest interval between heartbeats, whatever the other end asks for.
	minHeartbeat = 10 * time.Millisecond
	// maxWrite is the maximum number of bytes that one Write transfers, so that a slow stream shows
	// progress.
	maxWrite = 16 << 10
)

// watchedStream counts the starts and ends of a stream's calls, so a count is odd while a call is
// in progress. A count that is odd and does not change belongs to a call that is blocked.
type watchedStream struct {
	r             io.Reader
	w             io.Writer
	reads, writes atomic.Uint64
}

func (s *watchedStream) Read(b []byte) (int, error) {
	s.reads.Add(1)
	defer s.reads.Add(1)
	return s.r.Read(b)
}

func (s *watchedStream) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		piece := b[written:min(len(b), written+maxWrite)]
		var n int
		s.writes.Add(1)
		n, err = s.w.Write(piece)
		s.writes.Add(1)
		written += n
		if err == nil && n < len(piece) {
			err = io.ErrShortWrite
		}
	}
	return written, err
}

// heartbeat returns the interval at which this end wants to receive heartbeats.
func (s *session) heartbeat() time.Duration {
	return max(cmp.Or(s.opts.IdleTimeout, defaultIdleTimeout)/heartbeats, minHeartbeat)
}

// sendHeartbeats writes a heartbeat at each interval unless other frames are being written. It has
// its own goroutine, so that a slow callback does not make this end look dead.
func (s *session) sendHeartbeats(interval time.Duration) {
	ticker := time.NewTicker(max(interval, minHeartbeat))
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			s.queue.heartbeat()
		case <-s.done:
			return
		}
	}
}

// watch fails the session if one Read or Write, as given by its count in a watchedStream, stays
// blocked for the idle timeout. It returns at that point, or when stop is closed.
//
// Time that this end spends between calls does not count. Neither does time during which the
// process is suspended, because watch counts ticks instead of reading the clock.
func (s *session) watch(calls *atomic.Uint64, stop <-chan struct{}) {
	ticker := time.NewTicker(s.heartbeat())
	defer ticker.Stop()
	last := calls.Load()
	for blocked := 0; blocked < heartbeats; {
		select {
		case <-ticker.C:
		case <-stop:
			return
		}
		if now := calls.Load(); now == last && now%2 == 1 {
			blocked++
		} else {
			last, blocked = now, 0
		}
	}
	s.fail(fmt.Errorf("%w for %v", ErrSilent, heartbeats*s.heartbeat()))
}
