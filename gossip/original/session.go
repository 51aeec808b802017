package original

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// synced is the message that says: you have all that I had.
const synced = "SYNC"

// session is one connection to a peer: one half reads, and one writes.
type session struct {
	doc  *document
	rw   io.ReadWriter
	cfg  SyncConfig
	stop context.CancelFunc // ends what is sent

	greeted chan struct{} // closed when the peer's header is here

	mu       sync.Mutex
	heard    map[string]float64 // of each source the latest update that the peer has
	sent     bool               // all that was here when the peer's header came
	received bool               // all that the peer had
	ended    bool               // the peer sends nothing more
}

func newSession(d *document, rw io.ReadWriter, cfg SyncConfig) *session {
	return &session{doc: d, rw: rw, cfg: cfg, greeted: make(chan struct{}), heard: make(map[string]float64)}
}

// run reads and writes until both halves have ended, or one has failed.
func (s *session) run(ctx context.Context) error {
	all, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	if c, ok := s.rw.(io.Closer); ok {
		defer context.AfterFunc(all, func() { c.Close() })()
	}
	writing, stop := context.WithCancel(all)
	defer stop()
	s.stop = stop
	written := make(chan struct{})
	go func() {
		defer close(written)
		switch err := s.write(writing); {
		case err != nil && s.cfg.ReadOnly:
			s.note(&s.sent) // there is nobody to tell: it is a file, or the peer is gone
		case err != nil:
			fail(err)
		}
	}()
	if s.cfg.Live || !s.cfg.WriteOnly {
		if err := s.read(all); err != nil {
			fail(err)
		}
		s.end()
	}
	<-written
	return context.Cause(all) // the first thing that went wrong
}

// end notes that the peer sends nothing more: what it lacks is sent, and nothing after that.
func (s *session) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended = true; s.sent || !s.isGreeted() && !s.cfg.WriteOnly {
		s.stop()
	}
}

// isOver reports whether nothing is to be sent after what the peer lacked.
func (s *session) isOver() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ended || !s.cfg.Live
}

// write sends the header, the history that the peer lacks, and then what is new.
func (s *session) write(ctx context.Context) error {
	w := bufio.NewWriterSize(s.rw, 64<<10)
	if err := s.sendHeader(w); err != nil {
		return err
	}
	if !s.cfg.WriteOnly {
		select {
		case <-s.greeted:
		case <-ctx.Done():
			return nil
		}
	}
	if s.cfg.ReadOnly {
		return s.sendSynced(w) // it has nothing that the peer is to have
	}
	t := &tail{doc: s.doc}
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
		if err := s.sendSynced(w); err != nil || s.isOver() {
			return err
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	// The watch has ended by itself: the node is closed, or the space detached. A write tells.
	return s.doc.host.Write(ctx, false, func(*model.Tx) error { return model.ErrDetached })
}

func (s *session) sendHeader(w *bufio.Writer) error {
	header := struct {
		ID    string             `json:"id"`
		Clock map[string]float64 `json:"clock"`
		Meta  any                `json:"meta,omitempty"`
	}{Meta: s.cfg.Metadata}
	header.ID, header.Clock = s.doc.heads()
	line, err := encode(header)
	if err != nil {
		return fmt.Errorf("original: cannot encode the header: %w", err)
	}
	if _, err := w.Write(append(line, '\n')); err != nil {
		return err
	}
	return w.Flush()
}

// heads returns as whom this node writes, and the latest timestamp of each source.
func (d *document) heads() (id string, heads map[string]float64) {
	defer d.host.RUnlock(d.host.RLock())
	heads = make(map[string]float64, len(d.sources))
	for source, l := range d.sources {
		heads[source] = l.time
	}
	return d.self.Self().String(), heads
}

func (s *session) sendSynced(w *bufio.Writer) error {
	if _, err := w.WriteString("\"" + synced + "\"\n"); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	s.note(&s.sent)
	return nil
}

// note notes that one half is in sync. When both are, that may be all there is to do.
func (s *session) note(half *bool) {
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
		_ = c.CloseWrite() // if that fails, so does the next Read
	}
}

// closeWriter is a stream that can tell the peer that nothing more comes. The peer ends its half then,
// too, and nothing is lost of what it still sends.
type closeWriter interface{ CloseWrite() error }

// inSync reports whether the peer was sent all that it is to have, SYNC included, and this node has all
// that it is to take. mu is held.
func (s *session) inSync() bool {
	return s.sent && (s.received || s.cfg.WriteOnly)
}

// send sends an update that the peer does not have.
func (s *session) send(w *bufio.Writer, e *entry) error {
	if !s.learns(e.source, e.time) {
		return nil
	}
	if _, err := w.Write(e.update.Value); err != nil {
		return err
	}
	return w.WriteByte('\n')
}

// learns notes that the peer has an update, and reports whether that is new.
func (s *session) learns(source string, time float64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at, ok := s.heard[source]; ok && at >= time {
		return false
	}
	s.heard[source] = time
	return true
}

// greet takes the peer's header.
func (s *session) greet(line []byte) error {
	var header struct {
		ID    string          `json:"id"`
		Clock json.RawMessage `json:"clock"`
		Meta  json.RawMessage `json:"meta"`
	}
	if err := json.Unmarshal(line, &header); err != nil {
		return fmt.Errorf("original: cannot decode the peer's header: %w", err)
	}
	if len(header.Clock) == 0 || isNull(header.Clock) {
		return errors.New("original: the peer's header has no clock")
	}
	clock := make(map[string]float64)
	var entries map[string]json.RawMessage
	_ = json.Unmarshal(header.Clock, &entries) // what is no object is empty, as for the original
	for source, b := range entries {
		var at float64
		if json.Unmarshal(b, &at) == nil && at != 0 { // 0 and null: nothing, as for the original
			clock[source] = at
		}
	}
	if s.isGreeted() {
		return nil
	}
	if s.cfg.Header != nil {
		if err := s.cfg.Header(SyncHeader{header.ID, clock, header.Meta}); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for source, at := range clock {
		s.heard[source] = max(at, s.heard[source])
	}
	close(s.greeted)
	return nil
}

// isGreeted reports whether the peer's header has come.
func (s *session) isGreeted() bool {
	select {
	case <-s.greeted:
		return true
	default:
		return false
	}
}
