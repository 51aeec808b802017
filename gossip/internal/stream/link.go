package stream

import (
	"errors"
	"log/slog"
	"slices"
	"time"
)

// link is the state for one peer. All fields are guarded by Links.mu.
type link struct {
	peer     string
	queue    []outgoing // messages to write, oldest first
	bytes    int        // total size of queue
	lastUsed time.Time

	conn         *conn  // the connection to write to; may be nil
	connID       uint64 // identifies conn; see transport.Link.Life
	kept         bool   // requested with Keep
	reportedBusy bool   // Links has reported the link as busy
	heartbeatDue bool   // a heartbeat is due

	idleFor  int // ticks since a message was written
	quietFor int // ticks since any frame was written

	writing bool          // a writer is running
	active  *conn         // the connection of the write in progress
	batch   []outgoing    // the messages of that write; only the writer modifies it
	idle    chan struct{} // closed when the writer exits; nil unless Flush is waiting

	dialing bool
	failed  uint64        // number of failed dials
	backoff time.Duration // after the last failed dial
	retry   time.Time     // earliest time of the next dial
	delay   *time.Timer   // the latest dial waits for it; may be nil
	wake    chan struct{} // capacity 1; tells the writer that conn or failed has changed
}

// isUnused reports whether the link has no connection, and none is being opened.
func (k *link) isUnused() bool { return k.conn == nil && !k.dialing && !k.writing }

// isOnDemand reports whether this node has opened the link, or is opening it, and neither end keeps it.
func (k *link) isOnDemand() bool {
	if k.conn == nil {
		return !k.kept && !k.isUnused()
	}
	return !k.kept && k.conn.dialed && !k.conn.wanted
}

// outgoing is a queued message.
type outgoing struct {
	msg    []byte
	size   int                   // an upper bound
	encode func(b []byte) []byte // if not nil, produces the message instead of msg

	packetFor *instance // if not nil, msg is a packet for this process
}

// maxBatchBytes limits the size of the messages that are written together, unless there is only
// one.
const maxBatchBytes = 256 << 10

// maxDirectBytes is the largest message that Send writes itself. For small messages, handing over
// to a goroutine costs a large part of what the write does.
const maxDirectBytes = 4 << 10

// link returns the link to a peer, creating it if necessary. It returns nil if there is no room.
// The caller holds l.mu.
func (l *Links) link(peer string) *link {
	if k := l.links[peer]; k != nil {
		return k
	}
	if len(l.links) >= l.cfg.MaxLinks {
		if evicted := l.evictLink(); !evicted {
			return nil
		}
	}
	k := &link{peer: peer, wake: make(chan struct{}, 1)}
	l.links[peer] = k
	return k
}

// evictLink removes an idle link, and reports whether there was one. It prefers non-members, and
// then the least recently used. The caller holds l.mu.
func (l *Links) evictLink() bool {
	var victim *link
	victimIsMember := false
	for _, k := range l.links {
		if k.writing || k.dialing || k.kept {
			continue
		}
		member := l.cfg.IsMember == nil || l.cfg.IsMember(k.peer)
		firstNonMember := victimIsMember && !member
		idleLonger := victim != nil && victimIsMember == member && k.lastUsed.Before(victim.lastUsed)
		if victim == nil || firstNonMember || idleLonger {
			victim, victimIsMember = k, member
		}
	}
	if victim == nil {
		return false
	}
	delete(l.links, victim.peer)
	if c := victim.conn; c != nil {
		l.count.inc(linksEvicted)
		c.retired = true
		l.detach(victim)
		l.wg.Go(c.retire)
	}
	return true
}

// maxOnDemand is the number of links that a node opens on demand before new ones replace old ones.
// Gossip goes to random peers, and would otherwise connect all pairs.
const maxOnDemand = 32

// makeRoomOnDemand reports whether there is room to open a link on demand. If necessary, it closes the
// least recently used one, provided that it has been idle for minIdle. The caller holds l.mu.
func (l *Links) makeRoomOnDemand(minIdle time.Duration) bool {
	var victim *link
	n := 0
	for _, k := range l.links {
		if !k.isOnDemand() {
			continue
		}
		n++
		if !k.writing && !k.dialing && (victim == nil || k.lastUsed.Before(victim.lastUsed)) {
			victim = k
		}
	}
	if n < maxOnDemand {
		return true
	}
	if victim == nil || time.Since(victim.lastUsed) < minIdle {
		return false
	}
	l.retireConn(victim)
	l.forget(victim)
	return true
}

// runWriter writes a link's messages and heartbeats until none are left.
func (l *Links) runWriter(k *link) {
	for {
		if !l.connect(k) {
			l.dropQueue(k)
		}
		size, done := l.nextBatch(k)
		switch {
		case done:
			return
		case k.active == nil: // the connection just broke
		case l.isCut(k):
			l.endWrite(k, size, errCut)
		default:
			size, err := k.active.writeAll(k.batch) // only the writer modifies k.active
			l.endWrite(k, size, err)
		}
	}
}

