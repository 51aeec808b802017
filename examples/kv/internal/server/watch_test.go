//go:build long || race

package server

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestWatch(t *testing.T) {
	t.Parallel()
	base, h := serve(t)
	put := func(key, value string) { kvtest.Do(t, "PUT", base+"/v1/kv/"+key, []byte(value)) }
	put("a1", "one")
	put("a2", "")
	put("b", "other")
	begin := time.Now().Add(-time.Second)
	c := kvtest.OpenWatch(t, base, "a", "")
	c.Want("set a1=one", "set a2=")
	put("a3", "x")
	e := c.Next()
	when, err := time.Parse("2006-01-02T15:04:05.000Z", e.Time)
	if e.String() != "set a3=x" || e.ID == "" || e.Node != "alone" || err != nil || when.Before(begin) || when.After(time.Now()) {
		t.Errorf("got event %v with data %s, want set a3=x with an ID, a node, and the time", e, e.Data)
	}
	kvtest.Do(t, "DELETE", base+"/v1/kv/a1", nil)
	if e := c.Next(); e.Kind != "delete" || e.Key != "a1" || strings.Contains(e.Data, "value") {
		t.Errorf("got event %v with data %s, want a delete of a1 without a value", e, e.Data)
	}
	put("b", "not shown")
	put("a2", "y")
	c.Want("set a2=y")
	c.Close()
	gossiptest.Eventually(t, "the stream is detached", func() error { return h.streams.count(1, 1) })

	// The client resumes twice, and the second connection replaces the first.
	put("a2", "z")
	put("a2", "")
	c = kvtest.OpenWatch(t, base, "a", c.LastID)
	d := kvtest.OpenWatch(t, base, "a", e.ID)
	d.Want("delete a1=", "set a2=y")
	if e := d.Next(); e.String() == "set a2=z" { // the two writes may have been coalesced
		d.Want("set a2=")
	}
	c.WantEnd()
	d.WantIdle(base, "a-mark")
	if err := h.streams.count(1, 0); err != nil {
		t.Error(err)
	}
}

// count returns nil if the table has the given numbers of streams and of detached streams.
func (s *streamTable) count(open, detached int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for _, st := range s.open {
		if st.detach == nil {
			n++
		}
	}
	if len(s.open) != open || n != detached {
		return fmt.Errorf("%d streams, of which %d are detached; want %d and %d", len(s.open), n, open, detached)
	}
	return nil
}

func TestWatchUnknownID(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	kvtest.Do(t, "PUT", base+"/v1/kv/k", []byte("v"))
	c := kvtest.OpenWatch(t, base, "", "")
	good := c.Next().ID
	token, _, _ := strings.Cut(good, "-")
	for _, tt := range []struct{ prefix, id string }{
		{"", "nonsense"}, {"", "-"}, {"", token}, {"", token + "-"}, {"", token + "-2"}, {"", token + "--1"},
		{"", "AAAAAAAAAAAAAAAAAAAAAAAAAA-1"}, {"", "1"}, {"k", good}, {"", token + "-18446744073709551616"},
	} {
		d := kvtest.OpenWatch(t, base, tt.prefix, tt.id)
		d.Want("reset =", "set k=v")
		d.Close()
	}
	c.WantIdle(base, "mark") // the first client still has its stream
	// Event 0 replays the stream from its beginning.
	c = kvtest.OpenWatch(t, base, "", token+"-0")
	c.Want("set k=v", "set mark=mark")
}

// A client cannot resume a stream that skips other events than it asks for.
func TestWatchResetsAfterOtherOptions(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	kvtest.Do(t, "PUT", base+"/v1/kv/k", []byte("v"))
	s := eventSource{url: base + "/v1/watch?skip-unchanged"}
	s.connect(t, "set")
	kvtest.OpenWatch(t, base, "", s.id).Want("reset =", "set k=v")
}

