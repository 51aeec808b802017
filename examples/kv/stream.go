package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unique"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Limits of streams.
const (
	maxStreams       = 256             // at one time, those included that wait for their client
	maxDetached      = 128             // of them, for their clients
	resumeWindow     = 2 * time.Minute // how long a stream waits for its client to come back
	maxUnsent        = 16              // events that are made before the client takes them
	maxSent          = 256             // events that are kept for a client that missed them
	maxBufferedBytes = 256 << 10       // bytes of either kind; one event may always be there
)

var errTooManyStreams = fmt.Errorf("too many watches: at most %d at a time", maxStreams)

// streamTable are the event streams of this daemon. A stream is one client's watch. It
// outlives the connection for a while, so that the client can go on where it was:
// the id of an event is the stream's token and the event's number.
type streamTable struct {
	keys   *model.Map[[]byte]
	ctx    context.Context             // done when all streams end
	memory memoryReleaser              // memory
	synced func(context.Context) error // waits until the daemon has caught up

	mu   sync.Mutex
	open map[string]*stream // by token
}

// stream is one client's watch. A goroutine makes events of its changes, up to
// maxUnsent ahead; beyond that the watch gathers changes by key.
type stream struct {
	token     string
	config    model.WatchConfig
	cancel    context.CancelFunc
	hasEvents chan struct{} // capacity 1: there are events
	hasRoom   chan struct{} // capacity 1: events were taken

	// Guarded by streams.mu.
	detach     func()      // ends the connection that has the stream; nil: none has it
	detachedAt time.Time   // since when none has it
	expiry     *time.Timer // nil until it was parked once

	mu         sync.Mutex // guards what follows; taken after streams.mu
	generation int        // counts the connections that have had the stream
	events     []event    // the last ones made; sent ones first
	bytes      [2]int     // of events, unsent and sent
	unsent     int        // how many of events were not sent
	last       uint64     // number of the last event, from 1
	ended      bool       // no more events
}

// event is the text of an event but for its id. Most streams show the same, above all those
// of clients that look at the state and go: what is equal is in memory once.
type event = unique.Handle[string]

func newStreamTable(ctx context.Context, keys *model.Map[[]byte], synced func(context.Context) error) *streamTable {
	return &streamTable{keys: keys, synced: synced, ctx: ctx, open: make(map[string]*stream)}
}

// cursor is a connection's hold on a stream, until another connection takes it.
type cursor struct {
	*stream
	generation int
	pos        uint64 // the client has the events up to here
}

// resume gives a connection the stream to which an event id belongs, from after
// that event on; nil when the id says nothing here (any more). The connection
// that had the stream until now is ended.
func (s *streamTable) resume(id string, config model.WatchConfig, detach func()) *cursor {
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
	return &cursor{st, generation, n}
}

// create begins a stream with the state. When there are too many, one that waits
// for its client makes room.
func (s *streamTable) create(config model.WatchConfig, detach func()) (*cursor, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open) >= maxStreams {
		oldest, _ := s.oldestDetached()
		if oldest == nil {
			return nil, errTooManyStreams
		}
		s.remove(oldest)
	}
	ctx, cancel := context.WithCancel(s.ctx)
	st := &stream{
		token: rand.Text(), config: config, cancel: cancel, detach: detach,
		hasEvents: make(chan struct{}, 1), hasRoom: make(chan struct{}, 1),
	}
	s.open[st.token] = st
	go st.produce(ctx, s.keys, s.synced)
	return &cursor{stream: st}, nil
}

// release says that a connection has ended. Its stream waits for the client, unless
// another connection has it or there is nothing to wait for.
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
	st.expiry = time.AfterFunc(resumeWindow, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if st.detach == nil && time.Since(st.detachedAt) >= resumeWindow {
			s.remove(st)
		}
	})
	if oldest, n := s.oldestDetached(); n > maxDetached {
		s.remove(oldest)
	}
}

// oldestDetached returns the stream that has waited longest for its client, nil if none waits, and
// how many do.
func (s *streamTable) oldestDetached() (oldest *stream, n int) {
	for _, st := range s.open {
		if st.detach != nil {
			continue
		}
		if n++; oldest == nil || st.detachedAt.Before(oldest.detachedAt) {
			oldest = st
		}
	}
	return oldest, n
}

