//go:build unix

package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// The tests in this file rename a directory that is in use, which Windows forbids.

// A daemon with a failing disk still serves reads, so it is ready, and names the failure.
func TestStoreFailureIsShown(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	base, _ := serveConfig(t, newConfig(t, gossip.Config{Dir: dir}))
	if err := os.Rename(dir, filepath.Join(t.TempDir(), "gone")); err != nil {
		t.Fatal(err)
	}
	gossiptest.Eventually(t, "/readyz names the failure", func() bool {
		code, body, _ := kvtest.Do(t, "GET", base+"/readyz?verbose", nil)
		return code == 200 && strings.HasPrefix(string(body), "ok\nstore: ")
	})
}
