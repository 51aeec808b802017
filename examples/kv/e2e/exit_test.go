//go:build long || race

package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// A daemon that cannot start names a flag first, gives advice once, and says by its exit status
// whether another attempt can help.
func TestRefusalsSpeakToTheOperator(t *testing.T) {
	t.Parallel()
	dir, garbage := t.TempDir(), filepath.Join(t.TempDir(), "garbage")
	kvtest.WriteFile(t, garbage, "garbage\n")
	refused := func(code int, want string, args ...string) {
		t.Helper()
		cmd := kvCommand(t, "", append([]string{"-bind", proctest.LoopbackHost() + ":0", "-http", "127.0.0.1:0", "-log-level", "error"}, args...)...)
		out, _ := cmd.CombinedOutput()
		text := strings.ReplaceAll(string(out), dir, "DIR")
		if got := cmd.ProcessState.ExitCode(); got != code || !regexp.MustCompile("^kv: "+want+"\n$").MatchString(text) {
			t.Errorf("kv %q: exit %d, %q; want %d, %q", args, got, text, code, want)
		}
	}
	a := startDaemon(t, "a", "-data", dir)
	a.put("k", "v")
	refused(1, `-data: the directory is in use: .*`, "-name", "a", "-data", dir)
	a.kill()
	const foreign = `-data: DIR: the store belongs to another node: [^:;]*; use the original -name and -cluster, or another -data`
	refused(2, foreign, "-name", "b", "-data", dir)
	refused(2, foreign, "-name", "a", "-cluster", "other", "-data", dir)
	refused(2, `-key-file: .*`, "-key-file", garbage)
	refused(1, `-access: .*`, "-access", garbage+".missing")
	refused(1, `-tls-cert: .*`, "-tls-cert", garbage, "-tls-key", garbage)
	logs, _ := filepath.Glob(filepath.Join(dir, "log-*"))
	for _, name := range logs {
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	refused(1, `-data: DIR: the data is damaged: [^;]*; set -refill [^-;]*`, "-name", "a", "-data", dir)
}

func TestHTTPErrorsSpeakToTheOperator(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-max-keys", "1")
	a.put("k", "v")
	for _, tt := range []struct{ method, path, want string }{
		{http.MethodPut, "/v1/kv/more", `space is full: [^;]*; delete keys or raise -max-keys"`},
		{http.MethodPost, "/v1/join?addr=127.0.0.1:port", `"addr: \\"127.0.0.1:port`},
	} {
		if _, body, err := a.do(tt.method, tt.path, nil); err != nil || !regexp.MustCompile(tt.want).Match(body) {
			t.Errorf("%s %s = %q, %v; want %q", tt.method, tt.path, body, err, tt.want)
		}
	}
}

// A daemon that loses its name logs what it may have lost before it prints why it exits.
func TestNameConflictFlushesTheLog(t *testing.T) {
	t.Parallel()
	first, second := startDaemon(t, "a"), startDaemon(t, "a", "-data", t.TempDir())
	second.put("k", "v")
	second.do(http.MethodPost, "/v1/join?addr="+first.gossip, nil) // it may exit before it responds
	want := regexp.MustCompile(`(?s)keys_at_risk=1\n.*kv: -name: another live node has this name[^\n]*\n$`)
	if code := second.Wait(); code != 4 || !want.MatchString(second.Stderr.Tail()) {
		t.Errorf("exit %d, log %q; want 4 and %q", code, second.Stderr.Tail(), want)
	}
}
