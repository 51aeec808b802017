//go:build long && linux

package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// residentBytes returns the resident set size of the process.
func (p *process) residentBytes() int {
	p.t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Cmd.Process.Pid))
	if err != nil {
		p.t.Skip("no /proc here: ", err)
	}
	var kib int
	_, after, _ := strings.Cut(string(status), "VmRSS:")
	if _, err := fmt.Sscan(after, &kib); err != nil {
		p.t.Fatalf("%s: %v", status, err)
	}
	return kib << 10
}

// startWithKeys starts a daemon that gets n keys from another node.
func startWithKeys(t *testing.T, n int) *process {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	defer cancel()
	full, keys := kvtest.StartNode(t, gossip.Config{Name: "full", Cluster: "kv", Bind: proctest.LoopbackHost() + ":0"})
	defer full.Close()
	for i := range n {
		if err := keys.Set(ctx, fmt.Sprintf("key-%08d", i), make([]byte, 100)); err != nil {
			t.Fatal(err)
		}
	}
	p := startDaemon(t, "a", "-join", full.Status().Addr)
	gossiptest.Eventually(t, "the daemon has all keys", func() error {
		if got := p.status().Spaces[api.Space].Keys; got < n {
			return fmt.Errorf("%d of %d", got, n)
		}
		return nil
	})
	return p
}

// peekWatch reads the beginning of a watch and disconnects.
func (p *process) peekWatch() {
	p.t.Helper()
	ctx, cancel := context.WithCancel(p.t.Context())
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, "GET", "http://"+p.http+"/v1/watch", nil)
	if err != nil {
		p.t.Fatal(err)
	}
	resp, err := client.Do(req)
	if err != nil {
		p.t.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.ReadFull(resp.Body, make([]byte, 1000)); err != nil || resp.StatusCode != 200 {
		p.t.Fatalf("watch = %d: %v", resp.StatusCode, err)
	}
}

// Clients that start to watch many keys and disconnect leave almost no memory in use, although each
// of them can resume.
func TestAbandonedWatchesFreeMemory(t *testing.T) {
	if proctest.RaceEnabled() {
		t.Skip("the race detector has memory of its own")
	}
	p := startWithKeys(t, 200_000)
	before := p.residentBytes()
	for range 300 {
		p.peekWatch()
	}
	peak := p.residentBytes()
	// The allocator keeps some memory per processor. Allowing a quarter more still means less than
	// 100 KB per watch.
	gossiptest.Eventually(t, "memory as before, and at most a quarter more", func() error {
		p.metric("go_goroutines") // allocates, because an idle process collects garbage only every two minutes
		if after := p.residentBytes(); after > before+before/4 {
			return fmt.Errorf("%d bytes, before %d", after, before)
		}
		return nil
	})
	t.Logf("%d MiB before, %d MiB after 300 watches, %d MiB in the end", before>>20, peak>>20, p.residentBytes()>>20)
}
