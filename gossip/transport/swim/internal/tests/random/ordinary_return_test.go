//go:build long

package random

import (
	"net"
	"slices"
	"time"
)

// In a brief return, an absent node reaches the near side, and is cut off again, usually before it
// has delivered its writes. The near side must keep its tombstones until it has them.

// returnDelay is the delay of the far side's links during a brief return.
const returnDelay = 20 * time.Millisecond

// returnBriefly lets the far side or a device return briefly.
func (op *operator) returnBriefly() {
	if len(op.devices) > 0 && (op.cutOff == nil || op.oneIn(3)) {
		op.visitBriefly(pick(op.rand, op.devices), 1<<(6+op.rand.IntN(10)))
		return
	}
	op.healBriefly(pick(op.rand, []time.Duration{0, 0, 2 * returnDelay, 10 * returnDelay, 2 * time.Second}))
}

// healBriefly ends the partition until the near side lists a server of the far side as live, and
// then for the given time.
func (op *operator) healBriefly(duration time.Duration) {
	cutOff, near, far := op.cutOff, op.servingOn(false), op.servingOn(true)
	if len(near) == 0 || len(far) == 0 {
		return
	}
	listsFar := func(s *server) bool {
		return slices.ContainsFunc(s.livePeers(), func(name string) bool { return cutOff[name] })
	}

	op.setDelay(far, returnDelay)
	op.heal()
	for begin := time.Now(); !slices.ContainsFunc(near, listsFar) && time.Since(begin) < time.Minute; {
		op.pass(returnDelay / 2)
	}
	op.pass(duration)
	op.history.notef("the partition resumes")
	op.setSides(cutOff)
	op.setDelay(far, 0)

	clear(op.client.endings)
	for _, s := range slices.Concat(near, far) {
		op.client.far.keepShown(s.table)
	}
}

func (d *deployment) setDelay(servers []*server, delay time.Duration) {
	d.net.change(func() {
		for _, s := range servers {
			s.host.delay = delay
		}
	})
}

// visitBriefly connects a device to the near side, over a link that breaks once the device has sent
// this many bytes.
func (op *operator) visitBriefly(dev *device, bytes int) {
	s := op.client.pickOnSide(false)
	if s == nil {
		return
	}

	op.history.notef("the next link of %s breaks after %d bytes", dev.name, bytes)
	here, there := net.Pipe()
	op.connectOver(&breakingConn{Conn: here, room: bytes}, there, dev, s, false)
	op.awaitVisit(dev)

	dev.keepShown(dev.table)
	dev.keepShown(s.table)
}

// A breakingConn closes once it has written a number of bytes.
type breakingConn struct {
	net.Conn
	room int
}

func (c *breakingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b[:min(len(b), c.room)])
	c.room -= n
	if err == nil && n < len(b) {
		_ = c.Close() // closing a pipe cannot fail
		err = net.ErrClosed
	}
	return n, err
}
