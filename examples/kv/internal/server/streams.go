package server

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Limits on event streams.
const (
	maxStreams       = 5000            // attached and detached, unless Config.MaxWatches is set
	maxDetached      = 128             // streams that wait for their client to reconnect
	resumeWindow     = 2 * time.Minute // how long a detached stream is kept
	maxUnsent        = 16              // events that are encoded ahead of the client
	maxSent          = 256             // sent events that are kept for resuming
	maxBufferedBytes = 256 << 10       // for unsent and sent events each; the last event may exceed it
	maxDetachedBytes = 16 << 20        // for the events and backlogs of all detached streams together
)

// Up to fewStreams connected streams may each buffer maxBufferedBytes. More streams divide
// crowdBufferedBytes among them instead.
const (
	fewStreams         = 256
	crowdBufferedBytes = 16 << 20
)

// detachedPause is how long a detached stream lets the map's watch coalesce changes between two batches.
const detachedPause = 100 * time.Millisecond

var errTooManyStreams = errors.New("too many watches")

// streamTable holds the daemon's event streams. A stream outlives its connection for a while, so
// that the client can resume it. An event's ID is the stream's token and the event's number.
type streamTable struct {
	keys     *model.Map[[]byte]
	ctx      context.Context // ends all streams
	memory   memoryReleaser
	synced   func(context.Context) error // waits until the daemon has caught up
	limit    int                         // of len(open)
	pressure pressure
	cache    eventCache
	size     atomic.Int64 // the result of connected, for use without mu

	detachedBytes atomic.Int64 // the size of sent, plus the sum of stream.charged
	sent          sharedEvents

	mu       sync.Mutex
	open     map[string]*stream // by token
	detached map[*stream]bool   // the open streams that have no connection
}

// streamConfig holds the parameters of a watch. A client can resume only with the same ones.
type streamConfig struct {
	prefix        string
	stateEnd      bool
	skipUnchanged bool
}

// stream is one client's watch. A goroutine encodes changes as events, up to maxUnsent ahead of the
// client. Beyond that, the map's watch coalesces changes by key. That keeps an unknown number of overwritten
// values in memory, so a detached stream moves the changes to its backlog, which counts toward a budget.
type stream struct {
	table     *streamTable
	token     string
	config    streamConfig
	isExtra   bool // fewStreams others were connected when it began
	cancel    context.CancelFunc
	hasEvents chan struct{} // capacity 1; signaled when an event is added or the stream ends
	hasRoom   chan struct{} // capacity 1; signaled when events are sent or the stream is detached

	// Guarded by streamTable.mu.
	detach     func() // ends the attached connection; nil while detached
	detachedAt time.Time
	expiry     *time.Timer // nil until the stream is first detached

	mu          sync.Mutex // guards the following; acquired after streamTable.mu
	generation  int        // incremented when another connection takes over
	events      []event    // the latest events, oldest first
	unsent      int        // number of events at the end of events that were not sent
	unsentBytes int
	sentBytes   int
	sentAt      time.Time // when the connection last took events
	last        uint64    // number of the latest event, counting from 1
	ended       bool      // no more changes will be added
	backlog     backlog   // the changes that follow the events
	isDetached  bool      // it is waiting for its client to resume it
	charged     int       // the unsent bytes that it counts toward maxDetachedBytes
}

func newStreamTable(ctx context.Context, keys *model.Map[[]byte], synced func(context.Context) error) *streamTable {
	return &streamTable{
		keys: keys, synced: synced, ctx: ctx, limit: maxStreams,
		pressure: pressure{isLow: isMemoryLow, log: slog.Default(), warnings: rate.Sometimes{Interval: warningPeriod}},
		open:     make(map[string]*stream), detached: make(map[*stream]bool),
	}
}

