//go:build system

package upgrade

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/lifecycle"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A cluster with groups and blobs is upgraded one member at a time, and then rolled back.
func TestGroupsAndBlobsSurviveRollingUpgrade(t *testing.T) {
	t.Parallel()
	t.Run("with a shared key", func(t *testing.T) {
		upgradeMembersAndRollBack(t, func(string) []string { return []string{"-key", "0123456789abcdef"} })
	})
	t.Run("with certificates", func(t *testing.T) {
		ca := gossiptest.NewAuthority()
		upgradeMembersAndRollBack(t, func(name string) []string { return certificateFlags(t, ca, name) })
	})
}

func upgradeMembersAndRollBack(t *testing.T, flags func(name string) []string) {
	t.Parallel()
	c := lifecycle.NewWithFlags(t, flags, previous.member, previous.member, previous.member)
	for _, r := range []release{current, previous} {
		for range len(c.Members) {
			m := c.Members[0]
			c.PutBlobs(m, 2)
			c.Stop(m, "Leave")
			c.Start(m, r.member)
			c.CheckCopies(2)
		}
		c.Check()
	}
}

// Each release hands off its groups and blobs to members of the other.
func TestGroupsAndBlobsMoveBetweenReleases(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		from, to release
		call     string
		kept     int // the number of a blob's copies that the call must preserve
	}{
		{previous, current, "Decommission", 2},
		{current, previous, "Decommission", 2},
		{previous, current, "Leave", 1},
		{current, previous, "Leave", 1},
	} {
		t.Run(tt.call+" of "+tt.from.name, func(t *testing.T) {
			t.Parallel()
			c := lifecycle.New(t, tt.from.member)
			leaver := c.Members[0]
			for copies := 1; copies <= 2; copies++ { // with one copy for each member, the leaver must hold one
				c.PutBlobs(leaver, copies)
				c.Add(tt.to.member)
				c.AwaitState()
			}

			c.Remove(leaver, tt.call)
			c.CheckCopies(tt.kept)
			c.Check()
		})
	}
}

// Each release adds blobs, and replaces and reads those of the other.
func TestBlobsOfTwoReleases(t *testing.T) {
	t.Parallel()
	c := lifecycle.New(t, previous.member, current.member, previous.member, current.member)
	for _, m := range c.Members {
		c.PutBlobs(m, 3)
		c.CheckCopies(3)
		c.Check()
	}
}