func (s *streamTable) remove(st *stream) {
	st.cancel()
	if st.expiry != nil {
		st.expiry.Stop()
	}
	if s.open[st.token] == st {
		delete(s.open, st.token)
	}
}

// produce converts changes to events until ctx is done or the node is closed. A stream with a
// state-end event starts only once synced returns, so that the state before the event is complete.
func (st *stream) produce(ctx context.Context, keys *model.Map[[]byte], synced func(context.Context) error) {
	defer st.end()
	if st.config.StateEnd && synced(ctx) != nil {
		return
	}
	var text bytes.Buffer
	data := json.NewEncoder(&text)
	for c := range keys.Watch(ctx, st.config) {
		for e := encodeEvent(&text, data, c); !st.add(e); {
			select {
			case <-st.hasRoom:
			case <-ctx.Done():
				return
			}
		}
	}
}

// add adds an event, unless the client has too many to take already.
func (st *stream) add(e event) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	size := len(e.Value())
	if st.unsent >= maxUnsent || st.unsent > 0 && st.bytes[0]+size > maxBufferedBytes {
		return false
	}
	st.last++
	st.events = append(st.events, e)
	st.bytes[0] += size
	st.unsent++
	notify(st.hasEvents)
	return true
}

// takeOver gives the stream to another connection, if it can go on after event n.
func (st *stream) takeOver(n uint64) (generation int, ok bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.ended || n > st.last || n < st.last-uint64(len(st.events)) {
		return 0, false
	}
	st.generation++
	return st.generation, true
}

// next appends to text the events after those that the client has, in pieces, and says
// whether others may come. They count as sent: a client that did not get them comes back.
func (cur *cursor) next(text []string) (all []string, more bool) {
	st := cur.stream
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.generation != cur.generation {
		notify(st.hasEvents) // it was for the other connection
		return text, false
	}
	dropped := st.last - uint64(len(st.events))
	for _, e := range st.events[cur.pos-dropped:] {
		cur.pos++
		text = append(text, "id: ", st.token, "-", strconv.FormatUint(cur.pos, 10), "\n", e.Value())
	}
	st.bytes[1] += st.bytes[0]
	st.bytes[0], st.unsent = 0, 0
	drop := 0
	for len(st.events)-drop > maxSent || st.bytes[1] > maxBufferedBytes && len(st.events)-drop > 1 {
		st.bytes[1] -= len(st.events[drop].Value())
		drop++
	}
	st.events = slices.Delete(st.events, 0, drop)
	notify(st.hasRoom)
	return text, !st.ended
}

func (st *stream) end() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.ended = true
	notify(st.hasEvents)
}

// notify wakes the one who waits for a channel of capacity 1, now or when he does.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// changeJSON is the data of an event.
type changeJSON struct {
	Key   string `json:"key"`
	Value []byte `json:"value,omitzero"` // not for delete
	Node  string `json:"node,omitempty"` // where it was written, and
	Time  string `json:"time,omitempty"` // when; not if it expired, or a repair did it
}

// encodeEvent returns the event for a change. It uses the buffer, into which data encodes.
func encodeEvent(text *bytes.Buffer, data *json.Encoder, c model.MapChange[[]byte]) event {
	if c.StateEnd {
		return unique.Make("event: state-end\ndata: {}\n\n")
	}
	kind, j := "delete", changeJSON{Key: c.Key, Node: c.Replica.Node}
	if !c.Deleted {
		kind, j.Value = "set", c.Value // never nil: the codec copies
	}
	if c.Time != 0 {
		j.Time = c.Time.Time().UTC().Format("2006-01-02T15:04:05.000Z07:00")
	}
	text.Reset()
	text.WriteString("event: " + kind + "\ndata: ")
	if err := data.Encode(&j); err != nil { // it ends the line
		panic(err) // strings and bytes have an encoding
	}
	text.WriteByte('\n')
	return unique.Make(text.String())
}
