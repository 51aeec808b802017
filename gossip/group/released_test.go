package group_test

import (
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var (
	writeGroups  = flag.String("write-groups", "", "record stored groups in the new file testdata/NAME.zip")
	writeHolders = flag.String("write-holders", "", "record absent holders of groups in the new file testdata/NAME.zip")
)

// The current code reads the stored groups that earlier releases wrote.
func TestGroupsOfReleases(t *testing.T) {
	if *writeGroups != "" {
		bubble.Test(t, recordGroups)
	}
	for _, name := range []string{"groups-d4e7f7d0", "groups-1d742eda", "groups-31e2fee4", "groups-9502752a", "groups-f4a2bcfa", "groups-a0397c6b", "groups-6efe84a0", "groups-10950892", "groups-0886de07", "groups-728828c9", "groups-3038a91f"} {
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

// The current code reads what earlier releases recorded about holders that are not running.
func TestHoldersOfReleases(t *testing.T) {
	if *writeHolders != "" {
		dir := t.TempDir()
		inCluster(t, func(t *testing.T, c *cluster) { recordPeersFile(t, c, dir) })
		bubble.Test(t, func(t *testing.T) { recordDeparture(t, dir) })
		fixture.Record(t, *writeHolders, dir)
	}
	for _, name := range []string{"holders-1d742eda", "holders-31e2fee4", "holders-9502752a", "holders-f4a2bcfa", "holders-a0397c6b", "holders-6efe84a0", "holders-10950892", "holders-0886de07", "holders-728828c9", "holders-3038a91f"} {
		dir := fixture.Unpack(t, name)
		t.Run(name+"/peers file", func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) { checkPeersFile(t, c, dir) })
		})
		t.Run(name+"/departure", func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { checkDeparture(t, dir) })
		})
	}
}

// recordPeersFile records two hosts whose parents have no directory. Host a has not received the data, and
// only its peers file says that b has it.
func recordPeersFile(t *testing.T, c *cluster, dir string) {
	c.dirs["a"] = filepath.Join(dir, "waiting")
	c.dirs["b"] = filepath.Join(dir, "holder")
	a, b := c.start("a"), c.start("b")
	b.sync("g", stored).fill("b", 1)
	a.awaitMembers("g", "b+*")
	b.crash()
	a.join("g", stored)
	a.awaitMembers("g", "a+ b*")
	time.Sleep(time.Second) // a writes the file in the background
	a.crash()
}

func checkPeersFile(t *testing.T, c *cluster, dir string) {
	time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
	c.dirs["a"] = filepath.Join(dir, "waiting")
	c.dirs["b"] = filepath.Join(dir, "holder")
	a := c.start("a")
	waiting := a.join("g", stored)
	a.awaitMembers("g", "a+ b*")
	if waiting.Synced(within(t, time.Minute)) == nil {
		t.Error("a copy that never received its data is synced")
	}
	c.start("b").sync("g", stored)
	fixture.Must(t, waiting.Synced(within(t, time.Minute)))
	waiting.mustHave(map[string]string{"b0": "value of b0"})
}

// recordDeparture records a node with two groups. The other holder of one has left, and that of the other
// has crashed.
func recordDeparture(t *testing.T, dir string) {
	net := memnet.New(memnet.Config{})
	a := openIn(t, net, "a", filepath.Join(dir, "remaining"))
	b, c := openIn(t, net, "b", t.TempDir()), openIn(t, net, "c", t.TempDir())
	b.sync("left", stored).fill("b", 1)
	c.sync("failed", stored).fill("c", 1)
	a.sync("left", stored)
	a.sync("failed", stored)
	fixture.Must(t, b.node.Leave(within(t, time.Minute)))
	c.crash()
	a.awaitMembers("left", "a+* b*")
	a.awaitMembers("failed", "a+* c*")
	a.crash()
}

func checkDeparture(t *testing.T, dir string) {
	time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
	a := openIn(t, memnet.New(memnet.Config{}), "a", filepath.Join(dir, "remaining"))
	for _, test := range []struct{ group, key, members string }{
		{"left", "b0", "a alive, b left"},
		{"failed", "c0", "a alive, c failed"},
	} {
		g := a.sync(test.group, stored)
		g.mustHave(map[string]string{test.key: "value of " + test.key})
		var members []string
		for _, m := range g.Members() {
			members = append(members, fmt.Sprint(m.Name, " ", m.State))
		}
		if got := strings.Join(members, ", "); got != test.members {
			t.Errorf("the group %q has the members %q, want %q", test.group, got, test.members)
		}
	}
}
