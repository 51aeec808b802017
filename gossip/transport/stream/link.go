package stream

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"
)

// link is the state for one peer. All fields are guarded by Links.mu.
type link struct {
	peer  string
	queue []outgoing // messages to write, oldest first
	bytes int        // total size of queue
	used  time.Time

	conn *conn  // the connection to write to; may be nil
	life uint64 // identifies conn; see transport.Link.Life
	kept bool   // requested with Keep
	told bool   // Links has reported the link as busy
	beat bool   // a heartbeat is due

	idleFor   int // ticks since a message was written
	restedFor int // ticks since any frame was written

	writing bool          // a writer is running
	busy    *conn         // the connection of the write in progress
	batch   []outgoing    // the messages of that write; only the writer modifies it
	idle    chan struct{} // closed when the writer exits; nil unless Flush is waiting

	dialing bool
	failed  uint64        // number of failed dials
	pause   time.Duration // after the last failed dial
	retry   time.Time     // earliest time of the next dial
	news    chan struct{} // capacity 1; tells the writer that conn or failed has changed
}

// outgoing is a queued message.
type outgoing struct {
	msg    []byte
	size   int                   // an upper bound
	encode func(b []byte) []byte // if not nil, produces the message instead of msg
}

// maxBatchBytes limits the size of the messages that are written together, unless there is only
// one.
const writeBytes = 256 << 10

// maxDirectBytes is the largest message that Send writes itself. For small messages, handing over
// to a goroutine costs a large part of what the write does.
const nowBytes = 4 << 10

// link returns the link to a peer, creating it if necessary. It returns nil if there is no room.
// The caller holds l.mu.
func (l *Links) link(peer string) *link {
	k := l.links[peer]
	if k == nil && (len(l.links) < l.cfg.MaxLinks || l.evictLink()) {
		k = &link{peer: peer, news: make(chan struct{}, 1)}
		l.links[peer] = k
	}
	return k
}

// evictLink removes an idle link, and reports whether there was one. It prefers non-members, and
// then the least recently used. The caller holds l.mu.
func (l *Links) evictLink() bool {
	var victim *link
	known := false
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

// runWriter writes a link's messages and heartbeats until none are left.
func (l *Links) writeTo(k *link) {
	for {
		if !l.connect(k) {
			l.abandon(k)
		}
		size, over := l.take(k)
		switch {
		case over:
			return
		case k.busy == nil: // the connection just broke
		case l.isCut(k):
			l.wrote(k, size, errCut)
		default:
			size, err := k.busy.writeAll(k.batch) // only the writer modifies k.active
			l.wrote(k, size, err)
		}
	}
}

// writeNow writes the only queued message without blocking, and starts a writer for anything that
// is left. The caller holds l.mu, which writeNow releases during the write.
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

// writeRest finishes the write that writeNow began, and continues as the link's writer.
func (l *Links) writeRest(k *link, size int) {
	l.wrote(k, size, k.busy.flushSealed())
	l.writeTo(k)
}

var errCut = errors.New("connection cut by Config.IsCut")

func (l *Links) isCut(k *link) bool { return l.cfg.IsCut != nil && l.cfg.IsCut(k.peer) }

// connect waits until there is a connection for the queued messages, dialing if necessary. It
// returns false if the peer cannot be reached.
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

// nextBatch calls beginWrite if there is a connection. It reports done if the writer must exit.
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

// stopIfIdle marks the writer as finished if there is nothing to write, and reports whether it did.
// The caller holds l.mu.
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

// beginWrite moves the oldest messages to k.batch, sets k.active, and returns the batch's size. The
// caller holds l.mu.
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

// endWrite records the result of a write to k.active, and closes or retires the connection if that
// had to wait for the write.
func (l *Links) wrote(k *link, size int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.note(k, size, err)
}

// endWriteLocked is like endWrite, but the caller holds l.mu.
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
		l.shut(c) // stops its reader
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

// countDropped counts and logs messages that could not be written.
func (l *Links) dropped(k *link, messages int) {
	l.count.add(dropSendFailed, messages)
	name := counterNames[dropSendFailed]
	l.lines.Limited(name, slog.LevelDebug, "stream: dropped messages that could not be sent", "peer", k.peer, "messages", messages, "counter", name)
}

// dropQueue drops the messages for a peer that cannot be reached.
func (l *Links) abandon(k *link) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed && len(k.queue) > 0 {
		l.dropped(k, len(k.queue))
	}
	k.queue, k.bytes = nil, 0
}

// forget removes a link if it has no state worth keeping. The caller holds l.mu.
func (l *Links) forget(k *link) {
	if k.conn == nil && !k.writing && !k.dialing && !k.kept && k.pause == 0 && l.links[k.peer] == k {
		delete(l.links, k.peer)
	}
}

// wakeWriter wakes the link's writer. The caller holds Links.mu.
func (k *link) tell() {
	select {
	case k.news <- struct{}{}:
	default: // a signal is already pending
	}
}

// attach makes c its peer's connection, or retires it if the existing connection takes precedence.
// In either case, c is read until it ends.
func (l *Links) attach(c *conn) {
	c.press, c.spares = l.press, &l.spares
	c.now, _ = c.Conn.(NowWriter)
	c.idleFor.Store(0) // the handshake is over
	if c.beats {
		c.hearBeat = func(wanted bool) { l.hearBeat(c, wanted) }
	} else {
		c.wanted = !c.dialed // a peer without heartbeats may have dialed in order to keep it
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
	// The delay prevents a tight dial loop if connections keep breaking immediately.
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
			if k.busy != loser { // otherwise its writer retires it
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

// replaces reports whether c takes precedence over old, a connection to the same peer. Both ends
// reach the same result.
func (c *conn) replaces(old *conn, self string) bool {
	if c.dialed == old.dialed || c.instance != old.instance {
		return true // the dialer has abandoned the old one, or the peer is a new process
	}
	return c.dialed == (self < c.peer)
}

// read delivers a connection's messages until it ends.
func (l *Links) read(c *conn) {
	var err error
	for err == nil {
		var msg []byte
		if msg, err = c.readFrame(l.cfg.MaxMessage); err == nil {
			c.silentFor.Store(busy) // nothing is read during Deliver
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
		c.retired, c.over = true, true // the peer is still reading, so let the write finish
		return
	}
	l.shut(c)
}

// closeConn closes a connection and stops tracking it. The caller holds l.mu.
func (l *Links) shut(c *conn) {
	_ = c.Close()
	delete(l.conns, c.Conn)
	if c.unguard != nil {
		c.unguard()
	}
}
