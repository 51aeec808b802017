package stream

import (
	"encoding/binary"
	"time"
)

// A beat is a frame without a message. Each end of a connection sends one when it has written
// nothing for a while: so silence means that nothing gets through any more, though neither end
// was told. A beat says, too, whether its sender wants the connection to be kept; one is sent
// at once when that changes.
//
// Releases that know no beats would take them for messages. So who knows them says so, by the
// last bytes of its nonce, and gets them only from those that it has told.

const (
	beatFlag  = 1 << 30 // in the length of a frame
	beatsMark = "\x00beats 1"

	// All of this is in ticks, of which a Config.Timeout has so many.
	timeoutTicks = 10
	restTicks    = 3 // without a write, after which a beat is due
	idleTicks    = 5 // without a message, after which a connection is closed that neither end wants
)

// busy is what a count of ticks is set to for as long as it must not come to an end.
const busy = -1 << 30

// knowsBeats reports whether a nonce was drawn by a node that knows them.
func (n nonce) knowsBeats() bool { return string(n[nonceBytes-len(beatsMark):]) == beatsMark }

// appendBeat adds a beat to what is to be written.
func (c *conn) appendBeat(wanted bool) {
	body := []byte{0}
	if wanted {
		body[0] = 1
	}
	at := len(c.buf)
	c.buf = binary.BigEndian.AppendUint32(c.buf, beatFlag|uint32(len(body)+c.seals.overhead()))
	c.buf = c.seals.append(c.buf, c.buf[at:], body)
}

// interrupt ends reading at once.
func (c *conn) interrupt() {
	now := time.Now()
	c.finish.Store(now.UnixNano()) // readBody looks at it after each of its own deadlines
	_ = c.SetReadDeadline(now)
}

// hearBeat notes whether a peer wants a connection.
func (l *Links) hearBeat(c *conn, wanted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.wanted != wanted {
		c.wanted = wanted
		l.tellChange()
	}
}

// beat has a beat written, with what is written next or alone. l.mu is held.
func (l *Links) beat(k *link) {
	if k.conn == nil || !k.conn.beats {
		return
	}
	k.beat = true
	if !k.writing && !l.closed {
		k.writing = true
		l.wg.Go(func() { l.writeTo(k) })
	}
}

// watch looks after all connections until Close.
func (l *Links) watch() {
	ticker := time.NewTicker(l.cfg.Timeout / timeoutTicks)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			l.tick()
		case <-l.ctx.Done():
			return
		}
	}
}

// tick ends connections that are dead, or idle and unwanted, and sends heartbeats. It counts ticks
// instead of reading the clock, so that a process that was suspended first reads what has arrived.
func (l *Links) tick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range l.links {
		c := k.conn
		if c == nil {
			continue
		}
		k.idleFor++
		k.restedFor++
		idle := min(k.idleFor, int(c.idleFor.Add(1)))
		switch {
		case c.beats && c.silentFor.Add(1) > timeoutTicks:
			c.interrupt() // its reader does the rest
		case !k.kept && !c.wanted && !k.writing && idle >= idleTicks:
			l.finish(k)
			l.forget(k)
		case k.restedFor >= restTicks:
			l.beat(k)
		}
	}
}
