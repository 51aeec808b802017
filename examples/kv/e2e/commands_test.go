//go:build long || race

package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// entry is the output of get, put, and delete with -json.
type entry struct {
	Key, TTL string
	Value    []byte
}

// unusedAddr returns an address that refuses connections and that no other test can bind.
func unusedAddr(t *testing.T) string {
	t.Helper()
	l := kvtest.Listen(t) // closing it now would reset the connection and free its port
	return kvtest.Dial(t, l.Addr().String()).LocalAddr().String()
}

func TestMembersAndStatus(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := startDaemon(t, "a", "-data", dir)
	b := startDaemon(t, "longer", "-join", a.gossip)
	waitForMembers(t, []*process{a, b})

	lines := strings.Split(b.mustRun("members"), "\n")
	slices.Sort(lines)
	const alive = "  alive  release=" + gossip.Release
	padded := func(p *process) string { return fmt.Sprintf("%-*s", max(len(a.gossip), len(b.gossip)), p.gossip) }
	if want := []string{"", "a       " + padded(a) + alive, "longer  " + padded(b) + alive}; !slices.Equal(lines, want) {
		t.Errorf("members: %q, want %q", lines, want)
	}
	want := []debug.MemberDetails{
		{Name: "a", Addr: a.gossip, State: "alive", Release: gossip.Release},
		{Name: "longer", Addr: b.gossip, State: "alive", Self: true, Release: gossip.Release},
	}
	got := mustRunJSON[[]debug.MemberDetails](b, "members", "-json")
	slices.SortFunc(got, func(x, y debug.MemberDetails) int { return strings.Compare(x.Name, y.Name) })
	if !slices.Equal(got, want) {
		t.Errorf("members -json: %+v, want %+v", got, want)
	}

	a.put("k", "value")
	s := a.status()
	text := fmt.Sprintf("node        a\npeers       1\nkeys        1\nbytes       %d\ntombstones  0\nhash        %s\ndata        %s\n", s.Spaces[api.Space].Bytes, s.Spaces[api.Space].Hash, dir)
	if got := b.mustRun("status", "-http", a.http); got != text {
		t.Errorf("status:\n%swant\n%s", got, text)
	}
	if got := mustRunJSON[debug.Status](a, "status", "-json"); got.Name != "a" || !reflect.DeepEqual(got.Spaces, s.Spaces) {
		t.Errorf("status -json: %+v, want %+v", got, s)
	}
}

// The status explains why a daemon could not join its seed.
func TestStatusShowsFailedSeed(t *testing.T) {
	t.Parallel()
	other := startDaemon(t, "a", "-key", strings.Repeat("0f", 16))
	a := startDaemon(t, "b", "-join", other.gossip)
	gossiptest.Eventually(t, "the join fails", func() error {
		if out := a.mustRun("status"); !strings.Contains(out, "\nnot joined  "+other.gossip+": ") || !strings.Contains(out, "\nsyncing  ") {
			return fmt.Errorf("status = %q", out)
		}
		return nil
	})
}

