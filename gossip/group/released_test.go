package group_test

import (
	"errors"
	"flag"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var writeGroups = flag.String("write-groups", "", "record stored groups in the new file testdata/NAME.zip")

// The current code reads the stored groups that earlier releases wrote.
func TestGroupsOfReleases(t *testing.T) {
	if *writeGroups != "" {
		bubble.Test(t, recordGroups)
	}
	for _, name := range []string{"groups-d4e7f7d0"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
				checkRecordedGroups(t, fixture.Unpack(t, name))
			})
		})
	}
}

// escapedName is a group name that must be escaped in a file name.
const escapedName = "Team/é 1.0%"

// openIn starts a stored node and its host in subdirectories of dir.
func openIn(t *testing.T, net *memnet.Network, name, dir string) *host {
	t.Helper()
	node := fixture.StartBare(t, net, name, fixture.Dir(filepath.Join(dir, "node"))).Node
	h, err := group.Open(within(t, time.Minute), node, filepath.Join(dir, "groups"))
	fixture.Must(t, err)
	t.Cleanup(func() { _ = h.Close() })
	return &host{Host: h, t: t, node: node, name: name}
}

// recordGroups records a node with three groups: one that it shares with a node that is down, one
// that it holds alone, and one whose data it has not received.
func recordGroups(t *testing.T) {
	net, dir, ctx := memnet.New(memnet.Config{}), t.TempDir(), t.Context()
	a, b := openIn(t, net, "a", dir), openIn(t, net, "b", t.TempDir())
	b.sync("shared", stored).fill("b", 2)
	b.sync("unsynced", stored).fill("b", 1)
	shared := a.sync("shared", stored)
	fixture.Must(t, errors.Join(shared.m.Set(ctx, "a", "old"), shared.m.Set(ctx, "a", "new"), shared.m.Delete(ctx, "b1")))
	a.sync(escapedName, stored).fill("a", 1)
	a.awaitMembers("unsynced", "b+*")
	b.crash()
	a.join("unsynced", stored)
	a.awaitMembers("unsynced", "a+ b*")
	a.crash()
	fixture.Record(t, *writeGroups, dir)
}

func checkRecordedGroups(t *testing.T, dir string) {
	a := openIn(t, memnet.New(memnet.Config{}), "a", dir)
	if want := []string{escapedName, "shared", "unsynced"}; !slices.Equal(a.Stored(), want) || !slices.Equal(a.Groups(), want) {
		t.Errorf("Stored = %q and Groups = %q, want %q", a.Stored(), a.Groups(), want)
	}
	a.awaitMembers(escapedName, "a*")
	a.awaitMembers("shared", "a* b*")
	a.awaitMembers("unsynced", "a b*")

	a.sync(escapedName, stored).mustHave(map[string]string{"a0": "value of a0"})
	shared := a.sync("shared", stored)
	shared.mustHave(map[string]string{"a": "new", "b0": "value of b0"})
	fixture.Must(t, shared.m.Set(t.Context(), "a", "newer"))
	shared.mustHave(map[string]string{"a": "newer", "b0": "value of b0"})
	unsynced := a.join("unsynced", stored)
	unsynced.mustHave(nil)
	if unsynced.Synced(within(t, time.Minute)) == nil {
		t.Error("a copy that never received its data is synced")
	}
}
