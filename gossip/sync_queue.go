package gossip

import (
	"fmt"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// parcel is a frame that waits to be written.
type parcel struct {
	kind    frameKind
	content []byte
	message *engine.Message // is encoded when it is written, in place of content; nil: there is none
	size    int             // of that, at most
}

func (p *parcel) bytes() int { return len(p.content) + p.size }

// parcels is what waits to be written to a stream. All methods are safe for concurrent use.
type parcels struct {
	node *Node

	mu     sync.Mutex
	all    []parcel
	bytes  int  // of all
	told   bool // who feeds links knows that something waits
	writes bool // something is being written
	closed bool // nothing more is written

	more    chan struct{} // capacity 1: something waits, or never will
	beat    chan struct{} // unbuffered: received only while the writer is idle
	written chan struct{} // closed when the last frame has been written, or nothing more is
	once    sync.Once     // closes written
}

// waitingBytes is how much may wait for a stream, if it is not one message.
const waitingBytes = 16 << 20

func (q *parcels) init(n *Node) {
	q.node, q.more, q.beat, q.written = n, make(chan struct{}, 1), make(chan struct{}), make(chan struct{})
}

// push adds a frame, unless too much waits already: only messages can be refused.
func (q *parcels) push(p parcel) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if p.kind == messageFrame && len(q.all) > 0 && q.bytes+p.bytes() > waitingBytes {
		return fmt.Errorf("stream: %w", transport.ErrQueueFull)
	}
	q.all = append(q.all, p)
	q.bytes += p.bytes()
	q.signal()
	return nil
}

// heartbeat asks the writer to send a heartbeat, if the writer is idle.
func (q *parcels) heartbeat() {
	select {
	case q.beat <- struct{}{}:
	default:
	}
}

func (q *parcels) signal() {
	select {
	case q.more <- struct{}{}:
	default: // it has not seen the last one yet
	}
}

// take returns some of what waits, oldest first: as much as is written in one go. It waits until
// there is something; none: there never will be.
func (q *parcels) take() []parcel {
	for {
		q.setWriting(false)
		select {
		case <-q.more:
		case <-q.beat:
			return []parcel{{kind: heartbeatFrame}}
		}
		q.mu.Lock()
		if q.closed {
			q.mu.Unlock()
			return nil
		}
		n, bytes := 0, 0
		for n < len(q.all) && (n == 0 || bytes+q.all[n].bytes() <= trustFrame) {
			bytes += q.all[n].bytes()
			n++
		}
		some := q.all[:n:n]
		q.all = q.all[n:]
		q.bytes -= bytes
		idle := len(q.all) == 0 && q.told
		if idle {
			q.told = false
		}
		if q.writes = n > 0; len(q.all) > 0 {
			q.signal()
		}
		q.mu.Unlock()
		if idle {
			q.node.wakeFeeder()
		}
		if n > 0 {
			return some
		}
	}
}

func (q *parcels) setWriting(writes bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.writes = writes
}

// isWriting reports whether something is being written, or waits for that.
func (q *parcels) isWriting() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.writes || len(q.all) > 0
}

// isBusy reports whether something waits. Who asks is woken when nothing does any more.
func (q *parcels) isBusy() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.told = len(q.all) > 0
	return q.told
}

// close drops what waits.
func (q *parcels) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.all, q.bytes, q.closed = nil, 0, true
	q.signal()
}

// wait waits until the last frame has been written, for at most so long.
func (q *parcels) wait(most time.Duration) {
	timer := time.NewTimer(most)
	defer timer.Stop()
	select {
	case <-q.written:
	case <-timer.C:
	}
}

// end says that nothing more is written.
func (q *parcels) end() { q.once.Do(func() { close(q.written) }) }

// isBusy reports whether something waits for the stream.
func (m *meeting) isBusy() bool { return m.queue.isBusy() }

// push adds a frame to what waits.
func (m *meeting) push(p parcel) error { return m.queue.push(p) }

// send adds a message to what waits. What does not fit is lost, and the stream counts as another one
// from then on: so what was lost comes again.
func (m *meeting) send(e engine.Envelope) {
	p := parcel{kind: messageFrame, message: e.Message, size: e.Size}
	if e.Size == 0 {
		p = parcel{kind: messageFrame, content: m.node.codec.Encode(e.Message)}
	}
	if err := m.queue.push(p); err != nil {
		m.node.drop(err)
		m.node.streams.renew(m)
		m.node.wakeFeeder()
		return
	}
	if e.Size == 0 {
		m.node.counters.sent(transport.Stream, e.Message.Kind, len(p.content))
	}
}

// write writes what waits, until the end of the meeting.
func (m *meeting) write() {
	defer m.queue.end()
	w := frameWriter{buf: []byte(syncPreface)}
	for some := m.queue.take(); some != nil; some = m.queue.take() {
		last := false
		for _, p := range some {
			if last {
				break // nobody reads what follows
			}
			last = p.kind == endFrame
			w.add(p.kind, func(b []byte) []byte {
				if p.message == nil {
					return append(b, p.content...)
				}
				longer := m.node.codec.Append(b, p.message)
				m.node.counters.sent(transport.Stream, p.message.Kind, len(longer)-len(b))
				m.node.encoded.add(p.message)
				return longer
			})
		}
		if err := w.flush(&m.watched); err != nil {
			select { // what the other end has said last explains more
			case <-m.heard:
			case <-m.over:
			case <-time.After(goodbye):
			}
			m.fail(err)
			return
		}
		if last {
			return
		}
	}
}
