package original

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/streamio"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// syncMarker is the message that follows the initial updates.
const syncMarker = "SYNC"

// flushTimeout is how long a session that has failed to read lets its writer finish a message.
const flushTimeout = time.Second

// A session is one connection to a peer. One goroutine reads, and another writes.
type session struct {
	doc  *document
	rw   io.ReadWriter
	cfg  SyncConfig
	stop context.CancelFunc // stops the writer

	stream *streamio.Stream // all reads and writes of rw go through it
	isDump chan bool        // capacity 1: whether the other end is a dump, once that is known

	checked    bool          // no updates pass in either direction until cfg.Header has accepted the peer
	headerDone chan struct{} // closed when the peer's header has been accepted

	mu        sync.Mutex
	peerClock map[string]float64 // the latest timestamp that the peer has from each source
	sent      bool               // the initial updates and the SYNC marker were sent
	received  bool               // the peer's SYNC marker has arrived
	ended     bool               // the reader has finished
}

func newSession(d *document, rw io.ReadWriter, cfg SyncConfig) *session {
	return &session{
		doc: d, rw: rw, cfg: cfg, checked: checksHeader(rw, cfg),
		isDump: make(chan bool, 1), headerDone: make(chan struct{}), peerClock: make(map[string]float64),
	}
}

// reads reports whether the session reads from its stream at all.
func (s *session) reads() bool {
	return s.cfg.Live || !s.cfg.WriteOnly || s.checked
}

// run reads and writes until both halves have ended, or one has failed.
func (s *session) run(ctx context.Context) error {
	runCtx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	s.stream = streamio.New(runCtx, s.rw)
	writing, stop := context.WithCancel(runCtx)
	defer stop()
	s.stop = stop
	written := make(chan struct{})
	go func() {
		defer close(written)
		switch err := s.write(writing); {
		case err != nil && s.cfg.ReadOnly:
			s.markSynced(&s.sent) // the peer has disconnected or does not read
		case err != nil:
			fail(err)
		}
	}()
	if s.reads() {
		if err := s.read(runCtx); err != nil && runCtx.Err() == nil {
			stop()
			streamio.Within(flushTimeout, func() { <-written })
			fail(err)
			<-written
			s.stream.Abort()
			return err
		}
		s.readDone()
	}
	<-written
	err := context.Cause(runCtx) // the first error
	if err != nil {
		s.stream.Abort()
	}
	return err
}

// identify reports whether the other end is a dump. Only the first call matters.
func (s *session) identify(isDump bool) {
	select {
	case s.isDump <- isDump:
	default:
	}
}

// hasPeer reports whether a ReadOnly session may write, because it is not reading a dump. If the type
// of the stream does not determine that, hasPeer waits for the first message.
func (s *session) hasPeer(ctx context.Context) bool {
	switch rw := s.rw.(type) {
	case net.Conn:
		return true
	case *bytes.Buffer:
		return false
	case *os.File: // it may also be a pipe or a terminal
		if streamio.IsFile(rw) {
			return false
		}
	case io.Seeker:
		if _, err := rw.Seek(0, io.SeekCurrent); err == nil {
			return false
		}
	}
	select {
	case isDump := <-s.isDump:
		return !isDump
	case <-ctx.Done():
		return false
	}
}

// awaitSynced waits until the node has caught up with its cluster. It also returns nil if ctx ends.
func (s *session) awaitSynced(ctx context.Context) error {
	if h, ok := s.doc.host.(model.SyncedHost); !ok || h.AwaitSynced(ctx) || ctx.Err() != nil {
		return nil
	}
	return s.stopReason(ctx)
}

// stopReason returns why the host no longer serves the document: the node is closed, or the space
// is detached. Only a write reports which.
func (s *session) stopReason(ctx context.Context) error {
	return s.doc.host.Write(ctx, false, func(*model.Tx) error { return model.ErrDetached })
}

// readDone records that the reader has finished. The writer stops once it has sent the initial
// updates.
func (s *session) readDone() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended = true; s.sent || !s.hasHeader() && !s.cfg.WriteOnly {
		s.stop()
	}
}

// stopsAfterSync reports whether the writer should stop after the initial updates.
func (s *session) stopsAfterSync() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ended || !s.cfg.Live
}

// write sends the header, the updates that the peer lacks, the SYNC marker, and then new updates.
func (s *session) write(ctx context.Context) error {
	if s.cfg.ReadOnly && !s.hasPeer(ctx) {
		s.markSynced(&s.sent)
		return nil
	}
	if s.cfg.WriteOnly { // first, so that the header's clock is complete too
		if err := s.awaitSynced(ctx); err != nil || ctx.Err() != nil {
			return err
		}
	}
	w := bufio.NewWriterSize(s.stream, 64<<10)
	if err := s.sendHeader(w); err != nil {
		return err
	}
	if !s.cfg.WriteOnly || s.checked {
		select {
		case <-s.headerDone:
		case <-ctx.Done():
			return nil
		}
	}
	if s.cfg.ReadOnly {
		return s.sendSynced(w)
	}
	if err := s.awaitSynced(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	t := &watcher{doc: s.doc}
	for range s.doc.host.Watch(ctx, t) {
		for _, e := range t.next() {
			if err := s.send(w, e); err != nil {
				return err
			}
		}
		if !t.first {
			if err := w.Flush(); err != nil {
				return err
			}
			continue
		}
		if err := s.sendSynced(w); err != nil || s.stopsAfterSync() {
			return err
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return s.stopReason(ctx) // the host ended the watch
}

func (s *session) sendSynced(w *bufio.Writer) error {
	if _, err := w.WriteString("\"" + syncMarker + "\"\n"); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	s.markSynced(&s.sent)
	return nil
}

// markSynced sets s.sent or s.received. When that completes the initial exchange, it calls
// SyncConfig.InSync and, unless the session is live, closes the stream for writing.
func (s *session) markSynced(half *bool) {
	s.mu.Lock()
	before := s.inSync()
	*half = true
	after := s.inSync()
	s.mu.Unlock()
	if before || !after {
		return
	}
	if s.cfg.InSync != nil {
		s.cfg.InSync()
	}
	if c, ok := s.rw.(closeWriter); ok && !s.cfg.Live {
		_ = c.CloseWrite() // if this fails, so does the next Read
	}
}

// A closeWriter is a stream that can be half-closed. The peer then closes its half too, and no data
// in flight is lost.
type closeWriter interface{ CloseWrite() error }

// inSync reports whether the initial exchange is complete. The caller holds s.mu.
func (s *session) inSync() bool {
	return s.sent && (s.received || s.cfg.WriteOnly)
}

// send sends an update, unless the peer already has it.
func (s *session) send(w *bufio.Writer, e *entry) error {
	if !s.advancePeer(e.source, e.time) {
		return nil
	}
	if _, err := w.Write(appendASCII(w.AvailableBuffer(), e.update.Value)); err != nil {
		return err
	}
	return w.WriteByte('\n')
}

// advancePeer records that the peer has an update, and reports whether it lacked the update before.
func (s *session) advancePeer(source string, time float64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at, ok := s.peerClock[source]; ok && at >= time {
		return false
	}
	s.peerClock[source] = time
	return true
}
