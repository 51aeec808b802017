package kvtest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// Client replaces http.DefaultClient, whose connections are closed whenever a parallel test
// closes an httptest.Server. It does not limit how long a response body lasts, so it suits streams.
var Client = &http.Client{Transport: &http.Transport{ResponseHeaderTimeout: gossiptest.Timeout}}

// Do sends a request with the given header names and values, and returns the response.
func Do(t *testing.T, method, url string, body []byte, header ...string) (int, []byte, http.Header) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	req.Host = req.Header.Get("Host")
	resp, err := Client.Do(req)
	if err != nil {
		t.Fatalf("%s %s: %v", method, url, err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s %s: %v", method, url, err)
	}
	return resp.StatusCode, got, resp.Header
}

// WantError checks that a request fails with the given status and an error in JSON.
func WantError(t *testing.T, method, url string, body []byte, status int) {
	t.Helper()
	code, got, head := Do(t, method, url, body)
	var e api.Error
	if err := json.Unmarshal(got, &e); code != status || err != nil || e.Message == "" {
		t.Errorf("%s %.60s = %d %.80q, want %d and an error in JSON", method, url, code, got, status)
	}
	if ct := head.Get("Content-Type"); ct != "application/json" {
		t.Errorf("%s %.60s: Content-Type = %q, want application/json", method, url, ct)
	}
}

// Dial connects to an address or an HTTP URL. The connection lasts until the test ends.
func Dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(addr, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(gossiptest.Timeout))
	return conn
}

// Get sends a GET request over conn, and returns the status and header of the response.
func Get(t *testing.T, conn net.Conn, path, accept string) (int, http.Header, error) {
	t.Helper()
	_ = conn.SetDeadline(time.Now().Add(gossiptest.Timeout))
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\nAccept: %s\r\n\r\n", path, accept); err != nil {
		return 0, nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, resp.Header, err
}

// WantServed checks that a request over conn succeeds.
func WantServed(t *testing.T, what string, conn net.Conn) {
	t.Helper()
	if code, _, err := Get(t, conn, "/healthz", "*/*"); err != nil || code != 200 {
		t.Fatalf("%s: got %d, %v; want 200", what, code, err)
	}
}

// Watch is a client of a watch.
type Watch struct {
	t      *testing.T
	Close  context.CancelFunc // disconnects
	lines  chan string        // closed when the stream ends
	LastID string             // of the last event
}

// Event is an event that a Watch has received.
type Event struct {
	ID, Kind, Data string
	api.Change
}

func (e Event) String() string { return fmt.Sprintf("%s %s=%s", e.Kind, e.Key, e.Value) }

// OpenWatch starts a watch. If id is not empty, the watch resumes after that event.
func OpenWatch(t *testing.T, base, prefix, id string) *Watch {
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
	resp, err := Client.Do(req) //nolint:bodyclose // the goroutine that reads it closes it
	if err != nil {
		t.Fatal(err)
	}
	if ct := resp.Header.Get("Content-Type"); resp.StatusCode != 200 || ct != "text/event-stream" {
		resp.Body.Close()
		t.Fatalf("GET /v1/watch = %d, %s; want 200, text/event-stream", resp.StatusCode, ct)
	}
	c := &Watch{t: t, Close: cancel, lines: make(chan string, 1000), LastID: id}
	go func() {
		defer close(c.lines)
		defer resp.Body.Close()
		for s := bufio.NewScanner(resp.Body); s.Scan(); {
			c.lines <- s.Text()
		}
	}()
	return c
}

// Line returns the next line, or false when the stream has ended. It fails the test at the
// deadline.
func (c *Watch) Line(deadline <-chan time.Time) (string, bool) {
	c.t.Helper()
	select {
	case line, ok := <-c.lines:
		return line, ok
	case <-deadline:
		c.t.Fatal("timed out reading the stream")
		return "", false
	}
}

// WantEnd reads until the stream ends.
func (c *Watch) WantEnd() {
	c.t.Helper()
	deadline := time.After(gossiptest.Timeout)
	for ok := true; ok; {
		_, ok = c.Line(deadline)
	}
}

// WantHeartbeats reads ten heartbeats. At the default interval they would not arrive within the
// timeout.
func (c *Watch) WantHeartbeats() {
	c.t.Helper()
	deadline := time.After(gossiptest.Timeout)
	for n := 0; n < 10; {
		line, ok := c.Line(deadline)
		if !ok {
			c.t.Fatal("the stream has ended")
		}
		if line == ":" {
			n++
		}
	}
}

// Next returns the next event.
func (c *Watch) Next() Event {
	c.t.Helper()
	var e Event
	deadline := time.After(gossiptest.Timeout)
	for {
		line, ok := c.Line(deadline)
		if !ok {
			c.t.Fatal("the stream has ended")
		}
		field, value, _ := strings.Cut(line, ": ")
		switch field {
		case "id":
			e.ID, c.LastID = value, value
		case "event":
			e.Kind = value
		case "data":
			e.Data = value
			if err := json.Unmarshal([]byte(value), &e.Change); err != nil {
				c.t.Fatalf("data %q: %v", value, err)
			}
		case "":
			if e.Kind != "" {
				return e
			}
		}
	}
}

// Want reads events and compares them: "set k=v", "delete k=", "reset =".
func (c *Watch) Want(events ...string) {
	c.t.Helper()
	for _, want := range events {
		if got := c.Next(); got.String() != want {
			c.t.Fatalf("got event %v, want %s", got, want)
		}
	}
}

// WantIdle writes the key mark, and checks that this is the next event.
func (c *Watch) WantIdle(base, mark string) {
	c.t.Helper()
	Do(c.t, "PUT", base+"/v1/kv/"+mark, []byte("mark"))
	c.Want("set " + mark + "=mark")
}
