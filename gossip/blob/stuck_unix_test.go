//go:build (long || race) && unix

// CI runs these tests only with the race detector.

package blob_test

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// The tests in this file rename a directory that is in use, which Windows forbids.

// A restart needs at most two calls to each store, even to one whose node cannot write to its disk.
func TestRestartNeedsFewCalls(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		var calls atomic.Int64
		dir := t.TempDir()
		c.nodeOptions = map[string][]fixture.Option{
			"a":       {fixture.Calls{OnDial: func(string) { calls.Add(1) }}.Use},
			"failing": {fixture.Dir(dir)},
		}
		a, _, failing := c.start("a"), c.start("b"), c.start("failing")
		c.awaitStores()
		for i := range byte(30) {
			a.put(fmt.Sprint(i), content(i, 100), 2)
		}
		c.start("empty")
		c.awaitStores()
		fixture.Must(t, os.Rename(dir, t.TempDir()+"/gone"))
		fixture.Eventually(t, time.Minute, "the disk has failed", func() bool { return failing.node.Status().Store.Failure != "" })
		calls.Store(0)
		fixture.Must(t, a.leave())
		if got := calls.Load(); got > 6 {
			t.Errorf("Leave opened %d calls to 3 stores, want at most 6", got)
		}
	})
}
