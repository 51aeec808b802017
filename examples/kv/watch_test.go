package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// sse is a client of a watch.
type sse struct {
	t      *testing.T
	cancel context.CancelFunc
	lines  chan string // closed when the stream ends
	id     string      // of the last event
}

// sseEvent is an event as a client sees it.
type sseEvent struct {
	id, kind, data string
	changeJSON
}

func (e sseEvent) String() string { return fmt.Sprintf("%s %s=%s", e.kind, e.Key, e.Value) }

// openStream starts a watch. If id is not empty, the watch resumes after that event.
func openStream(t *testing.T, base, prefix, id string) *sse {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, "GET", base+"/v1/watch?prefix="+url.QueryEscape(prefix), nil)
	if err != nil {
		t.Fatal(err)
	}
	if id != "" {
		req.Header.Set("Last-Event-ID", id)
	}
	resp, err := apiClient.Do(req) //nolint:bodyclose // the goroutine that reads it closes it
	if err != nil {
		t.Fatal(err)
	}
	if ct := resp.Header.Get("Content-Type"); resp.StatusCode != 200 || ct != "text/event-stream" {
		resp.Body.Close()
		t.Fatalf("watch = %d, %s", resp.StatusCode, ct)
	}
	c := &sse{t: t, cancel: cancel, lines: make(chan string, 1000), id: id}
	go func() {
		defer close(c.lines)
		defer resp.Body.Close()
		for s := bufio.NewScanner(resp.Body); s.Scan(); {
			c.lines <- s.Text()
		}
	}()
	return c
}

// line returns the next line, or false when the stream has ended. It fails the test at the deadline.
func (c *sse) line(deadline <-chan time.Time) (string, bool) {
	c.t.Helper()
	select {
	case line, ok := <-c.lines:
		return line, ok
	case <-deadline:
		c.t.Fatal("timed out reading the stream")
		return "", false
	}
}

// ends reads until the stream ends.
func (c *sse) ends() {
	c.t.Helper()
	deadline := time.After(gossiptest.Timeout)
	for ok := true; ok; {
		_, ok = c.line(deadline)
	}
}

// heartbeats reads ten heartbeats. At the default interval they would not arrive within the timeout.
func (c *sse) heartbeats() {
	c.t.Helper()
	deadline := time.After(gossiptest.Timeout)
	for beats := 0; beats < 10; {
		line, ok := c.line(deadline)
		if !ok {
			c.t.Fatal("the stream has ended")
		}
		if line == ":" {
			beats++
		}
	}
}

// next returns the next event.
func (c *sse) next() sseEvent {
	c.t.Helper()
	var e sseEvent
	deadline := time.After(gossiptest.Timeout)
	for {
		line, ok := c.line(deadline)
		if !ok {
			c.t.Fatal("the stream has ended")
		}
		field, value, _ := strings.Cut(line, ": ")
		switch field {
		case "id":
			e.id, c.id = value, value
		case "event":
			e.kind = value
		case "data":
			e.data = value
			if err := json.Unmarshal([]byte(value), &e.changeJSON); err != nil {
				c.t.Fatalf("data %q: %v", value, err)
			}
		case "":
			if e.kind != "" {
				return e
			}
		}
	}
}

// want reads events and compares them: "set k=v", "delete k=", "reset =".
func (c *sse) want(events ...string) {
	c.t.Helper()
	for _, want := range events {
		if got := c.next(); got.String() != want {
			c.t.Fatalf("event %v, want %s", got, want)
		}
	}
}

// silent writes the key mark, and checks that this is the next event.
func (c *sse) silent(base, mark string) {
	c.t.Helper()
	call(c.t, "PUT", base+"/v1/kv/"+mark, []byte("mark"))
	c.want("set " + mark + "=mark")
}

func TestWatch(t *testing.T) {
	t.Parallel()
	base, a := serveWith(t, func(*handler, *http.Server) {})
	put := func(key, value string) { call(t, "PUT", base+"/v1/kv/"+key, []byte(value)) }
	put("a1", "one")
	put("a2", "")
	put("b", "other")
	begin := time.Now().Add(-time.Second)
	c := openStream(t, base, "a", "")
	c.want("set a1=one", "set a2=")
	put("a3", "x")
	e := c.next()
	when, err := time.Parse("2006-01-02T15:04:05.000Z", e.Time)
	if e.String() != "set a3=x" || e.id == "" || e.Node != "alone" || err != nil || when.Before(begin) || when.After(time.Now()) {
		t.Errorf("%v: %s", e, e.data)
	}
	call(t, "DELETE", base+"/v1/kv/a1", nil)
	if e := c.next(); e.kind != "delete" || e.Key != "a1" || strings.Contains(e.data, "value") {
		t.Errorf("%v: %s", e, e.data)
	}
	put("b", "not shown")
	put("a2", "y")
	c.want("set a2=y")
	c.cancel()
	gossiptest.Eventually(t, "the stream waits for its client", func() error { return a.streams.count(1, 1) })

	// The client resumes twice, and the second connection replaces the first.
	put("a2", "z")
	put("a2", "")
	c = openStream(t, base, "a", c.id)
	d := openStream(t, base, "a", e.id)
	d.want("delete a1=", "set a2=y")
	if e := d.next(); e.String() == "set a2=z" { // the two writes may have been coalesced
		d.want("set a2=")
	}
	c.ends()
	d.silent(base, "a-mark")
	if err := a.streams.count(1, 0); err != nil {
		t.Error(err)
	}
}

// count returns nil if the table has the given numbers of streams and of detached streams.
func (s *streamTable) count(open, parked int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for _, st := range s.open {
		if st.detach == nil {
			n++
		}
	}
	if len(s.open) != open || n != parked {
		return fmt.Errorf("%d streams, of which %d wait; want %d and %d", len(s.open), n, open, parked)
	}
	return nil
}

