package original

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// MaxLine is the maximum size, in bytes, of one message from a peer. A longer message ends Sync
// with an error. An escaped non-ASCII character counts with its size in UTF-8. The longest message
// is often the header, which lists every source.
const MaxLine = 16 << 20

var errLongLine = fmt.Errorf("original: the peer sent a line of more than %d bytes", MaxLine)

// maxBatch is the maximum number of a peer's updates that are written in one transaction.
const maxBatch = 64

// read receives the peer's messages until the stream ends or no more are needed.
func (s *session) read(ctx context.Context) error {
	r := bufio.NewReaderSize(s.stream, 64<<10)
	var batch []update
	for {
		line, err := readLine(r)
		if err != nil && !errors.Is(err, io.EOF) {
			if s.cfg.WriteOnly && !s.awaitsCheck() && !errors.Is(err, errLongLine) {
				return nil // a write-only stream, such as a file, need not be readable
			}
			return err
		}
		line = bytes.TrimSpace(line)
		u, ok, lineErr := s.handleLine(line)
		if lineErr != nil {
			return lineErr
		}
		if s.cfg.WriteOnly && !s.cfg.Live && s.hasHeader() {
			return nil // only the header was needed
		}
		if ok || s.hasHeader() || string(line) == `"`+syncMarker+`"` {
			s.identify(false) // unless the header has said that this is a dump
		}
		if ok {
			batch = append(batch, u)
		}
		if !ok || err != nil || len(batch) == maxBatch || !hasLine(r) {
			if lineErr := s.store(ctx, batch); lineErr != nil {
				return lineErr
			}
			batch = batch[:0]
		}
		if string(line) == `"`+syncMarker+`"` {
			s.markSynced(&s.received)
			if _, ok := s.rw.(closeWriter); !ok && !s.cfg.Live {
				return nil
			}
		}
		if err != nil {
			return s.checkEOF()
		}
	}
}

// checkEOF returns an error if the peer ended the stream too early.
func (s *session) checkEOF() error {
	if s.awaitsCheck() {
		return fmt.Errorf("%w: %w", errNoHeader, io.ErrUnexpectedEOF)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.received || s.cfg.WriteOnly {
		return nil
	}
	return fmt.Errorf("original: the peer ended the stream before sending all of its updates: %w", io.ErrUnexpectedEOF)
}

// readLine returns the next line, which is valid until the next call. At the end of the stream, it
// returns the remaining bytes and io.EOF.
func readLine(r *bufio.Reader) ([]byte, error) {
	line, err := r.ReadSlice('\n')
	if !errors.Is(err, bufio.ErrBufferFull) {
		return line, err
	}
	all := bytes.Clone(line)
	for errors.Is(err, bufio.ErrBufferFull) {
		line, err = r.ReadSlice('\n')
		if len(all)+len(line) > cap(all) {
			// append grows by a quarter at a time, which would allocate five times the line.
			size := 2 * cap(all)
			if size >= MaxLine {
				size = MaxLine + r.Size()
			}
			all = append(make([]byte, 0, size), all...)
		}
		if all = append(all, line...); len(all) > MaxLine {
			all = unescape(all)
		}
		if len(all) > MaxLine {
			return nil, errLongLine
		}
	}
	return all, err
}

// hasLine reports whether r has buffered a complete line.
func hasLine(r *bufio.Reader) bool {
	b, _ := r.Peek(r.Buffered())
	return bytes.IndexByte(b, '\n') >= 0
}

// handleLine handles one message. If it is an update to store, handleLine returns it with ok set.
// Like the npm module, it ignores valid JSON that has no meaning in the protocol.
func (s *session) handleLine(line []byte) (u update, ok bool, err error) {
	switch {
	case len(line) == 0:
		return update{}, false, nil
	case s.awaitsCheck() && (line[0] == '[' || string(line) == `"`+syncMarker+`"`):
		return update{}, false, fmt.Errorf("%w: got %#.80q", errNoHeader, line)
	case line[0] == '[':
		if u, err = parsePeerLine(line); errors.Is(err, errInvalidUpdate) || err == nil && s.cfg.WriteOnly {
			return update{}, false, nil
		}
		if err == nil {
			s.advancePeer(u.source, u.time)
			return u, true, nil
		}
	case line[0] == '{':
		return update{}, false, s.handleHeader(line)
	case json.Valid(line):
		return update{}, false, nil
	}
	return update{}, false, fmt.Errorf("original: the peer does not speak the protocol: %.80q is not JSON", line)
}

// store writes a batch of the peer's updates. If that fails, it retries them one at a time, so that
// the error can identify the refused update.
func (s *session) store(ctx context.Context, batch []update) error {
	if len(batch) > 1 && s.doc.receive(ctx, batch) == nil {
		return nil
	}
	for i, u := range batch {
		err := s.doc.receive(ctx, batch[i:i+1])
		if err == nil {
			continue
		}
		err = fmt.Errorf("original: cannot accept the update from %.80q with timestamp %v: %w", u.source, u.time, err)
		if ctx.Err() == nil && s.cfg.Refused != nil {
			err = s.cfg.Refused(err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