// bufferLimit returns the bytes that a stream may hold in unsent events, and again in sent ones.
func (s *streamTable) bufferLimit() int {
	if n := int(s.size.Load()); n > fewStreams {
		return crowdBufferedBytes / n
	}
	return maxBufferedBytes
}

// cursor is a connection's position in a stream. It is valid until another connection takes over.
type cursor struct {
	stream     *stream
	generation int
	pos        uint64 // number of the last event that the client has
}

// resume attaches a connection to the stream that has the given event ID, and ends the stream's
// previous connection. It returns a cursor after that event, or nil if the ID is unknown or too
// old.
func (s *streamTable) resume(id string, config streamConfig, detach func()) *cursor {
	token, number, _ := strings.Cut(id, "-")
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.open[token]
	if st == nil || st.config != config {
		return nil
	}
	generation, ok := st.takeOver(n)
	if !ok {
		return nil
	}
	if st.detach != nil {
		st.detach()
	} else {
		st.expiry.Stop()
	}
	st.detach = detach
	delete(s.detached, st)
	s.size.Store(int64(s.connected()))
	st.setDetached(false)
	return &cursor{st, generation, n}
}

// create starts a new stream. If the table is full, it evicts the oldest detached stream.
func (s *streamTable) create(config streamConfig, detach func()) (*cursor, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.admit(); err != nil {
		return nil, err
	}
	if len(s.open) >= s.limit {
		oldest := s.oldestDetached()
		if oldest == nil {
			return nil, fmt.Errorf("%w: at most %d at a time; see the daemon's -max-watches", errTooManyStreams, s.limit)
		}
		s.remove(oldest)
	}
	ctx, cancel := context.WithCancel(s.ctx)
	st := &stream{
		table: s, token: rand.Text(), config: config, cancel: cancel, detach: detach, sentAt: time.Now(),
		isExtra:   s.connected() >= fewStreams,
		hasEvents: make(chan struct{}, 1), hasRoom: make(chan struct{}, 1),
	}
	s.open[st.token] = st
	s.size.Store(int64(s.connected()))
	go st.produce(ctx, s.keys, s.synced)
	return &cursor{stream: st}, nil
}

// release detaches a connection that has ended. Its stream is kept for resumeWindow, unless the
// stream has ended, another connection has taken it over, or detached streams exceed their limits.
func (s *streamTable) release(cur *cursor) {
	s.memory.schedule()
	s.mu.Lock()
	defer s.mu.Unlock()
	st := cur.stream
	st.mu.Lock()
	current, ended := st.generation == cur.generation, st.ended
	st.mu.Unlock()
	switch {
	case !current:
		return
	case ended:
		s.remove(st)
		return
	}
	st.detach, st.detachedAt = nil, time.Now()
	s.detached[st] = true
	s.size.Store(int64(s.connected()))
	st.setDetached(true)
	st.expiry = time.AfterFunc(resumeWindow, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if st.detach == nil && time.Since(st.detachedAt) >= resumeWindow {
			s.remove(st)
		}
	})
	if len(s.detached) > maxDetached {
		s.remove(s.oldestDetached())
	}
	s.evict()
}

func (s *streamTable) isOverBudget() bool { return s.detachedBytes.Load() > maxDetachedBytes }

// evict removes detached streams until the rest fit in the budget. It weights their size by their age, because
// most clients that resume do so soon, and one large stream should not displace many small ones. The caller
// holds s.mu.
func (s *streamTable) evict() {
	for s.isOverBudget() {
		var costliest *stream
		var maxCost float64
		for st := range s.detached {
			st.mu.Lock()
			size := st.charged + st.sentBytes
			cost := float64(size) * (reconnectDelay + time.Since(st.detachedAt)).Seconds()
			st.mu.Unlock()
			if cost > maxCost {
				costliest, maxCost = st, cost
			}
		}
		if costliest == nil {
			return
		}
		s.remove(costliest)
	}
}

