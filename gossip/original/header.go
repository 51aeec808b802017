package original

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/streamio"
)

// maxSources limits the clock in a peer's header, whose decoded entries can be ten times the size of
// their JSON. With the source names that nodes and the npm module choose, a header reaches MaxLine
// first.
const maxSources = 500_000

var errNoHeader = errors.New("original: the peer did not begin with a header, which SyncConfig.Header requires")

// checksHeader reports whether cfg.Header must accept a header before any update passes. The only
// exception is a dump that is written to a file or a buffer, where no peer exists.
func checksHeader(rw io.ReadWriter, cfg SyncConfig) bool {
	_, isBuffer := rw.(*bytes.Buffer)
	noPeer := cfg.WriteOnly && (isBuffer || streamio.IsFile(rw))
	return cfg.Header != nil && !noPeer
}

// awaitsCheck reports whether SyncConfig.Header has yet to accept the peer.
func (s *session) awaitsCheck() bool { return s.checked && !s.hasHeader() }

// hasHeader reports whether the peer's header has been accepted.
func (s *session) hasHeader() bool {
	select {
	case <-s.headerDone:
		return true
	default:
		return false
	}
}

// handleHeader handles a header from the peer. Only the first one has an effect.
func (s *session) handleHeader(line []byte) error {
	raw, err := splitHeader(line)
	if err != nil || s.hasHeader() {
		return err
	}
	clock, err := decodeClock(raw.clock)
	if err != nil {
		return err
	}
	s.identify(string(raw.dump) == "true")
	if s.cfg.Header != nil {
		header := SyncHeader{ID: unquote(raw.id), Clock: maps.Clone(clock), Metadata: bytes.Clone(raw.meta)}
		if err := s.cfg.Header(header); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for source, at := range s.peerClock {
		clock[source] = max(at, clock[source])
	}
	s.peerClock = clock
	close(s.headerDone)
	return nil
}

// rawHeader holds the fields of a header as parts of its line. The id is always a JSON string.
type rawHeader struct {
	id, clock, meta, dump json.RawMessage
}

// splitHeader finds the fields of a header. It avoids json.Unmarshal, which allocates up to ten
// times the size of a string that is not valid UTF-8.
func splitHeader(line []byte) (rawHeader, error) {
	if !json.Valid(line) {
		err := json.Unmarshal(line, new(struct{})) // decodes nothing, but describes the syntax error
		return rawHeader{}, fmt.Errorf("original: cannot decode the peer's header: %w", err)
	}
	h := rawHeader{id: json.RawMessage(`""`)}
	for key, value := range members(line) {
		switch name := unquote(key); {
		case strings.EqualFold(name, "id") && !isNull(value):
			h.id = value
		case strings.EqualFold(name, "clock"):
			h.clock = value
		case strings.EqualFold(name, "meta"):
			h.meta = value
		case strings.EqualFold(name, "dump"):
			h.dump = value
		}
	}
	if h.id[0] != '"' {
		return rawHeader{}, fmt.Errorf("original: the id in the peer's header must be a string, got %.80s", h.id)
	}
	if h.clock == nil || isNull(h.clock) {
		return rawHeader{}, errors.New("original: the peer's header has no clock")
	}
	return h, nil
}

// decodeClock decodes the clock of a header. As in the npm module, a value other than an object
// counts as empty, and a timestamp of 0 or null counts as absent.
func decodeClock(object json.RawMessage) (map[string]float64, error) {
	n := countMembers(object)
	if n > maxSources {
		return nil, fmt.Errorf("original: the clock in the peer's header has %d sources, which exceeds the limit of %d", n, maxSources)
	}
	clock := make(map[string]float64, n)
	for source, value := range members(object) {
		if at, ok := parseNumber(value); ok && at != 0 {
			clock[unquote(source)] = at
		}
	}
	return clock, nil
}

func (s *session) sendHeader(w *bufio.Writer) error {
	header := struct {
		ID    string          `json:"id"`
		Clock json.RawMessage `json:"clock"`
		Meta  any             `json:"meta,omitempty"`
		Dump  bool            `json:"dump,omitempty"` // the writer reads nothing
	}{Meta: s.cfg.Metadata, Dump: !s.reads()}
	id, heads := s.doc.heads()
	clock, err := encodeObject(heads)
	var line []byte
	if err == nil {
		header.ID, header.Clock = id, clock
		line, err = encode(header)
	}
	if err != nil {
		return fmt.Errorf("original: cannot encode the header: %w", err)
	}
	if _, err := w.Write(append(appendASCII(nil, line), '\n')); err != nil {
		return err
	}
	return w.Flush()
}

// heads returns this node's source name, and the latest timestamp of each source.
func (d *document) heads() (id string, heads map[string]float64) {
	defer d.host.RUnlock(d.host.RLock())
	heads = make(map[string]float64, len(d.sources))
	for source, l := range d.sources {
		heads[source] = l.time
	}
	return d.self.Self().String(), heads
}
