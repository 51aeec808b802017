package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	view "github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// kvCommand returns a process that runs kv with KV_HTTP set to addr.
func kvCommand(t *testing.T, addr string, args ...string) *exec.Cmd {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env = append(os.Environ(), nodeVar+"="+addr)
	return cmd
}

// run runs a command in this process, and returns its output and exit status. The command uses p
// unless args has -http.
func (p *process) run(stdin string, args ...string) (stdout, stderr string, code int) {
	var out, errs bytes.Buffer
	for name, value := range map[string]string{"-http": p.http, "-timeout": gossiptest.Timeout.String()} {
		if end := slices.Index(args, "--"); !slices.Contains(args, name) || end >= 0 && end < slices.Index(args, name) {
			args = slices.Insert(slices.Clone(args), 1, name, value)
		}
	}
	code = runCommand(p.t.Context(), args, strings.NewReader(stdin), &out, &errs)
	return out.String(), errs.String(), code
}

// mustRun runs a command that must succeed, and returns its output.
func (p *process) mustRun(args ...string) string {
	p.t.Helper()
	out, errs, code := p.run("", args...)
	if code != 0 || errs != "" {
		p.t.Fatalf("%.80q = %d: %s", args, code, errs)
	}
	return out
}

// mustRunJSON is like mustRun, but decodes the output as one line of JSON.
func mustRunJSON[T any](p *process, args ...string) (v T) {
	p.t.Helper()
	out := p.mustRun(args...)
	if err := json.Unmarshal([]byte(out), &v); err != nil || strings.Count(out, "\n") != 1 {
		p.t.Fatalf("%.80q prints %q: %v", args, out, err)
	}
	return v
}

// unusedAddr returns an address that refuses connections and that no other test can bind.
func unusedAddr(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() }) // closing it now would reset the connection and free its port
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c.LocalAddr().String()
}

func TestMembersAndStatus(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := startDaemon(t, "a", "-data", dir)
	b := startDaemon(t, "longer", "-join", a.gossip)
	waitForMembers(t, []*process{a, b})

	lines := strings.Split(b.mustRun("members"), "\n")
	slices.Sort(lines)
	padded := func(p *process) string { return fmt.Sprintf("%-*s", max(len(a.gossip), len(b.gossip)), p.gossip) }
	if want := []string{"", "a       " + padded(a) + "  alive", "longer  " + padded(b) + "  alive"}; !slices.Equal(lines, want) {
		t.Errorf("members: %q, want %q", lines, want)
	}
	want := []view.Member{{Name: "a", Addr: a.gossip, State: "alive"}, {Name: "longer", Addr: b.gossip, State: "alive", Self: true}}
	got := mustRunJSON[[]view.Member](b, "members", "-json")
	slices.SortFunc(got, func(x, y view.Member) int { return strings.Compare(x.Name, y.Name) })
	if !slices.Equal(got, want) {
		t.Errorf("members -json: %+v, want %+v", got, want)
	}

	a.put("k", "value")
	s := a.status()
	text := fmt.Sprintf("node        a\npeers       1\nkeys        1\nbytes       %d\ntombstones  0\nhash        %s\ndata        %s\n", s.Spaces[space].Bytes, s.Spaces[space].Hash, dir)
	if got := b.mustRun("status", "-http", a.http); got != text {
		t.Errorf("status:\n%swant\n%s", got, text)
	}
	if got := mustRunJSON[view.Status](a, "status", "-json"); got.Name != "a" || !reflect.DeepEqual(got.Spaces, s.Spaces) {
		t.Errorf("status -json: %+v, want %+v", got, s)
	}
}

// The status explains why a daemon could not join its seed.
func TestStatusShowsFailedSeed(t *testing.T) {
	t.Parallel()
	other := startDaemon(t, "a", "-key", strings.Repeat("0f", 16))
	a := startDaemon(t, "b", "-join", other.gossip)
	gossiptest.Eventually(t, "its seed was tried", func() error {
		if out := a.mustRun("status"); !strings.Contains(out, "\nnot joined  "+other.gossip+": ") || !strings.Contains(out, "\nsyncing  ") {
			return fmt.Errorf("it says %s", out)
		}
		return nil
	})
}

