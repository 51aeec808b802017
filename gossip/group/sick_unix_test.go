//go:build (long || race) && unix

package group_test

import (
	"os"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// The tests in this file rename a directory that is in use, which Windows forbids.

// A copy that is gone is not listed, even if the parent cannot write to its disk.
func TestFailedDiskLeavesNoHolder(t *testing.T) {
	for name, stop := range map[string]orderlyStop{
		"Decommission": decommission,
		"Group.Leave":  func(h *host) error { return h.Group("g").Leave(within(h.t, time.Minute)) },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				dir := t.TempDir()
				c.options = []fixture.Option{fixture.Dir(dir)}
				a := c.start("a")
				c.options = []fixture.Option{fixture.Dir(t.TempDir())}
				b := c.start("b")
				a.sync("g", stored).fill("k", 1)
				b.sync("g", stored)
				fixture.Must(t, os.Rename(dir, t.TempDir()+"/gone"))
				fixture.Eventually(t, time.Minute, "the disk has failed", func() bool { return a.node.Status().Store.Failure != "" })
				fixture.Must(t, stop(a))
				b.awaitMembers("g", "b+*")
			})
		})
	}
}
