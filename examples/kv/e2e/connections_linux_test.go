//go:build long || race

package e2e

import (
	"fmt"
	"os"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// Clients that open more connections than the daemon may have files leave half of the files free.
func TestOpenFileLimit(t *testing.T) {
	t.Parallel()
	const files = 128
	addr := proctest.LoopbackHost() + ":0"
	p := &process{t: t, name: "a", gossip: addr, http: addr, args: []string{"-data", t.TempDir()}, maxFiles: files}
	p.start()
	openFiles := func() int {
		entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.Cmd.Process.Pid))
		if err != nil {
			t.Fatal(err)
		}
		return len(entries)
	}
	for range files {
		kvtest.WantServed(t, "a client that stays connected", kvtest.Dial(t, p.http))
	}
	for range files {
		kvtest.Dial(t, p.http)
	}
	p.put("k", "v")
	// The daemon's own files take much less than a quarter.
	if got, want := openFiles(), files/2+files/4; got > want {
		t.Errorf("the daemon has %d open files, want at most %d", got, want)
	}
}