// Keys and values may have any bytes, and get prints exactly what was put.
func TestAnyKeyAndValue(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	values := []string{"", "hello", "line\n", "\x00\xff\r\n\n", "-json", strings.Repeat("\xfe", api.MaxValue)}
	for i, key := range []string{"greeting", "a/b", ".", "..", "a//../b/", "%2F%", "?x=1&y#z", "two words", "ключ", "\xff\xfe", "-http", strings.Repeat("%", api.MaxKey)} {
		value := values[i%len(values)]
		if out, line, code := a.run(value, "put", "--", key); code != 0 || out != "" {
			t.Errorf("put %.80q = %d, %q, %q; want success without output", key, code, out, line)
		}
		if got := a.mustRun("get", "--", key); got != value {
			t.Errorf("get %.80q = %.80q, want %.80q", key, got, value)
		}
		if got := a.mustDo("GET", "/v1/kv/"+escapeAll(key), nil); string(got) != value {
			t.Errorf("the node has %.80q for %.80q, want %.80q", got, key, value)
		}
		if out := a.mustRun("delete", "--", key); out != "" {
			t.Errorf("delete %.80q printed %q, want nothing", key, out)
		}
		if n := a.status().Spaces[api.Space].Keys; n != 0 {
			t.Fatalf("%d keys after delete %.80q, want 0", n, key)
		}
	}

	a.mustRun("put", "temperature", "--", "-5")
	if got := a.mustRun("get", "temperature"); got != "-5" {
		t.Errorf("get = %q, want -5", got)
	}
	if got := mustRunJSON[entry](a, "put", "k", "\xff", "-json"); got.Key != "k" || got.Value != nil {
		t.Errorf("put -json = %+v, want only the key", got)
	}
	if got := mustRunJSON[entry](a, "get", "-json", "k"); got.Key != "k" || string(got.Value) != "\xff" || got.TTL != "" {
		t.Errorf("get -json = %+v, want the key and value without a TTL", got)
	}
	a.mustRun("put", "-confirm", "live", "k", "v")
	a.mustRun("put", "-ttl", "1h", "-confirm", "all", "k", "")
	got := mustRunJSON[entry](a, "get", "k", "-json")
	if ttl, err := time.ParseDuration(got.TTL); err != nil || ttl <= 0 || ttl > time.Hour || got.Value == nil {
		t.Errorf("get -json of an empty value that expires = %+v, want the value and a TTL of up to 1h", got)
	}
	if got := mustRunJSON[entry](a, "delete", "k", "-json", "-confirm", "1"); got.Key != "k" {
		t.Errorf("delete -json = %+v, want the key k", got)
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
	notFoundAddr, htmlAddr := web.Listener.Addr().String(), page.Listener.Addr().String()
	dir := t.TempDir()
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
		{[]string{"backup", "-http", down, filepath.Join(dir, "new")}, 1, down},
		{[]string{"put", "k", "v"}, 1, "1 of at most 1 keys"},
		{[]string{"put", "full", "v", "-ttl", "soon"}, 1, "ttl: "},
		{[]string{"put", "full", "v", "-confirm", "none"}, 1, "want majority, all, or a number of daemons (at least 1), or live"},
		{[]string{"get", "k", "-http", a.gossip}, 1, "is that the -http address"},
		{[]string{"get", "k", "-http", notFoundAddr}, 1, `returned "404 Not Found"`},
		{[]string{"members", "-http", htmlAddr}, 1, "is that the -http address"},

		{[]string{"nonsense"}, 2, "members, status, get, put, delete, watch, explain, backup"},
		{[]string{"get"}, 2, "want KEY, got 0 arguments"},
		{[]string{"get", "k", "-ttl", "1h"}, 2, "-ttl"},
		{[]string{"put", "k", "v", "w"}, 2, "want KEY [VALUE], got 3 arguments"},
		{[]string{"members", "a"}, 2, "want none, got 1"},
		{[]string{"put", "k", "-5"}, 2, "-5; put -- before it"},
		{[]string{"get", "k", "-http", "8080"}, 2, "is not host:port"},
		{[]string{"get", "k", "-http", ""}, 2, "-http"},
		{[]string{"get", "k", "-timeout", "0s"}, 2, "-timeout: want more than 0"},
		{[]string{"get", ""}, 2, "bytes long, got 0"},
		{[]string{"put", strings.Repeat("k", api.MaxKey+1), "v"}, 2, "bytes long, got 1025"},
		{[]string{"watch", strings.Repeat("k", api.MaxKey+1)}, 2, "bytes long, got 1025"},
		{[]string{"backup", dir}, 2, "is not a regular file"},

		{[]string{"get", "nothing"}, 3, `no such key at ` + a.http + `: "nothing"`},
		{[]string{"get", "nothing", "-json"}, 3, "no such key"},
	} {
		out, line, code := a.run("", tt.args...)
		if code != tt.code || !strings.Contains(line, tt.want) || code != 0 && (strings.Count(line, "\n") != 1 || out != "") {
			t.Errorf("kv %.80q = %d, %q, %q; want %d and a line with %q", tt.args, code, out, line, tt.code, tt.want)
		}
	}
	if _, line, code := a.run(strings.Repeat("x", api.MaxValue+1), "put", "full"); code != 2 || !strings.Contains(line, "at most 524288 bytes") {
		t.Errorf("put of a value that is too large = %d, %q; want 2 and the limit", code, line)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("failed backups left %v, %v; want no files", left, err)
	}

	absent := kvCommand(t, a.http, "get", "nothing") // a real process exits with the command's status
	if absent.Run(); absent.ProcessState.ExitCode() != 3 {
		t.Errorf("%q: %v, want exit status 3", absent.Args, absent.ProcessState)
	}
}

