package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		// A probe that is in flight when memberlist stops ends after its own timeout.
		goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

// process is a run of the command in the test's process.
type process struct {
	lines  *bufio.Reader
	cancel context.CancelFunc
	status chan int
	stderr bytes.Buffer
}

func startProcess(t *testing.T, args ...string) *process {
	t.Helper()
	p := &process{status: make(chan int, 1)}
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout) // ends a read that would hang
	p.cancel = cancel
	out, in := io.Pipe()
	p.lines = bufio.NewReader(out)
	go func() {
		p.status <- run(ctx, args, in, &p.stderr)
		in.Close()
	}()
	t.Cleanup(func() { p.stop(t) })
	return p
}

// stop ends the run and discards its remaining output.
func (p *process) stop(t *testing.T) {
	if p.cancel(); p.status == nil {
		return
	}
	go io.Copy(io.Discard, p.lines)
	if status := <-p.status; status != 0 {
		t.Errorf("exit status %d, want 0; stderr: %s", status, &p.stderr)
	}
	p.status = nil
}

// readUntil returns the next line of output that contains what.
func (p *process) readUntil(t *testing.T, what string) string {
	t.Helper()
	var all []string
	for {
		line, err := p.lines.ReadString('\n')
		if all = append(all, line); err != nil {
			t.Fatalf("want a line with %q, got %q, %v; stderr: %s", what, all, err, &p.stderr)
		}
		if strings.Contains(line, what) {
			return strings.TrimSpace(line)
		}
	}
}

// Nodes see each other join and leave.
func TestTwoNodes(t *testing.T) {
	a := startProcess(t, "-name", "a", "-role", "web", "-bind", "127.0.0.1:0")
	addr := strings.TrimPrefix(a.readUntil(t, "gossip="), "gossip=")
	a.readUntil(t, "a joined as web")
	b := startProcess(t, "-name", "b", "-role", "db", "-bind", "127.0.0.1:0", "-join", addr)
	a.readUntil(t, "b joined as db")
	b.readUntil(t, "a joined as web")
	b.stop(t)
	a.readUntil(t, "b (db) is gone")
}

// Without -name, the command runs a whole cluster.
func TestCluster(t *testing.T) {
	p := startProcess(t, "-n", "3", "-for", "1m")
	joined := map[string]bool{}
	for len(joined) < 3 {
		fields := strings.Fields(p.readUntil(t, " joined as "))
		joined[strings.Join(fields[1:], " ")] = true
	}
	if !joined["n1 joined as web"] || !joined["n2 joined as web"] || !joined["n3 joined as db"] {
		t.Errorf("got events %v, want n1 and n2 as web, and n3 as db", joined)
	}
}

func TestFlags(t *testing.T) {
	for _, tt := range []struct {
		args   string
		status int
		output string
	}{
		{"-help", 0, "usage: presence"},
		{"a", 2, "position 1"},
		{"-nonsense", 2, "nonsense"},
		{"-n 1", 2, "-n"},
		{"-for -1s", 2, "-for"},
		{"-role web", 2, "-name"},
		{"-name a -n 3", 2, "-n"},
		{"-name a -bind nowhere", 2, "Bind"},
		{"-name a -bind 127.0.0.1:0 -join x,,y", 2, "Join"},
	} {
		var out bytes.Buffer
		status := run(t.Context(), strings.Fields(tt.args), &out, &out)
		if status != tt.status || !strings.Contains(out.String(), tt.output) {
			t.Errorf("%q: status %d, %q, want %d and %q", tt.args, status, &out, tt.status, tt.output)
		}
	}
}

func change(node string, s service) model.PresenceChange[service] {
	return model.PresenceChange[service]{Node: node, Value: s, Replica: clock.Replica{Node: node}}
}

