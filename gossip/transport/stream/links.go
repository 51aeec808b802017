package stream

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Links manages a node's connections to its peers. Create one with [New]. All methods are safe for
// concurrent use.
type Links struct {
	cfg        Config
	instance   instance
	count      counters
	logs       *logqueue.Queue
	rekeyAfter uint64 // bytes written before a connection is replaced; tests lower it

	ctx    context.Context // canceled when Close begins
	cancel context.CancelFunc
	wg     sync.WaitGroup // all goroutines

	compressor *compressor
	pool       bufferPool

	mu         sync.Mutex
	keys       keyList
	links      map[string]*link
	conns      map[net.Conn]uint64 // all open connections; the value is the arrival order during an incoming handshake, and 0 otherwise
	pending    int                 // number of nonzero values in conns
	arrived    uint64
	lastConnID uint64 // the latest link.connID
	closed     bool

	changed chan struct{} // capacity 1; see Changed
}

// New returns a Links with no connections, or an error if cfg is invalid. The caller must close it.
func New(cfg Config) (*Links, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	comp, err := newCompressor(cfg.CompressAbove)
	if err != nil {
		return nil, err
	}
	l := &Links{cfg: cfg.withDefaults(), logs: logqueue.New(cfg.Logger), compressor: comp, links: map[string]*link{}, conns: map[net.Conn]uint64{}, changed: make(chan struct{}, 1), rekeyAfter: rekeyBytes}
	l.keys = keysOf(cfg)
	if l.instance = cfg.Instance; l.instance == (instance{}) {
		_, _ = rand.Read(l.instance[:]) // never fails
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.wg.Go(l.runTicker)
	return l, nil
}

// Send queues msg for a peer, connecting if necessary, and returns without blocking. A small
// message may be written immediately. The caller must not modify msg afterward.
//
// A nil error does not mean that the message will arrive. If it cannot queue the message, Send
// returns [transport.ErrTooLarge], [transport.ErrQueueFull], or [transport.ErrClosed].
func (l *Links) Send(peer string, msg []byte) error {
	return l.send(peer, outgoing{msg: msg, size: len(msg)})
}

// SendFunc is like [Links.Send], but calls encode to produce the message when it is about to be
// written. The encode function must append at most size bytes to b and return the result. It is
// called once, or not at all if the message is dropped.
//
// It runs on another goroutine with no lock held, but delays other messages to the same peer. It
// must not call Close, which waits for it.
func (l *Links) SendFunc(peer string, size int, encode func(b []byte) []byte) error {
	return l.send(peer, outgoing{size: size, encode: encode})
}

func (l *Links) send(peer string, m outgoing) error {
	if m.size > l.cfg.MaxMessage {
		return fmt.Errorf("stream: %d bytes to %s, limit %d: %w", m.size, peer, l.cfg.MaxMessage, transport.ErrTooLarge)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return transport.ErrClosed
	}
	k := l.link(peer)
	if k == nil || len(k.queue) >= l.cfg.SendQueue || len(k.queue) > 0 && k.bytes+m.size > l.cfg.SendBytes {
		l.count.inc(dropSendFull)
		return fmt.Errorf("stream: to %s: %w", peer, transport.ErrQueueFull)
	}
	k.queue = append(k.queue, m)
	k.bytes += m.size
	k.lastUsed = time.Now()
	if k.writing {
		return nil
	}
	k.writing = true
	if m.encode == nil && m.size <= maxDirectBytes && k.conn != nil && k.conn.nowWriter != nil {
		l.writeNow(k)
	} else {
		l.wg.Go(func() { l.runWriter(k) })
	}
	return nil
}

// Instance returns the Config.Instance of the connected peer. If there is no connection to the
// peer, ok is false.
func (l *Links) Instance(peer string) (instance [16]byte, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.links[peer]
	if k == nil || k.conn == nil {
		return instance, false
	}
	return k.conn.instance, true
}

// Serve takes ownership of an incoming connection and runs the handshake in the background. The
// next byte read from raw must be the first byte of the connection.
func (l *Links) Serve(raw net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		_ = raw.Close()
		return
	}
	if l.pending >= l.cfg.MaxPending {
		l.evictPending()
	}
	l.arrived++
	l.conns[raw] = l.arrived
	l.pending++
	l.wg.Go(func() {
		c, err := l.acceptHandshake(raw)
		l.endPending(raw)
		if err != nil {
			l.failHandshake(raw, err)
			return
		}
		l.count.inc(linksAccepted)
		l.attach(c)
	})
}

// Drop closes the connection to a peer, for example because the peer has failed. Queued messages
// are not discarded. If there are any, or the peer was requested with [Links.Keep], it is dialed
// again.
func (l *Links) Drop(peer string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if k := l.links[peer]; k != nil && k.conn != nil {
		k.conn.retired = true
		l.closeConn(k.conn) // stops its reader
		l.detach(k)
	}
}

// Flush waits until the send queue of every peer for which wanted returns true has drained, or
// until ctx is done. It does not report whether the messages arrived. The wanted function runs
// under a lock and must not call methods of Links.
func (l *Links) Flush(ctx context.Context, wanted func(peer string) bool) {
	l.mu.Lock()
	var busy []chan struct{}
	for peer, k := range l.links {
		if k.writing && wanted(peer) {
			if k.idle == nil {
				k.idle = make(chan struct{})
			}
			busy = append(busy, k.idle)
		}
	}
	l.mu.Unlock()
	for _, idle := range busy {
		select {
		case <-idle:
		case <-ctx.Done():
			return
		}
	}
}

// Close closes all connections immediately and discards queued messages. It waits for running
// callbacks and encode functions to return, however long they take. It also waits up to one second
// for Config.Logger to handle the remaining records.
//
// After Close returns, no callback runs, nothing is logged, and no message is retained. Close may
// be called more than once.
func (l *Links) Close() {
	l.mu.Lock()
	l.closed = true
	l.cancel()
	for raw := range l.conns {
		_ = raw.Close() // its user gets an error
	}
	l.mu.Unlock()
	l.wg.Wait()
	l.logs.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.links, l.conns = nil, nil // releases the queued messages
}

// track registers an outgoing connection. If l is closed, it closes raw and returns false.
func (l *Links) track(raw net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		_ = raw.Close()
		return false
	}
	l.conns[raw] = 0
	return true
}

// endPending records that the handshake of an incoming connection has ended.
func (l *Links) endPending(raw net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns[raw] != 0 {
		l.conns[raw] = 0
		l.pending--
	}
}

// untrack closes a connection and stops tracking it.
func (l *Links) untrack(raw net.Conn) {
	_ = raw.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, raw)
}

// evictPending closes the oldest connection that is still in the handshake. The caller holds l.mu.
func (l *Links) evictPending() {
	var oldest net.Conn
	for raw, at := range l.conns {
		if at != 0 && (oldest == nil || at < l.conns[oldest]) {
			oldest = raw
		}
	}
	if oldest == nil {
		return
	}
	l.reject(evictedConns, slog.LevelWarn, "stream: too many pending handshakes: closing the oldest connection", "addr", oldest.RemoteAddr())
	l.conns[oldest] = 0
	l.pending--
	_ = oldest.Close()
}

// failHandshake reports a failed handshake and closes its connection.
func (l *Links) failHandshake(raw net.Conn, err error) {
	if l.ctx.Err() == nil {
		l.reportError(err, "stream: connection refused", "addr", raw.RemoteAddr())
	}
	l.untrack(raw)
}
