package main

import (
	"bytes"
	"context"
	"debug/buildinfo"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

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
	req := httptest.NewRequestWithContext(t.Context(), "GET", s.url, nil)
	req.RequestURI = ""
	req.Header.Set("Accept", "text/event-stream")
	if s.id != "" {
		req.Header.Set("Last-Event-ID", s.id)
	}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != 200 || resp.Header.Get("Content-Type") != "text/event-stream" {
		return false
	}
	var text bytes.Buffer
	for b := make([]byte, 1); ; {
		if _, err := resp.Body.Read(b); err != nil {
			return true
		}
		if text.Write(b); b[0] != '\n' {
			continue
		}
		line := strings.TrimSpace(text.String())
		text.Reset()
		switch field, value, _ := strings.Cut(line, ": "); field {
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
}

// A browser whose watch is refused reconnects, and succeeds once there is room. Other clients get
// an error status.
func TestRefusedWatch(t *testing.T) {
	t.Parallel()
	base, a := serveWith(t, func(*handler, *http.Server) {})
	call(t, "PUT", base+"/v1/kv/k", []byte("v"))
	var seats []*cursor
	for range maxStreams {
		at, err := a.streams.create(model.WatchConfig{}, func() {})
		if err != nil {
			t.Fatal(err)
		}
		seats = append(seats, at)
	}
	s := eventSource{url: base + "/v1/watch"}
	if !s.connect(t, "") || s.retry != "10000" || strings.Join(s.kinds, " ") != "refused" {
		t.Fatalf("a refused EventSource has %+v, want to come back after 10 s", s)
	}
	code, body, head := call(t, "GET", base+"/v1/watch", nil)
	if code != 503 || head.Get("Retry-After") != "10" || !bytes.Contains(body, []byte(errTooManyStreams.Error())) {
		t.Errorf("a refused program gets %d %s, Retry-After %q", code, body, head.Get("Retry-After"))
	}
	a.streams.release(seats[0])
	if !s.connect(t, "set") || s.retry != "2000" || s.id == "" {
		t.Errorf("with room for it the EventSource has %+v", s)
	}
	a.beginShutdown()
	if !s.connect(t, "") || s.retry != "10000" {
		t.Errorf("at a daemon that is ending the EventSource has %+v", s)
	}
	s.url += "?prefix=%zz"
	if s.connect(t, "") {
		t.Error("a browser would repeat a wrong request for ever")
	}
}

// skewedHost is a node whose clock is too far ahead to write.
type skewedHost struct{ model.Host }

func (skewedHost) RLock() int  { return 0 }
func (skewedHost) RUnlock(int) {}
func (skewedHost) Write(context.Context, bool, func(*model.Tx) error) error {
	return gossip.ErrClock
}

// Writes that fail because of the clock get status 503, and a rate-limited warning.
func TestClockError(t *testing.T) {
	keys := new(model.Map[[]byte])
	if err := keys.Bind(skewedHost{}); err != nil {
		t.Fatal(err)
	}
	var logged output
	_, node := serveAPI(t)
	a := newHandler(node, keys, prometheus.NewRegistry(), slog.New(slog.NewTextHandler(&logged, nil)), defaultHeartbeat)
	t.Cleanup(a.beginShutdown)
	server := httptest.NewServer(a)
	t.Cleanup(server.Close)
	begin := time.Now()
	const requests = 20
	for i := range requests {
		method := []string{"PUT", "DELETE"}[i%2]
		code, body, head := call(t, method, server.URL+"/v1/kv/k", nil)
		if code != 503 || head.Get("Retry-After") != "10" || !bytes.Contains(body, []byte("clock")) {
			t.Fatalf("%s = %d %s, Retry-After %q; want 503, after 10 s", method, code, body, head.Get("Retry-After"))
		}
	}
	most := 1 + int(time.Since(begin)/time.Second)
	lines := logged.tail()
	if n := strings.Count(lines, "\n"); n < 1 || n > most || !strings.Contains(lines, "level=WARN") || !strings.Contains(lines, "clock") {
		t.Errorf("%d requests logged, want 1 to %d lines that name the clock:\n%s", requests, most, lines)
	}
}

func TestVersion(t *testing.T) {
	t.Parallel()
	if binary == "" {
		t.Skip("end-to-end: not with -short") // it runs the program that TestMain builds
	}
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(binary, "-version").CombinedOutput()
	if want := "kv " + info.Main.Version + " " + info.GoVersion + " "; err != nil || !strings.HasPrefix(string(out), want) || strings.Count(string(out), "\n") != 1 {
		t.Errorf("kv -version: %v, %q; want a line that begins with %q", err, out, want)
	}
	var stdout bytes.Buffer
	if code := run(t.Context(), []string{"-version", "more"}, &stdout, io.Discard); code != 2 || stdout.Len() > 0 {
		t.Errorf("kv -version more = %d %q, want 2", code, stdout.String())
	}
}