// oldestDetached returns the stream that has been detached longest, or nil. The caller holds s.mu.
func (s *streamTable) oldestDetached() (oldest *stream) {
	for st := range s.detached {
		if oldest == nil || st.detachedAt.Before(oldest.detachedAt) {
			oldest = st
		}
	}
	return oldest
}

// remove ends a stream and drops it from the table. The caller holds s.mu.
func (s *streamTable) remove(st *stream) {
	st.cancel()
	st.discard()
	if st.expiry != nil {
		st.expiry.Stop()
	}
	delete(s.open, st.token)
	delete(s.detached, st)
	s.size.Store(int64(s.connected()))
}

// produce converts changes to events until ctx is done or the node is closed. A stream with a
// state-end event starts only once synced returns, so that the state before the event is complete.
func (st *stream) produce(ctx context.Context, keys *model.Map[[]byte], synced func(context.Context) error) {
	defer st.table.memory.schedule() // a detached stream keeps allocating after its connection has ended
	defer st.end()
	if st.config.stateEnd {
		err := synced(ctx)
		for errors.Is(err, gossip.ErrStalled) { // the node keeps trying
			err = synced(ctx)
		}
		if err != nil {
			return
		}
	}
	config := model.WatchConfig{Prefix: st.config.prefix, State: true, StateEnd: st.config.stateEnd}
	for c := range keys.Watch(ctx, config) {
		if st.config.skipUnchanged && isUnchanged(c) {
			continue
		}
		isEncoded := st.add(c)
		if !isEncoded && st.lacksMemoryFor(c) {
			st.abandon()
			return
		}
		if s := st.table; s.isOverBudget() {
			s.mu.Lock()
			s.evict()
			s.mu.Unlock()
		}
		if !isEncoded {
			st.awaitRoom(ctx, !c.More)
		}
	}
}

// awaitRoom waits until the backlog is empty or ctx is done. A detached stream only pauses after a batch.
func (st *stream) awaitRoom(ctx context.Context, endsBatch bool) {
	for {
		st.mu.Lock()
		isEmpty, isDetached := st.backlog.isEmpty(), st.isDetached
		st.mu.Unlock()
		var pause <-chan time.Time
		switch {
		case isDetached && endsBatch:
			pause = time.After(detachedPause)
		case isDetached || isEmpty:
			return
		}
		select {
		case <-st.hasRoom:
		case <-pause:
			return
		case <-ctx.Done():
			return
		}
	}
}

// isUnchanged reports whether c sets a key to the value that its watch last reported. The bytes
// alone cannot tell an empty value from a missing one.
func isUnchanged(c change) bool {
	return c.Existed && !c.Deleted && bytes.Equal(c.Old, c.Value)
}

// add appends a change to the events if there is room, and otherwise to the backlog.
func (st *stream) add(c change) (isEncoded bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.ended {
		return false
	}
	isEncoded = st.backlog.isEmpty() && !st.isFull()
	if isEncoded {
		st.addEvent(c)
	} else {
		st.backlog.push(c, st.config.skipUnchanged)
	}
	st.charge()
	return isEncoded
}

// isFull reports whether there are too many unsent events for another. The caller holds st.mu.
func (st *stream) isFull() bool {
	return st.unsent >= maxUnsent || st.unsentBytes >= st.table.bufferLimit()
}

// addEvent appends the event for a change. The caller holds st.mu.
func (st *stream) addEvent(c change) {
	e := st.table.cache.encode(c)
	st.last++
	st.events = append(st.events, e)
	st.unsentBytes += len(e.text)
	st.unsent++
	notify(st.hasEvents)
}

// charge updates the stream's share of the budget. The caller holds st.mu.
func (st *stream) charge() {
	size := 0
	if st.isDetached {
		size = st.unsentBytes + st.backlog.bytes
	}
	if size != st.charged {
		st.table.detachedBytes.Add(int64(size - st.charged))
		st.charged = size
	}
}