func TestBoard(t *testing.T) {
	now := time.Unix(1000, 0)
	b := newBoard("a", now)
	apply := func(c model.PresenceChange[service], want string) {
		t.Helper()
		if e, ok := b.apply(now, c); ok != (want != "") || ok && e.text != want {
			t.Errorf("%v: %q, %t, want %q", c, e.text, ok, want)
		}
	}
	web := service{"web", 40, now.Add(-time.Minute)}
	apply(change("a", web), "a joined as web")
	apply(change("b", service{"web", 20, now}), "b joined as web")
	apply(change("c\x1b[2J", service{"db", 1000, now}), "c?[2J joined as db")
	busier := change("a", service{"web", 50, web.Since})
	busier.Old, busier.Existed = web, true
	apply(busier, "")
	apply(model.PresenceChange[service]{Node: "b", Gone: true, Existed: true}, "b (web) is gone")
	now = now.Add(3 * time.Second)
	const want = `2 services, as seen by a

node              role              load              up
c?[2J             db                ########## 100 %  3s
a                 web               #####.....  50 %  1m3s
b                 web               gone for 3 s

least busy:  db c?[2J  web a

   0.0s  a joined as web
   0.0s  b joined as web
   0.0s  c?[2J joined as db
   0.0s  b (web) is gone
`
	noColor := &screen{}
	var got strings.Builder
	for _, l := range b.frame(now, 80, 24) {
		fmt.Fprintln(&got, noColor.render(l))
	}
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", got.String(), want)
	}
	for _, l := range b.frame(now.Add(time.Minute), 20, 4) {
		if _, text := splitStyle(l); len(text) > 19 {
			t.Errorf("line %q has more than 19 columns", text)
		}
	}
	if n := len(b.frame(now, 20, 4)); n != 4 {
		t.Errorf("%d lines, want 4", n)
	}
	if rows, _ := b.list(now); len(rows) != 2 {
		t.Errorf("%d rows, want 2, without the service that left long ago", len(rows))
	}
}

// fakeTerminal is a terminal of a fixed size that sends each write to a channel.
type fakeTerminal struct{ frames chan string }

func (w fakeTerminal) Size() (int, int, error) { return 60, 10, nil }

func (w fakeTerminal) Write(b []byte) (int, error) {
	w.frames <- string(b)
	return len(b), nil
}

// On a terminal each frame is drawn over the one before.
func TestScreen(t *testing.T) {
	w := fakeTerminal{make(chan string)}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	b := newBoard("a", time.Now())
	b.apply(time.Now(), change("a", service{"web", 5, time.Now()}))
	go func() {
		newView(w).draw(ctx, b)
		close(done)
	}()
	first, second := <-w.frames, <-w.frames
	cancel()
	for ended := false; !ended; {
		select {
		case <-w.frames:
		case <-done:
			ended = true
		}
	}
	if !strings.Contains(first, "1 services, as seen by a") || strings.HasPrefix(first, "\r") {
		t.Errorf("first frame %q, want the title and no cursor movement", first)
	}
	if n := strings.Count(first, "\n"); !strings.HasPrefix(second, fmt.Sprintf("\r\x1b[%dA", n)) {
		t.Errorf("second frame %q, want it to begin %d lines up", second, n)
	}
}

func TestFlagWarnings(t *testing.T) {
	var stderr bytes.Buffer
	o, err := parseFlags([]string{"-join", "", "-join", "a:1, b:2,", "-join", "c:3 d", "-name", "x", "-name", "y", "-for", "1d12h"}, io.Discard, &stderr)
	if want := []string{"a:1", "b:2", "c:3", "d"}; err != nil || !slices.Equal(o.config.Join, want) || o.duration != 36*time.Hour {
		t.Errorf("got seeds %q, duration %v, %v; want %q and 36h", o.config.Join, o.duration, err, want)
	}
	if want := "presence: warning: -join has an empty value\npresence: warning: -name is given more than once; only the last value is used\n"; stderr.String() != want {
		t.Errorf("warnings = %q, want %q", &stderr, want)
	}
}
