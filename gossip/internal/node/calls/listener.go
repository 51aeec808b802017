package calls

import (
	"cmp"
	"net"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// backlog is the number of calls that a listener holds for Accept. Further callers wait.
const backlog = 128

// A listener receives the calls for one service.
type listener struct {
	table   *Table
	service string
	quota   *quota
	room    chan struct{} // has an element for each call that is in queue or about to be
	queue   chan *conn    // sent to with table.mu held, and only before done is closed
	done    chan struct{} // closed by Close
}

// Listen returns a listener for a service that has none.
func (t *Table) Listen(service string) (net.Listener, error) { return t.listen(service, &t.shared) }

// ListenInternal is like Listen for a service of the library, whose calls have their own limit.
func (t *Table) ListenInternal(service string) (net.Listener, error) {
	t.mu.Lock()
	q := cmp.Or(t.internal[service], &quota{limit: max(t.cfg.MaxCalls, minInternalCalls)})
	t.internal[service] = q
	t.mu.Unlock()
	return t.listen(service, q)
}

func (t *Table) listen(service string, q *quota) (net.Listener, error) {
	if err := checkService(service); err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
		return nil, transport.ErrClosed
	case t.listeners[service] != nil:
		return nil, ErrListening
	}
	l := &listener{
		table: t, service: service, quota: q,
		room: make(chan struct{}, backlog), queue: make(chan *conn, backlog), done: make(chan struct{}),
	}
	t.listeners[service] = l
	return l, nil
}

// reserve waits for room in the backlog. It returns false after answerTimeout, or if l is closed.
func (l *listener) reserve() bool {
	select {
	case l.room <- struct{}{}:
		return true
	case <-l.done:
	case <-time.After(answerTimeout):
	}
	return false
}

// release gives up a reservation.
func (l *listener) release() { <-l.room }

// enqueue uses a reservation for c. It closes c instead if the caller was not answered or l is closed.
func (l *listener) enqueue(c *conn, answered bool) {
	l.table.mu.Lock()
	if answered && l.table.listeners[l.service] == l {
		l.queue <- c
		l.table.mu.Unlock()
		return
	}
	l.table.mu.Unlock()
	l.release()
	_ = c.Close()
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.queue:
		l.release()
		return c, nil
	case <-l.done:
		return nil, &net.OpError{Op: "accept", Net: l.Addr().Network(), Addr: l.Addr(), Err: net.ErrClosed}
	}
}

// Close closes the calls that Accept has not returned. The others stay open.
func (l *listener) Close() error {
	l.table.mu.Lock()
	if l.table.listeners[l.service] == l {
		delete(l.table.listeners, l.service)
		close(l.done)
	}
	l.table.mu.Unlock()
	for {
		select {
		case c := <-l.queue:
			_ = c.Close()
		default:
			return nil
		}
	}
}

func (l *listener) Addr() net.Addr { return addr(l.table.cfg.Name) }
