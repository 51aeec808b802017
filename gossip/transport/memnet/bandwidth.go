package memnet

import (
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A line connects one node to the network at a limited rate.
type line struct {
	bitsPerSecond int64
	up, down      time.Time // when each direction will have carried everything sent so far
}

// SetBandwidth limits the rate at which the named node sends, and the rate at which it receives, in
// bits per second. All of its peers share that rate. Zero removes the limit. The limit also applies
// if the node joins later. SetBandwidth panics if the rate is negative.
//
// Stream messages queue for the line without limit, in the order in which they were sent. A datagram
// uses its share of the line but overtakes that queue, as UDP overtakes the data in a TCP send buffer.
func (n *Network) SetBandwidth(name string, bitsPerSecond int64) {
	if bitsPerSecond < 0 {
		panic(fmt.Errorf("memnet: bandwidth is negative: %d", bitsPerSecond))
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if delete(n.lines, name); bitsPerSecond > 0 {
		n.lines[name] = &line{bitsPerSecond: bitsPerSecond}
	}
}

// transmit puts a message on the lines of its sender and receiver, and returns how long it takes
// until its last byte has passed both. The caller holds n.mu.
func (n *Network) transmit(from, to string, ch transport.Channel, size int) (wait time.Duration) {
	if l := n.lines[from]; l != nil {
		wait = l.carry(&l.up, ch, size)
	}
	if l := n.lines[to]; l != nil {
		wait = max(wait, l.carry(&l.down, ch, size))
	}
	return wait
}

// carry adds a message to one direction of the line, and returns how long the message takes.
func (l *line) carry(idleAt *time.Time, ch transport.Channel, size int) time.Duration {
	now := time.Now()
	own := time.Duration(int64(size) * 8 * int64(time.Second) / l.bitsPerSecond)
	total := max(0, idleAt.Sub(now)) + own
	if *idleAt = now.Add(total); ch == transport.Datagram {
		return own
	}
	return total
}
