package main

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// watchProcess is a running kv watch.
type watchProcess struct {
	*exec.Cmd
	lines  *bufio.Scanner
	stderr *output
}

func startWatch(t *testing.T, cmd *exec.Cmd) *watchProcess {
	t.Helper()
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	w := &watchProcess{cmd, bufio.NewScanner(stdout), new(output)}
	w.lines.Buffer(nil, maxLine)
	cmd.Stderr = w.stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill() })
	return w
}

func (w *watchProcess) want(t *testing.T, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !w.lines.Scan() || w.lines.Text() != line {
			t.Fatalf("%q prints %q, want %q; %s", w.Args[1:], w.lines.Text(), line, w.stderr.all())
		}
	}
}

// wantExit checks that the process prints no more lines and exits with code.
func (w *watchProcess) wantExit(t *testing.T, code int) {
	t.Helper()
	for w.lines.Scan() {
		t.Errorf("%q goes on with %q", w.Args[1:], w.lines.Text())
	}
	w.Wait()
	if got := w.ProcessState.ExitCode(); got != code || (code == 0) != (w.stderr.all() == "") {
		t.Errorf("%q = %d, want %d: %s", w.Args[1:], got, code, w.stderr.all())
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
			t.Fatalf("watch -json has ended: %s", events.stderr.all())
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

	largest := strings.Repeat("\xff", maxValue)
	a.put("k/"+strings.Repeat("\x01", maxKey-2), largest)
	event("set", "k/"+strings.Repeat("\x01", maxKey-2), largest)

	for _, sig := range []os.Signal{syscall.SIGINT, syscall.SIGTERM} {
		w := startWatch(t, kvCommand(t, a.http, "watch", "other"))
		w.want(t, "set other v")
		w.Process.Signal(sig)
		w.wantExit(t, 0)
	}
	if code, _ := a.terminate(syscall.SIGTERM); code != 0 {
		t.Errorf("the node's exit status is %d", code)
	}
	events.wantExit(t, 1)
	if !strings.Contains(events.stderr.all(), a.http+" closed the watch") {
		t.Errorf("the watch says %s", events.stderr.all())
	}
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
