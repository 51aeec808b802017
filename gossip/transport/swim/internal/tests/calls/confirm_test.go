//go:build long || race

package calls

import (
	"errors"
	"slices"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

var levels = []gossip.Copies{1, 2, gossip.Majority, gossip.Live, gossip.All}

func TestConfirmNeedsOwnDisk(t *testing.T) {
	faults := map[string]func(n *node){
		"hangs": func(n *node) { n.disk.Hang() },
		"fails": func(n *node) { n.disk.Fail(syscall.ENOSPC) },
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				fault(c.a)
				c.wantError("Set", c.a.m.Set(c.limited(), "k", "new"), gossip.ErrNotDurable)
				for _, copies := range levels {
					c.wantError("Confirm", c.a.Confirm(c.limited(), copies), gossip.ErrNotDurable)
				}
				c.wantError("Drain", c.a.Drain(c.limited()), nil)

				short, ok := errors.AsType[*gossip.ConfirmError](c.a.Confirm(c.limited(), 3))
				if !ok || short.Have != 1 || !slices.Equal(short.Lacking, []string{"a"}) {
					t.Errorf("Confirm(3) = %v, want one copy, and none on a", short)
				}

				c.a.disk.Fail(nil)
				c.a.disk.Resume()
				c.settle()
				c.wantError("Confirm after the repair", c.a.Confirm(c.limited(), gossip.All), nil)
				restarted := c.afterCrash()
				mapSubject.open(restarted)
				if got, _ := restarted.m.Get("k"); got != "new" {
					t.Errorf("after a crash, the value is %q, want the confirmed one", got)
				}
			}, mapSubject)
		})
	}
}

// Only the node's own writes must be on its disk, and those that a call has relied on.
func TestConfirmIgnoresOtherUnstoredChanges(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		c.a.must(c.a.m.Set(background, "mine", "new"))
		c.a.disk.Hang()
		c.b.must(c.b.m.Set(background, "k", "new"))
		c.a.must(c.a.SetReady(background, true))
		c.settle()
		c.wantError("Confirm", c.a.Confirm(c.limited(), gossip.All), nil)
		for range 20 {
			c.wantError("Confirm with an ended context", c.a.Confirm(ended(), 1), nil)
		}

		c.wantError("Edit", setUnchanged(c.limited(), &c.a.m, "k"), gossip.ErrNotDurable)
		c.wantError("Confirm after the Edit", c.a.Confirm(c.limited(), gossip.All), gossip.ErrNotDurable)
	}, mapSubject)
}