// Resuming after an event that is no longer kept starts a new stream.
func TestWatchResetsAfterOldID(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	c := kvtest.OpenWatch(t, base, "", "")
	kvtest.Do(t, "PUT", base+"/v1/kv/k", []byte("0"))
	first := c.Next().ID
	for i := range maxSent + 2 {
		kvtest.Do(t, "PUT", base+"/v1/kv/k", fmt.Append(nil, i))
		c.Want(fmt.Sprint("set k=", i))
	}
	d := kvtest.OpenWatch(t, base, "", first)
	d.Want("reset =", fmt.Sprint("set k=", maxSent+1))
}

// A client that does not read blocks no writer, and then gets the latest values in a number of
// events that is proportional to the number of keys.
func TestWatchSlowClient(t *testing.T) {
	t.Parallel()
	base, h := serve(t)
	c := kvtest.OpenWatch(t, base, "", "")
	kvtest.Do(t, "PUT", base+"/v1/kv/first", nil)
	c.Want("set first=")
	// A detached stream stalls, as it would behind a full socket.
	c.Close()
	gossiptest.Eventually(t, "the stream is detached", func() error { return h.streams.count(1, 1) })
	const rounds, keys = 30, 20
	for i := range rounds {
		for k := range keys {
			kvtest.Do(t, "PUT", fmt.Sprintf("%s/v1/kv/k%02d", base, k), fmt.Append(nil, i))
		}
	}
	d := kvtest.OpenWatch(t, base, "", c.LastID)
	last := map[string]string{}
	n := 0
	for ; len(last) < keys || last[fmt.Sprintf("k%02d", keys-1)] != fmt.Sprint(rounds-1); n++ {
		e := d.Next()
		last[e.Key] = string(e.Value)
	}
	for key, value := range last {
		if value != fmt.Sprint(rounds-1) {
			t.Errorf("%s = %s, want %d", key, value, rounds-1)
		}
	}
	if limit := maxUnsent + 2*keys + 1; n > limit {
		t.Errorf("%d events, want at most %d", n, limit)
	}
}

// The server's timeouts do not apply to a watch.
func TestWatchOutlivesTimeouts(t *testing.T) {
	t.Parallel()
	base, h := serve(t, func(s *Server) {
		const short = 200 * time.Millisecond
		s.http.ReadHeaderTimeout = gossiptest.Timeout
		s.http.ReadTimeout, s.http.WriteTimeout, s.http.IdleTimeout = short, short, short
		s.handler.heartbeat = short / 2
	})
	c := kvtest.OpenWatch(t, base, "", "")
	c.WantHeartbeats() // takes several times as long as the timeouts
	if err := h.keys.Set(t.Context(), "k", []byte("v")); err != nil {
		t.Fatal(err)
	}
	c.Want("set k=v")
}

func TestWatchEndsWhenNodeCloses(t *testing.T) {
	t.Parallel()
	base, h := serve(t)
	c, d := kvtest.OpenWatch(t, base, "", ""), kvtest.OpenWatch(t, base, "", "")
	kvtest.Do(t, "PUT", base+"/v1/kv/last", []byte("v"))
	if err := h.node.Close(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []*kvtest.Watch{c, d} {
		c.Want("set last=v")
		if line, ok := c.Line(time.After(gossiptest.Timeout)); ok {
			t.Errorf("got line %q, want the end of the stream", line)
		}
	}
	gossiptest.Eventually(t, "streams are gone", func() error { return h.streams.count(0, 0) })
	h.beginShutdown()
	kvtest.WantError(t, "GET", base+"/v1/watch", nil, 503)
	if code, body, header := kvtest.Do(t, "HEAD", base+"/v1/watch", nil); code != 503 || len(body) > 0 || header.Get("Content-Type") == "" {
		t.Errorf("HEAD = %d %q, want 503 with a Content-Type and no body", code, body)
	}
}

func TestTooManyStreams(t *testing.T) {
	t.Parallel()
	base, h := serve(t)
	detach := func() {}
	for range h.streams.limit {
		if _, err := h.streams.create(streamConfig{}, detach); err != nil {
			t.Fatal(err)
		}
	}
	kvtest.WantError(t, "GET", base+"/v1/watch", nil, 503)
	for _, st := range h.streams.open {
		h.streams.release(&cursor{stream: st})
		break
	}
	c := kvtest.OpenWatch(t, base, "", "") // evicts the detached stream
	c.WantIdle(base, "k")
	if err := h.streams.count(h.streams.limit, 0); err != nil {
		t.Error(err)
	}
	h.streams.mu.Lock()
	all := slices.Collect(maps.Values(h.streams.open))
	h.streams.mu.Unlock()
	for _, st := range all {
		h.streams.release(&cursor{stream: st})
	}
	if err := h.streams.count(maxDetached, maxDetached); err != nil {
		t.Errorf("after all clients disconnected: %v", err)
	}
}

// eventSource models a browser's EventSource. It gives up on any status but 200 and any other
// content type. When a stream ends, it reconnects after the last retry delay, with the last event
// ID.
type eventSource struct {
	url   string
	retry string
	id    string
	kinds []string // of the events received
}

// connect reads one response, until it ends or has an event of the kind until. It returns false if
// a browser would give up.
func (s *eventSource) connect(t *testing.T, until string) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	defer cancel()
	req := httptest.NewRequestWithContext(ctx, "GET", s.url, nil)
	req.RequestURI = ""
	req.Header.Set("Accept", "text/event-stream")
	if s.id != "" {
		req.Header.Set("Last-Event-ID", s.id)
	}
	resp, err := kvtest.Client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != 200 || resp.Header.Get("Content-Type") != "text/event-stream" {
		return false
	}
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		switch field, value, _ := strings.Cut(lines.Text(), ": "); field {
		case "retry":
			s.retry = value
		case "id":
			s.id = value
		case "event":
			if s.kinds = append(s.kinds, value); value == until {
				return true
			}
		}
	}
	return true
}

