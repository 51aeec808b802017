package stream

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A packet is a frame for the caller's own use, in place of a UDP packet. It is not delivered or
// counted as a message. A receiver without Config.DeliverPacket closes a link that carries one, so
// the caller must know that the receiving process accepts packets.

// packetFlags marks a packet in a frame's length.
const packetFlags = compressedFlag | heartbeatFlag

// SendPacket queues a packet for Config.DeliverPacket of a peer, connecting if necessary. The packet
// is dropped unless the peer has the given Config.Instance. Packets may fill only half of the send
// queue. If this node has 32 links that it opened on demand, a new one replaces the least recently
// used, and SendPacket fails if all are busy. In all other respects, it is like [Links.Send].
func (l *Links) SendPacket(peer string, to [16]byte, packet []byte) error {
	return l.send(peer, outgoing{msg: packet, size: len(packet), packetFor: (*instance)(&to)})
}

// admitPacket returns an error if a link, which may be nil, has no room for a packet. The caller
// holds l.mu.
func (l *Links) admitPacket(k *link, peer string) error {
	switch {
	case k == nil, 2*len(k.queue) >= l.cfg.SendQueue:
	case !k.isUnused(), l.makeRoomOnDemand(0):
		return nil
	default:
		l.forget(k)
	}
	return fmt.Errorf("stream: packet to %s: %w", peer, transport.ErrQueueFull)
}

// carries reports whether m is written to c, which a packet for another process is not.
func (c *conn) carries(m outgoing) bool { return m.packetFor == nil || *m.packetFor == c.instance }

// appendPacket adds a packet to the write buffer, unless it is meant for another process.
func (c *conn) appendPacket(m outgoing) {
	if !c.carries(m) {
		return
	}
	c.buf = append(binary.BigEndian.AppendUint32(c.buf, packetFlags|uint32(len(m.msg))), m.msg...)
}

// handlePacket delivers a packet. A peer that has lost its access gets no answers, so it would soon
// report the other members as failed.
func (l *Links) handlePacket(c *conn, packet []byte) {
	c.hasPackets.Store(true)
	if !c.revoked.Load() {
		l.cfg.DeliverPacket(c.peer, slices.Clone(packet))
	}
}

// countMessages returns how many elements of a queue are not packets.
func countMessages(queue []outgoing) (n int) {
	for _, m := range queue {
		if m.packetFor == nil {
			n++
		}
	}
	return n
}

// Connect makes one attempt to open a connection to a peer, unless there is one. The connection is
// closed when it is idle, unless either end has requested it with [Links.Keep].
func (l *Links) Connect(peer string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	if k := l.link(peer); k != nil {
		k.lastUsed = time.Now()
		l.redial(k)
	}
}

// IsOpening reports whether a connection to a peer is being opened, so that a packet needs no
// additional one.
func (l *Links) IsOpening(peer string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.links[peer]
	return k != nil && k.dialing
}

// IsReceiving reports whether data from a peer has arrived within the last tenth or two of
// Config.Timeout, or is waiting for Config.Deliver. An open connection alone does not show that the
// peer is running, because the kernel keeps it open for a suspended process.
func (l *Links) IsReceiving(peer string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.links[peer]
	return k != nil && k.conn != nil && k.conn.silentFor.Load() <= 1
}
