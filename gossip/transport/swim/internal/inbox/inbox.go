// Package inbox is the bounded queue of the messages that a transport has received.
package inbox

import (
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// An Inbox is a queue of packets with limits on their number and total size. It is safe for
// concurrent use.
type Inbox struct {
	maxBytes int

	startOnce sync.Once // starts run
	wg        sync.WaitGroup
	out       chan transport.Packet
	stop      chan struct{}

	mu       sync.Mutex
	ring     []transport.Packet // the oldest packet is at head
	head     int
	n        int
	bytes    int // total size of the packets in ring
	closed   bool
	notEmpty sync.Cond // also signaled by Close

	notFull sync.Cond // also signaled by Close
	waiting int       // goroutines waiting for notFull
}

// New returns an empty inbox with the given limits.
func New(maxMessages, maxBytes int) *Inbox {
	b := &Inbox{
		maxBytes: maxBytes,
		out:      make(chan transport.Packet),
		stop:     make(chan struct{}),
		ring:     make([]transport.Packet, maxMessages),
	}
	b.notFull.L, b.notEmpty.L = &b.mu, &b.mu
	return b
}

// TryPut queues p without blocking, or returns [transport.ErrQueueFull] or [transport.ErrClosed].
func (b *Inbox) TryPut(p transport.Packet) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return transport.ErrClosed
	}
	if b.full(p, len(b.ring), b.maxBytes) {
		return transport.ErrQueueFull
	}
	b.add(p)
	return nil
}

// Put blocks until p fits into three quarters of the inbox, and queues it. The last quarter is
// reserved for TryPut, whose callers cannot wait. Put returns false if the inbox is closed.
func (b *Inbox) Put(p transport.Packet) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for !b.closed && b.full(p, max(1, len(b.ring)*3/4), b.maxBytes*3/4) {
		b.waiting++
		b.notFull.Wait()
		b.waiting--
	}
	if b.closed {
		return false
	}
	b.add(p)
	return true
}

// full reports whether p would exceed the given limits. An empty inbox accepts a packet of any
// size. The caller holds b.mu.
func (b *Inbox) full(p transport.Packet, packets, bytes int) bool {
	tooManyBytes := b.bytes > 0 && b.bytes+len(p.Bytes) > bytes
	return b.n >= packets || tooManyBytes
}

// add queues p. The caller holds b.mu.
func (b *Inbox) add(p transport.Packet) {
	b.ring[(b.head+b.n)%len(b.ring)] = p
	b.n++
	b.bytes += len(p.Bytes)
	if b.n == 1 {
		b.notEmpty.Signal()
	}
}

// Next blocks until it can remove and return the oldest packet. It returns false if the inbox is
// closed.
func (b *Inbox) Next() (transport.Packet, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.n == 0 && !b.closed {
		b.notEmpty.Wait()
	}
	if b.closed {
		return transport.Packet{}, false
	}
	p := b.ring[b.head]
	b.ring[b.head] = transport.Packet{}
	b.head = (b.head + 1) % len(b.ring)
	b.n--
	if b.n == 0 {
		b.head = 0 // a mostly empty inbox then stays in the processor's cache
	}
	b.bytes -= len(p.Bytes)
	if b.waiting > 0 {
		b.notFull.Broadcast() // the longest waiter may need more room than there is
	}
	return p, true
}

// Receive returns a channel that gets all packets from now on. Close closes it.
func (b *Inbox) Receive() <-chan transport.Packet {
	b.startOnce.Do(func() { b.wg.Go(b.run) })
	return b.out
}

// run moves packets to b.out until Close.
func (b *Inbox) run() {
	defer close(b.out)
	for {
		p, ok := b.Next()
		if !ok {
			return
		}
		select {
		case b.out <- p:
		case <-b.stop:
			return
		}
	}
}

// Close discards the queued packets, and releases all blocked callers.
func (b *Inbox) Close() {
	b.mu.Lock()
	if !b.closed {
		b.closed, b.ring = true, nil
		b.notFull.Broadcast()
		b.notEmpty.Broadcast()
		close(b.stop)
	}
	b.mu.Unlock()
	b.wg.Wait()
}