func TestWatchUnknownID(t *testing.T) {
	t.Parallel()
	base, _ := serveAPI(t)
	call(t, "PUT", base+"/v1/kv/k", []byte("v"))
	c := openStream(t, base, "", "")
	good := c.next().id
	token, _, _ := strings.Cut(good, "-")
	for _, tt := range []struct{ prefix, id string }{
		{"", "nonsense"}, {"", "-"}, {"", token}, {"", token + "-"}, {"", token + "-2"}, {"", token + "--1"},
		{"", "AAAAAAAAAAAAAAAAAAAAAAAAAA-1"}, {"", "1"}, {"k", good}, {"", token + "-18446744073709551616"},
	} {
		d := openStream(t, base, tt.prefix, tt.id)
		d.want("reset =", "set k=v")
		d.cancel()
	}
	c.silent(base, "mark") // the first client still has its stream
	// Event 0 replays the stream from its beginning.
	c = openStream(t, base, "", token+"-0")
	c.want("set k=v", "set mark=mark")
}

// Resuming after an event that is no longer kept starts a new stream.
func TestWatchResetsAfterOldID(t *testing.T) {
	t.Parallel()
	base, _ := serveAPI(t)
	c := openStream(t, base, "", "")
	call(t, "PUT", base+"/v1/kv/k", []byte("0"))
	first := c.next().id
	for i := range maxSent + 2 {
		call(t, "PUT", base+"/v1/kv/k", fmt.Append(nil, i))
		c.want(fmt.Sprint("set k=", i))
	}
	d := openStream(t, base, "", first)
	d.want("reset =", fmt.Sprint("set k=", maxSent+1))
}

// A client that does not read blocks no writer, and then gets the latest values in a number of
// events that is proportional to the number of keys.
func TestWatchSlowClient(t *testing.T) {
	t.Parallel()
	base, a := serveWith(t, func(*handler, *http.Server) {})
	c := openStream(t, base, "", "")
	call(t, "PUT", base+"/v1/kv/first", nil)
	c.want("set first=")
	// A detached stream stalls, as it would behind a full socket.
	c.cancel()
	gossiptest.Eventually(t, "the stream waits", func() error { return a.streams.count(1, 1) })
	const rounds, keys = 30, 20
	for i := range rounds {
		for k := range keys {
			call(t, "PUT", fmt.Sprintf("%s/v1/kv/k%02d", base, k), fmt.Append(nil, i))
		}
	}
	d := openStream(t, base, "", c.id)
	last := map[string]string{}
	n := 0
	for ; len(last) < keys || last[fmt.Sprintf("k%02d", keys-1)] != fmt.Sprint(rounds-1); n++ {
		e := d.next()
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
	base, a := serveWith(t, func(a *handler, s *http.Server) {
		s.ReadHeaderTimeout = gossiptest.Timeout
		s.ReadTimeout, s.WriteTimeout, s.IdleTimeout = 200*time.Millisecond, 200*time.Millisecond, 200*time.Millisecond
		a.heartbeat = 100 * time.Millisecond
	})
	c := openStream(t, base, "", "")
	c.heartbeats() // takes several times as long as the timeouts
	if err := a.keys.Set(t.Context(), "k", []byte("v")); err != nil {
		t.Fatal(err)
	}
	c.want("set k=v")
}

func TestHeartbeatFlag(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-heartbeat", "100ms")
	begin := time.Now()
	openStream(t, "http://"+a.http, "", "").heartbeats()
	if took := time.Since(begin); took < 900*time.Millisecond { // the first one is sent immediately
		t.Errorf("ten heartbeats within %v, want one every 100 ms", took)
	}
}

func TestWatchEndsWhenNodeCloses(t *testing.T) {
	t.Parallel()
	base, a := serveWith(t, func(*handler, *http.Server) {})
	c, d := openStream(t, base, "", ""), openStream(t, base, "", "")
	call(t, "PUT", base+"/v1/kv/last", []byte("v"))
	if err := a.node.Close(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []*sse{c, d} {
		c.want("set last=v")
		if line, ok := c.line(time.After(gossiptest.Timeout)); ok {
			t.Errorf("%q after the end", line)
		}
	}
	gossiptest.Eventually(t, "streams are gone", func() error { return a.streams.count(0, 0) })
	a.beginShutdown()
	wantError(t, "GET", base+"/v1/watch", nil, 503)
	if code, body, head := call(t, "HEAD", base+"/v1/watch", nil); code != 503 || len(body) > 0 || head.Get("Content-Type") == "" {
		t.Errorf("HEAD = %d %q", code, body)
	}
}

func TestTooManyStreams(t *testing.T) {
	t.Parallel()
	base, a := serveWith(t, func(*handler, *http.Server) {})
	detach := func() {}
	for range maxStreams {
		if _, err := a.streams.create(model.WatchConfig{}, detach); err != nil {
			t.Fatal(err)
		}
	}
	wantError(t, "GET", base+"/v1/watch", nil, 503)
	for _, st := range a.streams.open {
		a.streams.release(&cursor{stream: st})
		break
	}
	c := openStream(t, base, "", "") // evicts the detached stream
	c.silent(base, "k")
	if err := a.streams.count(maxStreams, 0); err != nil {
		t.Error(err)
	}
	a.streams.mu.Lock()
	all := slices.Collect(maps.Values(a.streams.open))
	a.streams.mu.Unlock()
	for _, st := range all {
		a.streams.release(&cursor{stream: st})
	}
	if err := a.streams.count(maxDetached, maxDetached); err != nil {
		t.Errorf("when all have gone: %v", err)
	}
}
