package server

import (
	"bytes"
	"encoding/json"
	"sync"
	"sync/atomic"
	"unique"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
)

// largeEventBytes is the size from which interning an event costs little compared with encoding it.
const largeEventBytes = 4 << 10

// event is the text of an event without its ID. Most streams have the same events, so large ones
// are interned, as are those that detached streams keep.
type event struct {
	text   string
	handle unique.Handle[string] // keeps text interned; zero if it is not
}

func (e *event) intern() {
	if e.handle == (unique.Handle[string]{}) {
		e.handle = unique.Make(e.text)
		e.text = e.handle.Value()
	}
}

// maxCachedBytes limits the changes in an eventCache. Their events take about as much again.
const maxCachedBytes = 2 << 20

// eventCache holds the events of recent changes, so that all streams share one encoding of each. It
// starts over when it is full. The zero value is empty.
type eventCache struct {
	mu      sync.Mutex
	entries map[changeID]*cachedEvent
	bytes   int
}

// changeID has everything that an event depends on, except for the value.
type changeID struct {
	key, node         string
	time              clock.Timestamp
	deleted, stateEnd bool
}

type cachedEvent struct {
	value []byte
	event atomic.Pointer[event] // nil until it is encoded
}

// encode returns the event for a change. It may retain c.Value.
func (ec *eventCache) encode(c change) event {
	e := ec.entry(c)
	if !bytes.Equal(e.value, c.Value) { // a repair can replace a value without a new timestamp
		return encodeEvent(c)
	}
	if cached := e.event.Load(); cached != nil {
		return *cached
	}

	// Another stream may be encoding it too. Waiting for that one would let thousands of streams
	// pile up, each with its own copy of the value.
	encoded := encodeEvent(c)
	e.event.Store(&encoded)
	return encoded
}

// entry finds or adds the entry for a change.
func (ec *eventCache) entry(c change) *cachedEvent {
	id := changeID{key: c.Key, node: c.Replica.Node, time: c.Time, deleted: c.Deleted, stateEnd: c.StateEnd}
	ec.mu.Lock()
	defer ec.mu.Unlock()
	if e := ec.entries[id]; e != nil {
		return e
	}

	if ec.entries == nil {
		ec.entries = make(map[changeID]*cachedEvent)
	}
	if ec.bytes >= maxCachedBytes {
		clear(ec.entries)
		ec.bytes = 0
	}
	e := &cachedEvent{value: c.Value}
	ec.entries[id] = e
	ec.bytes += changeOverhead + len(c.Key) + len(c.Value)
	return e
}

// eventScratch is the memory that encodeEvent reuses.
type eventScratch struct {
	data api.Change
	text bytes.Buffer
}

var eventScratches = sync.Pool{New: func() any { return new(eventScratch) }}

// encodeEvent returns the event for a change.
func encodeEvent(c change) event {
	if c.StateEnd {
		return event{text: "event: state-end\ndata: {}\n\n"}
	}
	s := eventScratches.Get().(*eventScratch)
	defer eventScratches.Put(s)

	s.text.Reset()
	s.data = api.Change{Node: c.Replica.Node}
	s.data.Key, s.data.KeyBase64 = api.SplitKey(c.Key)
	if c.Deleted {
		s.text.WriteString("event: delete\ndata: ")
	} else {
		s.text.WriteString("event: set\ndata: ")
		s.data.Value = c.Value // never nil, because the codec copies
	}
	if c.Time != 0 {
		s.data.Time = c.Time.Time().UTC().Format("2006-01-02T15:04:05.000Z07:00")
	}
	if err := json.NewEncoder(&s.text).Encode(&s.data); err != nil { // it adds a newline
		panic(err) // encoding strings and bytes cannot fail
	}
	s.text.WriteByte('\n')

	e := event{text: s.text.String()}
	if len(e.text) >= largeEventBytes {
		e.intern()
	}
	return e
}