// Keys and values may have any bytes, and get prints exactly what was put.
func TestAnyKeyAndValue(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	values := []string{"", "hello", "line\n", "\x00\xff\r\n\n", "-json", strings.Repeat("\xfe", maxValue)}
	for i, key := range []string{"greeting", "a/b", ".", "..", "a//../b/", "%2F%", "?x=1&y#z", "two words", "ключ", "\xff\xfe", "-http", strings.Repeat("%", maxKey)} {
		value := values[i%len(values)]
		if out, line, code := a.run(value, "put", "--", key); code != 0 || out != "" {
			t.Errorf("put %.80q = %d, %q, %s", key, code, out, line)
		}
		if got := a.mustRun("get", "--", key); got != value {
			t.Errorf("get %.80q = %.80q, want %.80q", key, got, value)
		}
		if got := a.mustDo("GET", "/v1/kv/"+escapeAll(key), nil); string(got) != value {
			t.Errorf("the node has %.80q for %.80q, want %.80q", got, key, value)
		}
		if out := a.mustRun("delete", "--", key); out != "" {
			t.Errorf("delete %.80q prints %q", key, out)
		}
		if n := a.status().Spaces[space].Keys; n != 0 {
			t.Fatalf("%d keys after delete %.80q", n, key)
		}
	}

	a.mustRun("put", "temperature", "--", "-5")
	if got := a.mustRun("get", "temperature"); got != "-5" {
		t.Errorf("get = %q, want -5", got)
	}
	if got := mustRunJSON[entryJSON](a, "put", "k", "\xff", "-json"); got.Key != "k" || got.Value != nil {
		t.Errorf("put -json: %+v", got)
	}
	if got := mustRunJSON[entryJSON](a, "get", "-json", "k"); got.Key != "k" || string(got.Value) != "\xff" || got.TTL != "" {
		t.Errorf("get -json: %+v", got)
	}
	a.mustRun("put", "-ttl", "1h", "-confirm", "all", "k", "")
	got := mustRunJSON[entryJSON](a, "get", "k", "-json")
	if ttl, err := time.ParseDuration(got.TTL); err != nil || ttl <= 0 || ttl > time.Hour || got.Value == nil {
		t.Errorf("get -json of an empty value that expires: %+v", got)
	}
	if got := mustRunJSON[entryJSON](a, "delete", "k", "-json", "-confirm", "1"); got.Key != "k" {
		t.Errorf("delete -json: %+v", got)
	}
}

// escapeAll percent-encodes every byte, so that the test does not depend on how commands encode
// keys.
func escapeAll(key string) string {
	escaped := ""
	for _, b := range []byte(key) {
		escaped += fmt.Sprintf("%%%02x", b)
	}
	return escaped
}

func TestExitStatuses(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-max-keys", "1")
	a.put("full", "")
	down := unusedAddr(t)
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>") }))
	defer page.Close()
	stranger, strange := web.Listener.Addr().String(), page.Listener.Addr().String()
	folder := t.TempDir()
	for _, tt := range []struct {
		args []string
		code int
		want string // part of the line on stderr
	}{
		{[]string{"delete", "nothing"}, 0, ""},
		{[]string{"get", "-help"}, 0, ""},

		{[]string{"members", "-http", down}, 1, "no node at " + down + ": "},
		{[]string{"status", "-http", down}, 1, "-http or KV_HTTP"},
		{[]string{"get", "-http", down, "k"}, 1, "refused"},
		{[]string{"put", "-http", down, "k", "v"}, 1, down},
		{[]string{"delete", "-http", down, "k"}, 1, down},
		{[]string{"watch", "-http", down}, 1, down},
		{[]string{"backup", "-http", down, filepath.Join(folder, "new")}, 1, down},
		{[]string{"backup", filepath.Join(folder, "new")}, 1, "has no -data"},
		{[]string{"put", "k", "v"}, 1, "1 of at most 1 keys"},
		{[]string{"put", "full", "v", "-ttl", "soon"}, 1, "ttl: "},
		{[]string{"put", "full", "v", "-confirm", "none"}, 1, "want majority, all, or a number"},
		{[]string{"get", "k", "-http", a.gossip}, 1, "is that the -http address"},
		{[]string{"get", "k", "-http", stranger}, 1, `returned "404 Not Found"`},
		{[]string{"members", "-http", strange}, 1, "is that the -http address"},

		{[]string{"nonsense"}, 2, "members, status, get, put, delete, watch, explain, backup"},
		{[]string{"get"}, 2, "want KEY, got 0 arguments"},
		{[]string{"get", "k", "-ttl", "1h"}, 2, "-ttl"},
		{[]string{"put", "k", "v", "w"}, 2, "want KEY [VALUE], got 3 arguments"},
		{[]string{"members", "a"}, 2, "want none, got 1"},
		{[]string{"put", "k", "-5"}, 2, "-5; put -- before it"},
		{[]string{"get", "k", "-http", "8080"}, 2, `"8080" is not host:port`},
		{[]string{"get", "k", "-http", ""}, 2, "-http"},
		{[]string{"get", "k", "-timeout", "0s"}, 2, "-timeout: want more than 0"},
		{[]string{"get", ""}, 2, "bytes long, got 0"},
		{[]string{"put", strings.Repeat("k", maxKey+1), "v"}, 2, "bytes long, got 1025"},
		{[]string{"watch", strings.Repeat("k", maxKey+1)}, 2, "bytes long, got 1025"},
		{[]string{"backup", folder}, 2, "is not a regular file"},

		{[]string{"get", "nothing"}, 3, `no such key at ` + a.http + `: "nothing"`},
		{[]string{"get", "nothing", "-json"}, 3, "no such key"},
	} {
		out, line, code := a.run("", tt.args...)
		if code != tt.code || !strings.Contains(line, tt.want) || code != 0 && (strings.Count(line, "\n") != 1 || out != "") {
			t.Errorf("kv %.80q = %d, %q, %q; want %d and a line with %q", tt.args, code, out, line, tt.code, tt.want)
		}
	}
	if _, line, code := a.run(strings.Repeat("x", maxValue+1), "put", "full"); code != 2 || !strings.Contains(line, "at most 524288 bytes") {
		t.Errorf("put of a value that is too large = %d: %s", code, line)
	}
	if left, err := os.ReadDir(folder); err != nil || len(left) > 0 {
		t.Errorf("left of the backups: %v, %v", left, err)
	}

	absent := kvCommand(t, a.http, "get", "nothing") // a real process exits with the command's status
	if absent.Run(); absent.ProcessState.ExitCode() != 3 {
		t.Errorf("%q: %v", absent.Args, absent.ProcessState)
	}

	a.suspend()
	_, line, code := a.run("", "put", "-timeout", "100ms", "full", "v")
	if code != 1 || !strings.Contains(line, "did not respond for 100ms") || !strings.Contains(line, "may still have been applied") {
		t.Errorf("put at a node that hangs = %d: %s", code, line)
	}
	a.resume()
}

