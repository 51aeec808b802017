package stream

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"
)

// link is what is kept for one peer. All of it is guarded by Links.mu.
type link struct {
	peer  string
	queue []outgoing // waits to be written, oldest first
	bytes int        // of queue
	used  time.Time

	conn *conn  // the one that is written to; nil: none
	life uint64 // names conn
	kept bool   // there should always be one
	told bool   // Links has said that it is busy
	beat bool   // one is to be written

	idleFor   int // ticks since a message was written
	restedFor int // ticks since anything was written

	writing bool          // somebody writes, as something waits
	busy    *conn         // the connection that it writes to at this moment …
	batch   []outgoing    // … and what; only the writer changes it
	idle    chan struct{} // closed when the writer ends; nil: nobody waits for that

	dialing bool
	failed  uint64        // dials so far
	pause   time.Duration // after the last one that failed
	retry   time.Time     // no dialling before
	news    chan struct{} // capacity 1: for the writer, conn or failed has changed
}

// outgoing is a message that is to be written.
type outgoing struct {
	msg    []byte
	size   int                   // at most
	encode func(b []byte) []byte // appends it; nil: it is msg
}

// writeBytes is the size at which what is written in one go takes no further message.
const writeBytes = 256 << 10

// nowBytes is the size up to which a message is written by who sends it. To hand it to a
// goroutine, and to have that run, costs a good part of what it takes to write it.
const nowBytes = 4 << 10

// link returns what is kept for a peer, nil when there is no room. l.mu is held.
func (l *Links) link(peer string) *link {
	k := l.links[peer]
	if k == nil && (len(l.links) < l.cfg.MaxLinks || l.evictLink()) {
		k = &link{peer: peer, news: make(chan struct{}, 1)}
		l.links[peer] = k
	}
	return k
}

// evictLink ends a link that is not in use, if there is one. l.mu is held.
func (l *Links) evictLink() bool {
	var victim *link
	known := false // whether victim is a member
	for _, k := range l.links {
		if k.writing || k.dialing || k.kept {
			continue
		}
		member := l.cfg.IsMember == nil || l.cfg.IsMember(k.peer)
		if victim == nil || known && !member || known == member && k.used.Before(victim.used) {
			victim, known = k, member
		}
	}
	if victim == nil {
		return false
	}
	delete(l.links, victim.peer)
	if c := victim.conn; c != nil {
		l.count.inc(linksEvicted)
		c.retired = true
		l.unlink(victim)
		l.wg.Go(c.retire)
	}
	return true
}

// writeTo is a link's writer: it lives while something waits.
func (l *Links) writeTo(k *link) {
	for {
		if !l.connect(k) {
			l.abandon(k)
		}
		size, over := l.take(k)
		switch {
		case over:
			return
		case k.busy == nil: // the connection broke just now
		case l.isCut(k):
			l.wrote(k, size, errCut)
		default:
			size, err := k.busy.writeAll(k.batch) // nobody else changes busy
			l.wrote(k, size, err)
		}
	}
}

// writeNow writes the one message that waits, as far as it goes at once; a writer does what
// is left. l.mu is held, but not meanwhile.
func (l *Links) writeNow(k *link) {
	l.wg.Add(1)
	defer l.wg.Done()
	size := l.begin(k)
	l.mu.Unlock()
	left, err := false, errCut
	if !l.isCut(k) {
		left, err = k.busy.writeNow(k.batch[0].msg)
	}
	l.mu.Lock()
	if left {
		l.wg.Go(func() { l.writeRest(k, size) })
		return
	}
	l.note(k, size, err)
	if !l.isOver(k) {
		l.wg.Go(func() { l.writeTo(k) })
	}
}

// writeRest writes the rest of what writeNow began, and goes on as a link's writer.
func (l *Links) writeRest(k *link, size int) {
	l.wrote(k, size, k.busy.flushSealed())
	l.writeTo(k)
}

var errCut = errors.New("connection cut by Config.IsCut")

func (l *Links) isCut(k *link) bool { return l.cfg.IsCut != nil && l.cfg.IsCut(k.peer) }

// connect waits until there is a connection for what waits, dialling if need be; false:
// the peer cannot be reached.
func (l *Links) connect(k *link) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for failed := k.failed; k.conn == nil && len(k.queue) > 0; {
		if l.closed || k.failed != failed {
			return false
		}
		l.redial(k)
		l.mu.Unlock()
		select {
		case <-k.news:
		case <-l.ctx.Done():
		}
		l.mu.Lock()
	}
	return true
}

// take makes the oldest messages k.batch, to be written to k.busy; none if there is no
// connection. The writer is over when nothing waits.
func (l *Links) take(k *link) (size int, over bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.isOver(k):
		return 0, true
	case k.conn == nil:
		return 0, false
	}
	return l.begin(k), false
}

// isOver ends writing when nothing waits. l.mu is held.
func (l *Links) isOver(k *link) bool {
	if (len(k.queue) > 0 || k.beat && k.conn != nil) && !l.closed {
		return false
	}
	k.writing = false
	if k.idle != nil {
		close(k.idle)
		k.idle = nil
	}
	l.forget(k)
	return true
}

// begin makes the oldest messages, of so many bytes, k.batch, to be written to k.busy. l.mu
// is held.
func (l *Links) begin(k *link) (size int) {
	n := 0
	for ; n < len(k.queue) && (n == 0 || size+k.queue[n].size <= writeBytes); n++ {
		size += k.queue[n].size
	}
	k.batch = append(k.batch, k.queue[:n]...)
	k.queue = append(k.queue[:0], k.queue[n:]...)
	clear(k.queue[len(k.queue) : len(k.queue)+n])
	k.bytes -= size
	k.busy = k.conn
	if n > 0 {
		k.idleFor = 0
	}
	if k.restedFor = 0; k.beat {
		k.beat = false
		k.conn.appendBeat(k.kept)
	}
	if k.told && len(k.queue) == 0 {
		k.told = false
		l.tellChange()
	}
	return size
}

