//go:build (long || race) && unix

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A daemon that is configured only by its environment answers /healthz while it loads its keys, and
// writes nothing but JSON. It restores from a pipe, so the test decides when loading ends.
func TestStartupInContainer(t *testing.T) {
	t.Parallel()
	backup, _ := kvtest.NewBackup(t)
	addr, key := proctest.LoopbackHost()+":0", strings.Repeat("5e", 16)
	cmd := kvCommand(t, addr)
	cmd.Env = append(cmd.Env, "KV_NAME=a", "KV_BIND="+addr, "KV_DATA="+filepath.Join(t.TempDir(), "data"), "KV_RESTORE=/dev/stdin",
		"KV_CLUSTER=scuttlebutt", "KV_KEY="+key, "KV_LOG_FORMAT=json", "KV_LOG_LEVEL=debug", "KV_PPROF=true", "KV_DETECTOR=fast", "KV_KYE="+key)
	output := new(proctest.Buffer)
	cmd.Stdout, cmd.Stderr = output, output
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	type record struct{ Time, Level, Msg, HTTP, Gossip string }
	await := func(msg string) (found record) {
		t.Helper()
		gossiptest.Eventually(t, msg, func() error {
			for line := range strings.Lines(output.String()) {
				if json.Unmarshal([]byte(line), &found) == nil && found.Msg == msg {
					return nil
				}
			}
			return fmt.Errorf("the daemon wrote:\n%s", output)
		})
		return found
	}
	base := "http://" + await("loading the store").HTTP
	check := func(statuses map[string]int) {
		t.Helper()
		for path, want := range statuses {
			if code, body, _ := kvtest.Do(t, "GET", base+path, nil); code != want {
				t.Errorf("GET %s = %d %.80q, want %d", path, code, body, want)
			}
		}
	}
	check(map[string]int{"/healthz": 200, "/readyz": 503})
	stdin.Write(backup)
	stdin.Close()
	serving := await("serving")
	check(map[string]int{"/healthz": 200, "/v1/kv/k": 200, "/debug/pprof/profile?seconds=1": 200})

	conn := kvtest.Dial(t, serving.Gossip) // a client that mistakes the port makes the transport log
	io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	io.Copy(io.Discard, conn)
	cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Errorf("the daemon ended with %v", err)
	}
	for line := range strings.Lines(output.String()) {
		var r record
		if err := json.Unmarshal([]byte(line), &r); err != nil || r.Time == "" || r.Level == "" || r.Msg == "" || strings.Contains(line, key) {
			t.Errorf("got the line %q, %v; want a JSON record without the key", line, err)
		}
	}
}