// A browser whose watch is refused reconnects, and succeeds once there is room. Other clients get
// an error status.
func TestRefusedWatch(t *testing.T) {
	t.Parallel()
	base, h := serve(t)
	kvtest.Do(t, "PUT", base+"/v1/kv/k", []byte("v"))
	var cursors []*cursor
	for range h.streams.limit {
		cur, err := h.streams.create(streamConfig{}, func() {})
		if err != nil {
			t.Fatal(err)
		}
		cursors = append(cursors, cur)
	}
	s := eventSource{url: base + "/v1/watch"}
	if !s.connect(t, "") || s.retry != "10000" || strings.Join(s.kinds, " ") != "refused" {
		t.Fatalf("refused EventSource = %+v, want a refused event and a retry of 10 s", s)
	}
	code, body, header := kvtest.Do(t, "GET", base+"/v1/watch", nil)
	if code != 503 || header.Get("Retry-After") != "10" || !bytes.Contains(body, []byte(errTooManyStreams.Error())) {
		t.Errorf("refused watch = %d %s, Retry-After %q; want 503, the cause, and 10", code, body, header.Get("Retry-After"))
	}
	h.streams.release(cursors[0])
	if !s.connect(t, "set") || s.retry != "2000" || s.id == "" {
		t.Errorf("accepted EventSource = %+v, want an event ID and a retry of 2 s", s)
	}
	h.beginShutdown()
	if !s.connect(t, "") || s.retry != "10000" {
		t.Errorf("EventSource during shutdown = %+v, want a retry of 10 s", s)
	}
	s.url += "?prefix=%zz"
	if s.connect(t, "") {
		t.Error("a browser would repeat an invalid request forever")
	}
}

// A client that got only the reset event has no keys, so both daemons must send them again.
func TestWatchAfterOnlyReset(t *testing.T) {
	t.Parallel()
	first, _ := serve(t)
	second, _ := serve(t)
	kvtest.Do(t, "PUT", first+"/v1/kv/k", []byte("1"))
	kvtest.Do(t, "PUT", second+"/v1/kv/k", []byte("2"))
	before := kvtest.OpenWatch(t, first, "", "")
	before.Want("set k=1")
	before.Close()

	moved := kvtest.OpenWatch(t, second, "", before.LastID)
	moved.Want("reset =")
	moved.Close()
	if moved.LastID == before.LastID {
		t.Fatalf("after the reset, the last ID is still %s", before.LastID)
	}

	kvtest.OpenWatch(t, first, "", moved.LastID).Want("reset =", "set k=1")
	kvtest.OpenWatch(t, second, "", moved.LastID).Want("set k=2")
}