func TestBackupCommand(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-data", t.TempDir())
	want := putKeys(t, []*process{a}, "k", 100)
	file := filepath.Join(t.TempDir(), "backup")
	for range 2 { // the second one replaces the first
		got := mustRunJSON[backupJSON](a, "backup", "-json", file)
		if info, err := os.Stat(file); err != nil || got.File != file || got.Bytes != info.Size() {
			t.Errorf("backup -json: %+v; %v, %v", got, info, err)
		}
	}
	b := startDaemon(t, "b", "-cluster", "other", "-data", filepath.Join(t.TempDir(), "new"), "-restore", file)
	if err := b.checkKeys("k", want); err != nil {
		t.Error(err)
	}

	// A truncated backup leaves the previous file, and no temporary file.
	before, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		timeout, want string
		end           func(*http.Request)
	}{
		{"1m", "incomplete response", func(*http.Request) {}},
		{"1s", "did not respond for 1s", func(r *http.Request) { <-r.Context().Done() }}, // until the client gives up
	} {
		half := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Write(before[:len(before)/2])
			http.NewResponseController(w).Flush()
			tt.end(r)
			panic(http.ErrAbortHandler)
		}))
		_, line, code := a.run("", "backup", "-http", half.Listener.Addr().String(), "-timeout", tt.timeout, file)
		if code != 1 || !strings.Contains(line, tt.want) {
			t.Errorf("half a backup = %d: %s; want 1 and %q", code, line, tt.want)
		}
		half.Close()
	}
	after, err := os.ReadFile(file)
	if err != nil || !bytes.Equal(before, after) {
		t.Errorf("%d bytes afterwards, %d before: %v", len(after), len(before), err)
	}
	if all, err := os.ReadDir(filepath.Dir(file)); err != nil || len(all) != 1 {
		t.Errorf("afterwards there are %v, %v", all, err)
	}
}

// A put that waits for its value can be interrupted.
func TestInterruptedPut(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	put := kvCommand(t, a.http, "put", "k")
	stdin, err := put.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	var line output
	put.Stderr = &line
	if err := put.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(stdin, strings.Repeat("x", 1<<17)); err != nil { // more than a pipe buffers, so put must be reading
		t.Fatal(err)
	}
	put.Process.Signal(syscall.SIGINT)
	put.Wait()
	if code := put.ProcessState.ExitCode(); code != 1 || !strings.Contains(line.all(), "interrupted") {
		t.Errorf("exit status %d: %s", code, line.all())
	}
	if err := a.checkValue("k", ""); err != nil {
		t.Error(err)
	}
}
