//go:build system

package browsertest

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// build builds examples/kv. If skew is not empty, it patches time.Now to be that many seconds
// ahead.
func build(t *testing.T, skew string) (binary string) {
	t.Helper()
	dir := t.TempDir()
	binary = filepath.Join(dir, "kv")
	args := []string{"build", "-buildvcs=false", "-o", binary}
	if skew != "" {
		root, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
		if err != nil {
			t.Fatal(err)
		}
		source := filepath.Join(strings.TrimSpace(string(root)), "src", "time", "time.go")
		b, err := os.ReadFile(source)
		if err != nil {
			t.Fatal(err)
		}
		const readClock = "sec, nsec, mono := runtimeNow()\n"
		if !strings.Contains(string(b), readClock) {
			t.Fatalf("%s does not contain %q; update this test for the Go version", source, readClock)
		}
		skewed, overlay := filepath.Join(dir, "time.go"), filepath.Join(dir, "overlay.json")
		writeFile(t, skewed, strings.Replace(string(b), readClock, readClock+"sec += "+skew+"\n", 1))
		list, err := json.Marshal(map[string]map[string]string{"Replace": {source: skewed}})
		if err != nil {
			t.Fatal(err)
		}
		writeFile(t, overlay, string(list))
		// Nearly every package depends on time and is compiled again, which is quicker without optimizations.
		args = append(args, "-overlay", overlay, "-gcflags=all=-N -l -dwarf=false")
	}
	if out, err := exec.CommandContext(t.Context(), "go", append(args, "../../../examples/kv")...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return binary
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// startDaemon runs kv until the test ends, and returns its gossip and HTTP addresses.
func startDaemon(t *testing.T, binary, name string, args ...string) (gossip, httpAddr string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, binary, append([]string{"-name", name, "-bind", "127.0.0.1:0", "-http", "127.0.0.1:0"}, args...)...)
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // it was killed
	})
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer time.AfterFunc(gossiptest.Timeout, cancel).Stop()
	if _, err := fmt.Fscanf(stdout, "serving name="+name+" gossip=%s http=%s\n", &gossip, &httpAddr); err != nil {
		t.Fatalf("%s did not start serving: %v", name, err)
	}
	return gossip, httpAddr
}
