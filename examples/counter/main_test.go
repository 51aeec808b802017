package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		// A probe that is in flight when memberlist stops ends after its own timeout.
		goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

// process is a run of the command in the test's process.
type process struct {
	gossip, http string
	cancel       context.CancelFunc
	status       chan int
	stderr       bytes.Buffer
}

// startProcess starts a server and waits until it serves.
func startProcess(t *testing.T, name string, join ...string) *process {
	t.Helper()
	p := &process{status: make(chan int, 1)}
	ctx, cancel := context.WithCancel(t.Context())
	p.cancel = cancel
	out, in := io.Pipe()
	go func() {
		args := []string{"-name", name, "-bind", "127.0.0.1:0", "-http", "127.0.0.1:0", "-join", strings.Join(join, ",")}
		p.status <- run(ctx, args, in, &p.stderr)
		in.Close()
	}()
	line, err := bufio.NewReader(out).ReadString('\n')
	if _, scan := fmt.Sscanf(line, "serving name="+name+" gossip=%s http=%s\n", &p.gossip, &p.http); err != nil || scan != nil {
		cancel()
		t.Fatalf("first line = %q, %v, %v; want the addresses; stderr: %s", line, err, scan, &p.stderr)
	}
	t.Cleanup(func() { p.stop(t) })
	return p
}

func (p *process) stop(t *testing.T) {
	if p.cancel(); p.status == nil {
		return
	}
	if status := <-p.status; status != 0 {
		t.Errorf("exit status %d, want 0; stderr: %s", status, &p.stderr)
	}
	p.status = nil
}

// request sends a request and returns the status and body of the response.
func (p *process) request(t *testing.T, method, path string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+p.http+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Timeout: gossiptest.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// waitForList waits until the server's list of pages is want.
func (p *process) waitForList(t *testing.T, want string) {
	t.Helper()
	gossiptest.Eventually(t, "the list of visits", func() error {
		if _, got := p.request(t, http.MethodGet, "/"); got != want {
			return fmt.Errorf("got\n%s\nwant\n%s", got, want)
		}
		return nil
	})
}

// All servers show the same totals, even after one of them restarts.
func TestSharedTotal(t *testing.T) {
	a := startProcess(t, "a")
	b := startProcess(t, "b", a.gossip)
	for i, p := range []*process{a, b, a, b, b} {
		if status, body := p.request(t, http.MethodGet, "/home?from=test"); status != http.StatusOK || !strings.HasPrefix(body, "/home: ") {
			t.Fatalf("visit %d = %d %q, want 200 and the count of /home", i, status, body)
		}
	}
	b.request(t, http.MethodGet, "/a%20b")
	b.request(t, http.MethodGet, "/favicon.ico")
	const want = "1 /a%20b\n5 /home\n6 in total, servers: 2\n"
	a.waitForList(t, want)
	b.waitForList(t, want)

	b.stop(t)
	a.waitForList(t, strings.Replace(want, "servers: 2", "servers: 1", 1))
	b = startProcess(t, "b", a.gossip)
	b.waitForList(t, want)
	b.request(t, http.MethodGet, "/home")
	a.waitForList(t, "1 /a%20b\n6 /home\n7 in total, servers: 2\n")
	if status, body := a.request(t, http.MethodDelete, "/home"); status != http.StatusNoContent {
		t.Errorf("DELETE = %d %q, want 204", status, body)
	}
	b.waitForList(t, "1 /a%20b\n0 /home\n1 in total, servers: 2\n")
}

func TestBadRequests(t *testing.T) {
	p := startProcess(t, "a")
	for _, tt := range []struct {
		method, path string
		want         int
	}{
		{http.MethodGet, "/" + strings.Repeat("x", 2000), http.StatusRequestURITooLong},
		{http.MethodPost, "/home", http.StatusMethodNotAllowed},
	} {
		if status, body := p.request(t, tt.method, tt.path); status != tt.want {
			t.Errorf("%s %.20s: %d %q, want %d", tt.method, tt.path, status, body, tt.want)
		}
	}
	p.waitForList(t, "0 in total, servers: 1\n")
}

func TestFlags(t *testing.T) {
	for _, tt := range []struct {
		args   string
		status int
		output string
	}{
		{"-help", 0, "usage: counter"},
		{"", 2, "-name"},
		{"-name a b", 2, "position 3"},
		{"-name a -nonsense", 2, "nonsense"},
		{"-name a -bind nowhere", 2, "Bind"},
		{"-name a -bind :0", 2, "to make a key"},
		{"-name a -bind :0 -key-file missing.key", 2, "missing.key"},
		{"-name a -join x,,y", 2, "Join"},
		{"-name a -bind 127.0.0.1:0 -http nowhere", 1, "http"},
	} {
		var out bytes.Buffer
		status := run(t.Context(), strings.Fields(tt.args), &out, &out)
		if status != tt.status || !strings.Contains(out.String(), tt.output) {
			t.Errorf("%q: status %d, %q, want %d and %q", tt.args, status, &out, tt.status, tt.output)
		}
	}
}

// A web page of another origin can count a visit, as an embedded image does, but cannot reset a
// count.
func TestCrossOriginReset(t *testing.T) {
	a := startProcess(t, "a")
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for method, want := range map[string]int{http.MethodGet: http.StatusOK, http.MethodDelete: http.StatusForbidden} {
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+a.http+"/home", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Sec-Fetch-Site", "cross-site")
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if cache := resp.Header.Get("Cache-Control"); resp.StatusCode != want || cache != "no-store" {
			t.Errorf("%s = %d, Cache-Control %q; want %d and no-store", method, resp.StatusCode, cache, want)
		}
	}
}

func TestFlagWarnings(t *testing.T) {
	var stderr bytes.Buffer
	cfg, _, err := parseFlags([]string{"-join", "", "-join", "a:1, b:2,", "-join", "c:3 d", "-name", "x", "-name", "y"}, io.Discard, &stderr)
	if want := []string{"a:1", "b:2", "c:3", "d"}; err != nil || !slices.Equal(cfg.Join, want) || cfg.Name != "y" {
		t.Errorf("got seeds %q, name %q, %v; want %q and y", cfg.Join, cfg.Name, err, want)
	}
	if want := "counter: warning: -join has an empty value\ncounter: warning: -name is given more than once; only the last value is used\n"; stderr.String() != want {
		t.Errorf("warnings = %q, want %q", &stderr, want)
	}
}

func TestReportAfterSignal(t *testing.T) {
	for _, tt := range []struct {
		err     error
		status  int
		printed bool
	}{
		{nil, 0, false},
		{context.Canceled, 0, false},
		{context.DeadlineExceeded, 0, true},
		{errors.Join(gossip.ErrNotHandedOver, context.Canceled), 1, true},
		{gossip.ErrNotDurable, 1, true},
		{gossip.ErrClosed, 1, true},
	} {
		var stderr bytes.Buffer
		if status := report(&stderr, tt.err, true); status != tt.status || (stderr.Len() > 0) != tt.printed {
			t.Errorf("%v: status %d and %q, want %d and output: %v", tt.err, status, &stderr, tt.status, tt.printed)
		}
	}
}
