package stream

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/certs/secure"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Links manages a node's connections to its peers. Create one with [New]. All methods are safe for
// concurrent use.
type Links struct {
	cfg        Config
	instance   instance
	count      counters
	logs       *logqueue.Queue
	rekeyAfter uint64       // bytes written before a connection is replaced; tests lower it
	ticker     *time.Ticker // see tick
	started    time.Time    // see guard

	ctx    context.Context // canceled when Close begins
	cancel context.CancelFunc
	wg     sync.WaitGroup // all goroutines
	dials  chan struct{}  // has an element for each dial in flight, except those of kept links

	calls      callTable
	compressor *compressor
	pool       bufferPool
	headerFunc atomic.Pointer[transport.HeaderFunc]

	mu           sync.Mutex
	keys         keyList
	keyCerts     *secure.KeyCertificates // derived from keys
	keysReplaced chan struct{}           // closed when keys is replaced
	links        map[string]*link
	conns        map[net.Conn]uint64 // all open connections; the value is the arrival order during an incoming handshake, and 0 otherwise
	pending      int                 // number of nonzero values in conns
	arrived      uint64
	accepting    int           // incoming links that are neither attached nor rejected yet
	accepted     chan struct{} // closed when accepting falls to 0; nil while it is 0
	lastConnID   uint64        // the latest link.connID
	closed       bool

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
	l.useKeys(keysOf(cfg))
	l.dials = make(chan struct{}, maxDials)
	l.instance = cfg.Instance
	if l.instance == (instance{}) {
		_, _ = rand.Read(l.instance[:]) // never fails
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.started = time.Now()
	l.ticker = time.NewTicker(l.cfg.tick())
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

// isFull reports whether the queue of k has no room for a message of the given size. The limit on
// bytes does not apply to an empty queue. The caller holds l.mu.
func (l *Links) isFull(k *link, size int) bool {
	tooManyBytes := len(k.queue) > 0 && k.bytes+size > l.cfg.SendBytes
	return len(k.queue) >= l.cfg.SendQueue || tooManyBytes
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
	if m.packetFor != nil {
		if err := l.admitPacket(k, peer); err != nil {
			return err
		}
	} else if k == nil || l.isFull(k, m.size) {
		l.count.inc(dropSendFull)
		return fmt.Errorf("stream: to %s: %w", peer, transport.ErrQueueFull)
	} else if k.isUnused() {
		l.makeRoomOnDemand(l.cfg.tick()) // unlike a packet, a message opens a link in any case
	}
	k.queue = append(k.queue, m)
	k.bytes += m.size
	k.lastUsed = time.Now()
	if k.writing {
		return nil
	}
	k.writing = true
	if m.encode == nil && m.packetFor == nil && m.size <= maxDirectBytes && k.conn != nil && k.conn.nowWriter != nil {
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
	if l.accepting == 0 {
		l.accepted = make(chan struct{})
	}
	l.accepting++
	l.wg.Go(func() {
		defer l.endAccepting()
		c, err := l.newHandshake(raw, false).accept()
		l.endPending(raw)
		if err != nil {
			l.failHandshake(raw, err)
			return
		}
		if l.refuse(c) {
			l.untrack(raw)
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

// EndBackoff lets the next dial of a peer begin at once, because another process has taken the
// place of the one that did not answer.
func (l *Links) EndBackoff(peer string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.links[peer]
	if k == nil {
		return
	}

	k.retry = time.Time{}
	k.backoff = min(k.backoff, l.cfg.RetryMin) // a dial to the old process may yet fail
	if k.delay != nil {
		k.delay.Reset(0)
	}
}

// Flush waits until the send queue of every peer for which wanted returns true has drained, or
// until ctx is done. It does not report whether the messages arrived. The wanted function runs
// under a lock and must not call methods of Links.
func (l *Links) Flush(ctx context.Context, wanted func(peer string) bool) {
	l.mu.Lock()
	var busy []chan struct{}
	for peer, k := range l.links {
		if k.writing && (k.conn != nil || countMessages(k.queue) > 0) && wanted(peer) {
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

// Close closes all connections immediately, including calls, and discards queued messages. It waits
// for running callbacks and encode functions to return, however long they take. It also waits up to
// one second for Config.Logger to handle the remaining records.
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

// Keep sets the peers to which connections stay open, replacing the previous set. These connections
// are opened even if no message is queued, and reopened when they break. Connections to other peers
// are opened on demand and closed when idle.
func (l *Links) Keep(peers []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	for name, k := range l.links {
		if !slices.Contains(peers, name) {
			l.setKept(k, false)
			l.forget(k)
		}
	}
	for _, name := range peers {
		if k := l.link(name); k != nil {
			l.setKept(k, true)
			l.redial(k)
		}
	}
}

// setKept records whether a link must stay connected, and tells the peer. The caller holds l.mu.
func (l *Links) setKept(k *link, kept bool) {
	if k.kept != kept {
		k.kept = kept
		l.sendHeartbeat(k)
		l.notifyChanged()
	}
}

// Links appends the open connections to buf, sorted by peer name, and returns the result. It
// includes only connections that one of the two ends requested with [Links.Keep].
func (l *Links) Links(buf []transport.Link) []transport.Link {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := len(buf)
	for name, k := range l.links {
		if k.conn != nil && (k.kept || k.conn.wanted) {
			k.reportedBusy = len(k.queue) > 0
			buf = append(buf, transport.Link{Peer: name, Life: k.connID, Busy: k.reportedBusy})
		}
	}
	slices.SortFunc(buf[from:], func(a, b transport.Link) int { return strings.Compare(a.Peer, b.Peer) })
	return buf
}

// Unreached returns the sorted names of the peers that were requested with [Links.Keep] and whose
// latest connection attempt failed.
func (l *Links) Unreached() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var names []string
	for name, k := range l.links {
		if k.kept && k.conn == nil && k.backoff > 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Changed returns a channel that signals when to call [Links.Links] again: a connection has opened
// or closed, or a connection that was reported as busy has drained. It always returns the same
// channel, which has capacity 1.
func (l *Links) Changed() <-chan struct{} { return l.changed }

// notifyChanged signals the channel of Changed. The caller holds l.mu.
func (l *Links) notifyChanged() {
	select {
	case l.changed <- struct{}{}:
	default: // a signal is already pending
	}
}