// writeNow writes the only queued message without blocking, and starts a writer for anything that
// is left. The caller holds l.mu, which writeNow releases during the write.
func (l *Links) writeNow(k *link) {
	l.wg.Add(1)
	defer l.wg.Done()
	size := l.beginWrite(k)
	l.mu.Unlock()
	left, err := false, errCut
	if !l.isCut(k) {
		left, err = k.active.writeNow(k.batch[0].msg)
	}
	l.mu.Lock()
	if left {
		l.wg.Go(func() { l.writeRest(k, size) })
		return
	}
	l.endWriteLocked(k, size, err)
	if !l.stopIfIdle(k) {
		l.wg.Go(func() { l.runWriter(k) })
	}
}

// writeRest finishes the write that writeNow began, and continues as the link's writer.
func (l *Links) writeRest(k *link, size int) {
	l.endWrite(k, size, k.active.flushEncrypted())
	l.runWriter(k)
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
		case <-k.wake:
		case <-l.ctx.Done():
		}
		l.mu.Lock()
	}
	return true
}

// nextBatch calls beginWrite if there is a connection. It reports done if the writer must exit.
func (l *Links) nextBatch(k *link) (size int, done bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.stopIfIdle(k):
		return 0, true
	case k.conn == nil:
		return 0, false
	}
	return l.beginWrite(k), false
}

// stopIfIdle marks the writer as finished if there is nothing to write, and reports whether it did.
// The caller holds l.mu.
func (l *Links) stopIfIdle(k *link) bool {
	if !l.closed && (len(k.queue) > 0 || (k.heartbeatDue && k.conn != nil)) {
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
func (l *Links) beginWrite(k *link) (size int) {
	n := 0
	for ; n < len(k.queue) && (n == 0 || size+k.queue[n].size <= maxBatchBytes); n++ {
		size += k.queue[n].size
	}
	k.batch = append(k.batch, k.queue[:n]...)
	k.queue = append(k.queue[:0], k.queue[n:]...)
	clear(k.queue[len(k.queue) : len(k.queue)+n])
	k.bytes -= size
	k.active = k.conn
	if n > 0 {
		k.idleFor = 0
	}
	k.quietFor = 0

	hasMessage := slices.ContainsFunc(k.batch, k.conn.carries)
	if hasMessage || k.heartbeatDue {
		k.conn.owesAnswer.Store(false)
	}
	if hasMessage {
		k.conn.awaitsAnswer.Store(true)
	}
	if k.heartbeatDue {
		k.heartbeatDue = false
		k.conn.appendHeartbeat(k.kept)
	}
	if k.reportedBusy && len(k.queue) == 0 {
		k.reportedBusy = false
		l.notifyChanged()
	}
	return size
}

// endWrite records the result of a write to k.active, and closes or retires the connection if that
// had to wait for the write.
func (l *Links) endWrite(k *link, size int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endWriteLocked(k, size, err)
}

// endWriteLocked is like endWrite, but the caller holds l.mu.
func (l *Links) endWriteLocked(k *link, size int, err error) {
	c, messages := k.active, countMessages(k.batch)
	clear(k.batch)
	k.active, k.batch = nil, k.batch[:0]
	if err != nil {
		if messages > 0 {
			l.countDropped(k, messages)
		}
		if k.conn == c {
			l.detach(k)
		}
		l.closeConn(c) // stops its reader
		return
	}
	l.count.add(streamsOut, messages)
	l.count.add(streamBytesOut, size)
	if k.conn == c && c.needsRekey(l.rekeyAfter) {
		c.retired = true
		l.detach(k)
	}
	switch {
	case c.readerDone:
		l.closeConn(c)
	case c.retired:
		l.wg.Go(c.retire)
	}
}

// countDropped counts and logs messages that could not be written.
func (l *Links) countDropped(k *link, messages int) {
	l.count.add(dropSendFailed, messages)
	name := counterNames[dropSendFailed]
	l.logs.Limited(name, slog.LevelDebug, "stream: dropped messages that could not be sent", "peer", k.peer, "messages", messages, "counter", name)
}

// dropQueue drops the messages for a peer that cannot be reached.
func (l *Links) dropQueue(k *link) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := countMessages(k.queue); n > 0 && !l.closed {
		l.countDropped(k, n)
	}
	k.queue, k.bytes = nil, 0
}

// forget removes a link if it has no state worth keeping. The caller holds l.mu.
func (l *Links) forget(k *link) {
	if k.conn == nil && !k.writing && !k.dialing && !k.kept && k.backoff == 0 && l.links[k.peer] == k {
		delete(l.links, k.peer)
	}
}

// expireBackoff forgets an unreachable peer that has not been dialed for some time. Its name may never be used
// again. The caller holds l.mu.
func (l *Links) expireBackoff(k *link) {
	if k.isUnused() && time.Since(k.retry) > l.cfg.Timeout {
		k.backoff = 0
		l.forget(k)
	}
}

// wakeWriter wakes the link's writer. The caller holds Links.mu.
func (k *link) wakeWriter() {
	select {
	case k.wake <- struct{}{}:
	default: // a signal is already pending
	}
}