func TestBackupCommand(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-data", t.TempDir())
	want := putKeys(t, []*process{a}, "k", 100)
	file := filepath.Join(t.TempDir(), "backup")
	for range 2 { // the second one replaces the first
		got := mustRunJSON[struct {
			File  string
			Bytes int64
		}](a, "backup", "-json", file)
		if info, err := os.Stat(file); err != nil || got.File != file || got.Bytes != info.Size() {
			t.Errorf("backup -json = %+v, want the name and size of the file: %v, %v", got, info, err)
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
		t.Errorf("the file has %d bytes, %v; want the previous %d", len(after), err, len(before))
	}
	if all, err := os.ReadDir(filepath.Dir(file)); err != nil || len(all) != 1 {
		t.Errorf("the directory has %v, %v; want only the backup", all, err)
	}
}

// watchProcess is a running kv watch.
type watchProcess struct {
	*exec.Cmd
	lines  *bufio.Scanner
	stderr *proctest.Buffer
}

func startWatch(t *testing.T, cmd *exec.Cmd) *watchProcess {
	t.Helper()
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	w := &watchProcess{cmd, bufio.NewScanner(stdout), new(proctest.Buffer)}
	w.lines.Buffer(nil, 2*api.MaxValue)
	cmd.Stderr = w.stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	return w
}

func (w *watchProcess) want(t *testing.T, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !w.lines.Scan() || w.lines.Text() != line {
			t.Fatalf("%q prints %q, want %q; %s", w.Args[1:], w.lines.Text(), line, w.stderr.String())
		}
	}
}

// wantExit checks that the process prints no more lines and exits with code.
func (w *watchProcess) wantExit(t *testing.T, code int) {
	t.Helper()
	for w.lines.Scan() {
		t.Errorf("%q printed %q, want no more lines", w.Args[1:], w.lines.Text())
	}
	w.Wait()
	if got := w.ProcessState.ExitCode(); got != code || (code == 0) != (w.stderr.String() == "") {
		t.Errorf("%q = %d, want %d: %s", w.Args[1:], got, code, w.stderr.String())
	}
}

func TestWatchCommand(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	a.put("k/1", "old")
	a.put("other", "v")
	all, some, events := startWatch(t, kvCommand(t, a.http, "watch")), startWatch(t, kvCommand(t, a.http, "watch", "k/")), startWatch(t, kvCommand(t, a.http, "watch", "k/", "-json"))
	all.want(t, "set k/1 old", "set other v")
	some.want(t, "set k/1 old")
	event := func(kind, key, value string) {
		t.Helper()
		var e struct{ Event, Key, Node, Time string }
		var v struct{ Value []byte }
		if !events.lines.Scan() {
			t.Fatalf("watch -json has ended: %s", events.stderr.String())
		}
		line := events.lines.Bytes()
		if json.Unmarshal(line, &e) != nil || json.Unmarshal(line, &v) != nil || e.Event != kind || e.Key != key || string(v.Value) != value || key != "" && (e.Node != "a" || e.Time == "") {
			t.Errorf("watch -json prints %.200s, want %s %q %.80q", line, kind, key, value)
		}
	}
	event("set", "k/1", "old")
	event("state-end", "", "")

	a.put("k/2", "two words")
	a.put("k/a b", "two\nlines")
	a.put("k/3", "")
	a.mustDo("DELETE", "/v1/kv/k/1", nil)
	for _, w := range []*watchProcess{all, some} {
		w.want(t, "set k/2 two words", `set "k/a b" "two\nlines"`, `set k/3 ""`, "delete k/1")
	}
	event("set", "k/2", "two words")
	event("set", "k/a b", "two\nlines")
	event("set", "k/3", "")
	event("delete", "k/1", "")

	largest := strings.Repeat("\xff", api.MaxValue)
	a.put("k/"+strings.Repeat("\x01", api.MaxKey-2), largest)
	event("set", "k/"+strings.Repeat("\x01", api.MaxKey-2), largest)
}

func TestWatchCommandEndsWhenDaemonDies(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	a.put("k", "v")
	w := startWatch(t, kvCommand(t, a.http, "watch"))
	w.want(t, "set k v")
	a.kill()
	w.wantExit(t, 1)
}
