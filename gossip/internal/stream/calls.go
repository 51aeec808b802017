package stream

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Calls have their own limits, so that they cannot starve links.
const (
	// maxCallDials limits the calls to one peer that are being opened. Further ones wait, so a burst
	// does not overload the peer, and an unresponsive peer does not delay calls to other peers.
	maxCallDials = 32
	// maxPendingCalls limits the incoming calls that are still in the handshake. At the limit, the
	// oldest one is closed.
	maxPendingCalls = 1024
)

var (
	errCallTimeout = fmt.Errorf("the peer did not answer in time: %w", os.ErrDeadlineExceeded)
)

// Call opens a call, which is a connection of its own that carries the program's bytes. It connects
// with dial, and the other end must be the given Config.Instance of peer. Opening is limited by ctx
// and by Config.Timeout. Nothing is retried, and links are not affected.
//
// The connection has a CloseWrite method like that of [net.TCPConn]. It stays open while it is idle.
// It ends when l is closed, when [Links.EndCalls] names its peer, when the peer's credentials are no
// longer accepted, and before it would encrypt more than 64 GiB in one direction. If it is encrypted,
// then as with [crypto/tls.Conn], all writes fail once one has timed out.
func (l *Links) Call(ctx context.Context, peer string, instance [16]byte, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	c, dials := l.newCall(peer, instance)
	if c == nil {
		return nil, transport.ErrClosed
	}
	ctx, cancel := context.WithTimeoutCause(ctx, l.cfg.Timeout, errCallTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { c.end(callerError(ctx)) })
	conn, err := l.dialCall(c, dials, dial)
	if !stop() {
		c.end(callerError(ctx))
	}
	if err != nil {
		c.end(err)
	}
	if err := c.start(conn); err != nil {
		return nil, err
	}
	return c, nil
}

// callerError returns the reason that the opening of a call was abandoned.
func callerError(ctx context.Context) error {
	if cause := context.Cause(ctx); errors.Is(cause, errCallTimeout) {
		return cause
	}
	return ctx.Err()
}

// dialCall connects and runs the handshake, unless c ends first.
func (l *Links) dialCall(c *call, dials chan struct{}, dial func(context.Context) (net.Conn, error)) (*conn, error) {
	select {
	case dials <- struct{}{}:
		defer func() { <-dials }()
	case <-c.ctx.Done():
		return nil, c.cause()
	}
	raw, err := dial(c.ctx)
	if err != nil {
		return nil, err
	}
	if !l.track(raw) {
		return nil, transport.ErrClosed
	}
	defer context.AfterFunc(c.ctx, func() { _ = raw.Close() })()
	conn, err := l.newCallHandshake(c.ctx, raw, true).dial(c.peer)
	if err == nil && conn.instance != c.instance {
		err = errWrongPeer
	}
	if err == nil {
		err = l.checkCall(conn)
	}
	if err != nil {
		l.untrack(raw)
		return nil, err
	}
	return conn, nil
}

// checkCall returns an error if a connection cannot carry a call, although its handshake succeeded.
func (l *Links) checkCall(c *conn) error {
	if c.certified {
		return nil
	}
	return l.verify(l.ctx, c) // the key may have been removed during the handshake
}

// ServeCall is like [Links.Serve] for a connection that begins with [FirstCall]. It passes the call to
// Config.HandleCall.
func (l *Links) ServeCall(raw net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.cfg.HandleCall == nil {
		_ = raw.Close()
		return
	}
	l.conns[raw] = 0
	pending, evicted := l.calls.addPending(raw)
	if evicted != nil {
		l.reject(evictedConns, slog.LevelWarn, "stream: too many pending handshakes of calls: closing the oldest connection", "addr", fmt.Sprint(evicted.RemoteAddr()))
		_ = evicted.Close()
	}
	l.wg.Go(func() {
		conn, err := l.newCallHandshake(l.ctx, raw, false).accept()
		l.calls.removePending(pending)
		if err == nil {
			err = l.checkCall(conn)
		}
		if err != nil {
			l.failHandshake(raw, err)
			return
		}
		c, _ := l.newCall(conn.peer, conn.instance)
		if c == nil {
			return
		}
		if err := c.start(conn); err == nil {
			l.cfg.HandleCall(conn.peer, c)
		}
	})
}

// EndCalls ends the calls to and from one Config.Instance of a peer, for example because it has failed.
// That includes outgoing calls that are being opened. Their reads and writes return an error that wraps
// reason, except that a call that the peer had already closed can be read to its end. EndCalls does not
// block.
func (l *Links) EndCalls(peer string, instance [16]byte, reason error) {
	for _, c := range l.calls.find(peer, instance) {
		c.end(peerGoneError{reason})
	}
}

// callTable holds the calls of a node. The zero value is ready to use. Its lock may be taken while
// Links.mu is held.
type callTable struct {
	mu      sync.Mutex
	peers   map[string]*peerCalls // only those with calls
	pending list.List             // of net.Conn: incoming handshakes, oldest first
}

// peerCalls holds the calls to and from one peer.
type peerCalls struct {
	calls map[*call]struct{}
	dials chan struct{} // has an element for each call that is being dialed
}

// add adds a call, and returns the channel that limits the dials to its peer.
func (t *callTable) add(c *call) (dials chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.peers == nil {
		t.peers = map[string]*peerCalls{}
	}
	p := t.peers[c.peer]
	if p == nil {
		p = &peerCalls{calls: map[*call]struct{}{}, dials: make(chan struct{}, maxCallDials)}
		t.peers[c.peer] = p
	}
	p.calls[c] = struct{}{}
	return p.dials
}

func (t *callTable) remove(c *call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[c.peer]
	delete(p.calls, c)
	if len(p.calls) == 0 {
		delete(t.peers, c.peer)
	}
}

// find returns the calls to and from one process.
func (t *callTable) find(peer string, process instance) (found []*call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.peers[peer]; p != nil {
		for c := range p.calls {
			if c.instance == process {
				found = append(found, c)
			}
		}
	}
	return found
}

// addPending records an incoming handshake. If there are too many, it removes the oldest and returns
// its connection.
func (t *callTable) addPending(raw net.Conn) (e *list.Element, evicted net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pending.Len() >= maxPendingCalls {
		evicted = t.pending.Remove(t.pending.Front()).(net.Conn)
	}
	return t.pending.PushBack(raw), evicted
}

// removePending records that a handshake has ended. It may have been evicted.
func (t *callTable) removePending(e *list.Element) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending.Remove(e)
}