// wrote notes how a write to k.busy ended, and does what had to wait for its end.
func (l *Links) wrote(k *link, size int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.note(k, size, err)
}

// note does what wrote does. l.mu is held.
func (l *Links) note(k *link, size int, err error) {
	c, messages := k.busy, len(k.batch)
	clear(k.batch)
	k.busy, k.batch = nil, k.batch[:0]
	if err != nil {
		if messages > 0 {
			l.dropped(k, messages)
		}
		if k.conn == c {
			l.unlink(k)
		}
		l.shut(c) // its reader ends
		return
	}
	l.count.add(streamsOut, messages)
	l.count.add(streamBytesOut, size)
	if k.conn == c && c.worn(l.wearOut) {
		c.retired = true
		l.unlink(k)
	}
	switch {
	case c.over:
		l.shut(c)
	case c.retired:
		l.wg.Go(c.retire)
	}
}

// dropped counts and logs messages that could not be written.
func (l *Links) dropped(k *link, messages int) {
	l.count.add(dropSendFailed, messages)
	name := counterNames[dropSendFailed]
	l.lines.Limited(name, slog.LevelDebug, "stream: dropped messages that could not be sent", "peer", k.peer, "messages", messages, "counter", name)
}

// abandon drops what waits for a peer that cannot be reached.
func (l *Links) abandon(k *link) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed && len(k.queue) > 0 {
		l.dropped(k, len(k.queue))
	}
	k.queue, k.bytes = nil, 0
}

// forget forgets a link of which there is nothing to remember. l.mu is held.
func (l *Links) forget(k *link) {
	if k.conn == nil && !k.writing && !k.dialing && !k.kept && k.pause == 0 && l.links[k.peer] == k {
		delete(l.links, k.peer)
	}
}

// tell wakes the writer. l.mu is held.
func (k *link) tell() {
	select {
	case k.news <- struct{}{}:
	default: // it has not seen the last yet
	}
}

// attach makes c its peer's connection, or finishes it if the one that is there is to
// stay. It is read until it ends in any case.
func (l *Links) attach(c *conn) {
	c.press, c.spares = l.press, &l.spares
	c.now, _ = c.Conn.(NowWriter)
	c.idleFor.Store(0) // the handshake is over
	if c.beats {
		c.hearBeat = func(wanted bool) { l.hearBeat(c, wanted) }
	} else {
		c.wanted = !c.dialed // who does not say so may well have dialled to keep it
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		l.shut(c)
		return
	}
	if !c.certified && !l.keys.has(c.key) {
		l.refused(rejectKey, slog.LevelWarn, "stream: connection refused: its key was removed during the handshake", "peer", c.peer)
		l.shut(c)
		return
	}
	k := l.link(c.peer)
	if k == nil {
		l.refused(linksEvicted, slog.LevelWarn, "stream: connection refused: Config.MaxLinks is reached and no link is idle", "peer", c.peer)
		l.shut(c)
		return
	}
	old, now := k.conn, time.Now()
	// Should it break at once, again and again, dialling is not a loop without a pause.
	k.used, k.pause, k.retry = now, 0, now.Add(l.cfg.RetryMin)
	if old == nil || c.replaces(old, l.cfg.Name) {
		l.lives++
		k.conn, k.life, k.idleFor = c, l.lives, 0
		l.tellChange()
		if k.beat = false; k.kept {
			l.beat(k)
		}
	}
	for _, loser := range []*conn{old, c} {
		if loser != nil && loser != k.conn {
			l.count.inc(linksDuplicate)
			loser.retired = true
			if k.busy != loser { // else its writer does it
				l.wg.Go(loser.retire)
			}
		}
	}
	k.tell()
	ctx, cancel := context.WithCancel(l.ctx)
	c.unguard = cancel
	l.wg.Go(func() { l.guard(ctx, c) })
	l.wg.Go(func() { l.read(c) })
}

// replaces reports whether c is to be used instead of old, a connection to the same
// peer: both ends come to the same answer.
func (c *conn) replaces(old *conn, self string) bool {
	if c.dialed == old.dialed || c.instance != old.instance {
		return true // the dialler has given the older one up, or the peer is another process
	}
	return c.dialed == (self < c.peer)
}

// read delivers what comes over a connection until it ends.
func (l *Links) read(c *conn) {
	var err error
	for err == nil {
		var msg []byte
		if msg, err = c.readFrame(l.cfg.MaxMessage); err == nil {
			c.silentFor.Store(busy) // nothing is read meanwhile
			l.cfg.Deliver(msg)
			c.silentFor.Store(0)
			c.idleFor.Store(0)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !errors.Is(err, io.EOF) && !c.retired && !l.closed {
		l.count.inc(linksBroken)
		l.reject(err, "stream: connection broke", "peer", c.peer)
	}
	k := l.links[c.peer]
	if k != nil && k.conn == c {
		l.unlink(k)
		l.forget(k)
	}
	if k != nil && k.busy == c && errors.Is(err, io.EOF) {
		c.retired, c.over = true, true // who has said all still reads: let the write come to its end
		return
	}
	l.shut(c)
}

// shut closes a connection and forgets it. l.mu is held.
func (l *Links) shut(c *conn) {
	_ = c.Close()
	delete(l.conns, c.Conn)
	if c.unguard != nil {
		c.unguard()
	}
}
