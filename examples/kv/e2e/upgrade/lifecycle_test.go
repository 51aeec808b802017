//go:build system

package upgrade

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/lifecycle"
)

// forEachMember runs test with the member program of each earlier release that has groups and blobs.
func forEachMember(t *testing.T, test func(t *testing.T, old, now string)) {
	t.Parallel()
	for _, r := range earlierReleases {
		if r.member != "" {
			t.Run(r.name, func(t *testing.T) { test(t, r.member, current.member) })
		}
	}
}

func TestGroupsAndBlobsSurviveRollingUpgrade(t *testing.T) {
	forEachMember(t, func(t *testing.T, old, now string) {
		c := lifecycle.New(t, old, old, old)
		for range 3 {
			m := c.Members[0]
			c.PutBlobs(m, 2)
			c.Stop(m, "MemoryGroup.Leave", "Host.Close", "Store.Close", "Leave") // Leave of 0.4 covers only the node
			c.Start(m, now)
			c.CheckCopies(2)
		}
		c.Check()
	})
}

func TestGroupsAndBlobsMoveToCurrentMembers(t *testing.T) {
	forEachMember(t, func(t *testing.T, old, now string) {
		testHandoff(t, old, now, 2, "Group.Leave", "Store.Leave", "Host.Close", "Leave")
	})
}

func TestGroupsAndBlobsMoveToEarlierMembers(t *testing.T) {
	forEachMember(t, func(t *testing.T, old, now string) {
		t.Run("Leave", func(t *testing.T) { testHandoff(t, now, old, 1, "Leave") })
		t.Run("Decommission", func(t *testing.T) { testHandoff(t, now, old, 2, "Decommission") })
	})
}

// testHandoff removes the only member that runs the program from. The calls must preserve up to kept copies.
func testHandoff(t *testing.T, from, to string, kept int, calls ...string) {
	c := lifecycle.New(t, from)
	leaver := c.Members[0]
	for copies := 1; copies <= 2; copies++ { // with one copy for each member, the leaver must hold one
		c.PutBlobs(leaver, copies)
		c.Add(to)
		c.AwaitState()
	}
	c.Remove(leaver, calls...)
	c.CheckCopies(kept)
	c.Check()
}

// Each release adds blobs, and replaces and reads those of the other.
func TestBlobsOfTwoReleases(t *testing.T) {
	forEachMember(t, func(t *testing.T, old, now string) {
		c := lifecycle.New(t, old, now, old, now)
		for _, m := range c.Members {
			c.PutBlobs(m, 3)
			c.CheckCopies(3)
			c.Check()
		}
	})
}
