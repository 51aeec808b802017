//go:build long || race

package e2e

import (
	"bytes"
	"debug/buildinfo"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestVersion(t *testing.T) {
	t.Parallel()
	info, err := buildinfo.ReadFile(binary(t))
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(binary(t), "-version").CombinedOutput()
	if want := "kv " + info.Main.Version + " " + info.GoVersion + " "; err != nil || !strings.HasPrefix(string(out), want) || strings.Count(string(out), "\n") != 1 {
		t.Errorf("kv -version: %v, %q; want a line that begins with %q", err, out, want)
	}
}

func TestStartupErrors(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	udp, err := net.ListenPacket("udp", proctest.LoopbackHost()+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	free := []string{"-bind", proctest.LoopbackHost() + ":0", "-http", "127.0.0.1:0", "-log-level", "warn"} // a low limit on files is logged as info
	tests := []struct {
		name string
		args []string
		code int
		want string // part of the line on stderr
	}{
		{"busy gossip port", append(free, "-bind", a.gossip), 1, "-bind: listen tcp4 " + a.gossip},
		{"busy UDP port", append(free, "-bind", udp.LocalAddr().String()), 1, udp.LocalAddr().String()},
		{"busy HTTP port", append(free, "-http", a.http), 1, a.http},
		{"name taken", append(free, "-name", "a", "-join", a.gossip, "-log-level", "error+1"), 4, "-name: another live node"},
		{"unknown flag", []string{"-nonsense"}, 2, "nonsense"},
		{"short key", []string{"-key", "00"}, 2, "-key"},
		{"no key file", append(free, "-key-file", "/nowhere"), 1, "-key-file: stat the given file: no such file"},
		{"bad address", []string{"-bind", "nowhere"}, 2, "-bind"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			cmd := kvCommand(t, "", tt.args...)
			cmd.Stdout, cmd.Stderr = &stdout, &stderr
			cmd.Run()
			line := stderr.String()
			if code := cmd.ProcessState.ExitCode(); code != tt.code || stdout.Len() > 0 ||
				strings.Count(line, "\n") != 1 || !strings.Contains(line, tt.want) {
				t.Errorf("kv %q: exit %d, stdout %q, stderr %q; want %d and one line with %q",
					tt.args, code, stdout.String(), line, tt.code, tt.want)
			}
			t.Logf("exit %d: %s", cmd.ProcessState.ExitCode(), strings.TrimSpace(line))
		})
	}
}

// A daemon that reports ready has all keys.
func TestReady(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	a.mustDo("GET", "/readyz", nil) // without -join, it is ready immediately
	want := putKeys(t, []*process{a}, "", sized(200, 5000))
	b := startDaemon(t, "b", "-join", a.gossip)
	gossiptest.Eventually(t, "ready", func() error {
		code, body, err := b.do("GET", "/readyz", nil)
		if err != nil || code != 200 && code != 503 {
			t.Fatalf("GET /readyz = %d %s, want 200 or 503", code, errorOrBody(err, body))
		}
		if code == 503 {
			return fmt.Errorf("%s", body)
		}
		return nil
	})
	if err := b.checkKeys("", want); err != nil {
		t.Error(err)
	}
}