func (st *stream) setDetached(isDetached bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.markDetached(isDetached)
	notify(st.hasRoom)
}

// markDetached sets isDetached, and updates the budget. The sent events don't change while the stream is detached.
// The caller holds st.mu.
func (st *stream) markDetached(isDetached bool) {
	if isDetached == st.isDetached {
		return
	}
	st.isDetached = isDetached
	sent := st.events[:len(st.events)-st.unsent]
	var growth int
	if isDetached {
		growth = st.table.sent.hold(sent)
	} else {
		growth = -st.table.sent.release(sent)
	}
	st.table.detachedBytes.Add(int64(growth))
	st.charge()
}

// discard invalidates the stream's cursor, and frees its contents at once, because a stopped timer may
// still refer to the stream.
func (st *stream) discard() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.generation++
	st.ended = true
	st.markDetached(false) // first, because it reads st.events
	st.events = nil
	st.unsent = 0
	st.backlog = backlog{}
}

// takeOver invalidates the stream's current cursor, provided that the stream can resume after event
// n.
func (st *stream) takeOver(n uint64) (generation int, ok bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.ended || n > st.last || n < st.last-uint64(len(st.events)) {
		return 0, false
	}
	st.generation++
	return st.generation, true
}

// next appends the events after the cursor to text, in pieces, and reports whether more may follow.
// The events then count as sent; a client that does not receive them can resume.
func (cur *cursor) next(text []string) (all []string, more bool) {
	st := cur.stream
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.generation != cur.generation {
		notify(st.hasEvents) // pass on the signal, which was meant for the new connection
		return text, false
	}
	dropped := st.last - uint64(len(st.events))
	for _, e := range st.events[cur.pos-dropped:] {
		cur.pos++
		text = append(text, "id: ", st.token, "-", strconv.FormatUint(cur.pos, 10), "\n", e.text)
	}
	st.sentAt = time.Now()
	st.sentBytes += st.unsentBytes
	st.unsentBytes, st.unsent = 0, 0
	drop := 0
	for {
		kept := len(st.events) - drop
		tooManyBytes := kept > 1 && st.sentBytes > st.table.bufferLimit()
		if kept <= maxSent && !tooManyBytes {
			break
		}
		st.sentBytes -= len(st.events[drop].text)
		drop++
	}
	st.events = slices.Delete(st.events, 0, drop)
	for !st.backlog.isEmpty() && !st.isFull() {
		st.addEvent(st.backlog.pop())
	}
	notify(st.hasRoom)
	return text, !st.ended || st.unsent > 0
}

func (st *stream) end() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.ended = true
	notify(st.hasEvents)
}

// notify signals a channel of capacity 1 without blocking.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// The delay of memoryReleaser.schedule.
const (
	minReleaseDelay    = 200 * time.Millisecond
	maxReleaseDelay    = 30 * time.Second
	releaseDelayFactor = 20
)

// memoryReleaser returns memory to the operating system after watches end. Their events are
// garbage, which the runtime would otherwise let grow to the size of the live heap before
// collecting it. The zero value is ready to use.
type memoryReleaser struct {
	mu           sync.Mutex
	pending      bool
	lastDuration time.Duration // of the previous run
}

// schedule arranges for a run, unless one is pending. The delay is a multiple of the previous run's
// duration, which limits the share of processor time that runs take. The delay is capped, because
// that duration includes time spent waiting for a processor.
func (r *memoryReleaser) schedule() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.pending {
		r.pending = true
		delay := max(minReleaseDelay, releaseDelayFactor*r.lastDuration)
		time.AfterFunc(min(delay, maxReleaseDelay), r.run)
	}
}

func (r *memoryReleaser) run() {
	r.mu.Lock()
	r.pending = false // this run may miss the garbage of a watch that ends from now on
	r.mu.Unlock()
	begin := time.Now()
	debug.FreeOSMemory()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastDuration = time.Since(begin)
}
