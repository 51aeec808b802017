package server

import (
	"fmt"
	"log/slog"
	"runtime"
	"runtime/metrics"
	"slices"
	"time"

	"golang.org/x/time/rate"
)

// A stream that is behind holds copies of a few values, and an entry for each key that has changed.
// No limit on the number of streams can bound that memory. So when memory is low, the daemon
// refuses further streams and drops some that are behind. It always keeps room for fewStreams.

// pressureInterval is how often memory is checked while there are more than fewStreams streams.
const pressureInterval = 50 * time.Millisecond

var errLowMemory = fmt.Errorf("%w: the daemon's memory is near its GOMEMLIMIT", errTooManyStreams)

// isMemoryLow reports whether stacks and the live heap take over 85% of GOMEMLIMIT.
func isMemoryLow() bool {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
		{Name: "/gc/gomemlimit:bytes"},
	}
	metrics.Read(samples)
	used := samples[0].Value.Uint64() + samples[1].Value.Uint64()
	return used > samples[2].Value.Uint64()/100*85
}

// pressure is the state of a streamTable's response to low memory.
type pressure struct {
	isLow       func() bool
	log         *slog.Logger
	warnings    rate.Sometimes
	isMonitored bool // monitorMemory is running; guarded by streamTable.mu
}

// connected returns the number of streams that have a connection. The caller holds s.mu.
func (s *streamTable) connected() int { return len(s.open) - len(s.detached) }

// admit checks that there is memory for another stream. The caller holds s.mu.
func (s *streamTable) admit() error {
	if s.connected() < fewStreams {
		return nil
	}
	if s.pressure.isLow() {
		return errLowMemory
	}
	if !s.pressure.isMonitored {
		s.pressure.isMonitored = true
		s.memory.schedule() // crowds tend to follow a restart, and can reuse the garbage of loading
		go s.monitorMemory()
	}
	return nil
}

// monitorMemory drops streams whenever memory is low, until few are left.
func (s *streamTable) monitorMemory() {
	dropped := 0
	for s.keepMonitoring() {
		select {
		case <-time.After(pressureInterval):
		case <-s.ctx.Done():
			return
		}

		if dropped > 0 {
			runtime.GC() // the dropped streams count as live until then
			dropped = 0
		}
		if s.pressure.isLow() {
			dropped = s.dropSlowest()
		}
	}
}

// keepMonitoring reports whether monitorMemory must continue, and records the answer.
func (s *streamTable) keepMonitoring() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pressure.isMonitored = len(s.open) > fewStreams
	return s.pressure.isMonitored
}

// dropSlowest ends up to half of the connected streams that are behind, starting with the one that
// has waited longest for its client. It returns their number.
func (s *streamTable) dropSlowest() int {
	s.mu.Lock()
	defer s.mu.Unlock()

	type laggard struct {
		stream *stream
		sentAt time.Time
	}
	var behind []laggard
	for _, st := range s.open {
		st.mu.Lock()
		if !st.isDetached && !st.backlog.isEmpty() {
			behind = append(behind, laggard{st, st.sentAt})
		}
		st.mu.Unlock()
	}
	slices.SortFunc(behind, func(a, b laggard) int { return a.sentAt.Compare(b.sentAt) })

	excess := max(s.connected()-fewStreams, 0)
	n := min((len(behind)+1)/2, excess)
	for _, l := range behind[:n] {
		s.drop(l.stream)
	}
	return n
}

// lacksMemoryFor reports whether the stream must end rather than hold c until its client is ready.
// One write of a large value can fill memory before monitorMemory gets to run.
func (st *stream) lacksMemoryFor(c change) bool {
	isLarge := sizeOfChange(c) >= largeEventBytes
	isCrowded := st.table.size.Load() > fewStreams
	return st.isExtra && isCrowded && isLarge && st.table.pressure.isLow()
}

// abandon drops the stream. It does not wait for the table's lock, because its caller holds values.
func (st *stream) abandon() {
	st.discard()
	go func() {
		st.table.mu.Lock()
		defer st.table.mu.Unlock()
		st.table.drop(st)
	}()
}

// drop ends a stream and its connection for lack of memory. The caller holds s.mu.
func (s *streamTable) drop(st *stream) {
	if st.detach != nil {
		st.detach()
	}
	s.remove(st)
	s.pressure.warnings.Do(func() {
		s.pressure.log.Warn("disconnecting watches that are behind, because memory is near GOMEMLIMIT")
	})
}
