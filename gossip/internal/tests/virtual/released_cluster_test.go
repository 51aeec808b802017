package virtual

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var (
	writeTyped   = flag.String("write-types", "", "record a cluster with every data type in the new file testdata/NAME.zip")
	writeDirty   = flag.String("write-dirty", "", "record a node that is catching up in the new file testdata/NAME.zip")
	writeOffline = flag.String("write-offline", "", "record a node's offline edits in the new file testdata/NAME.zip")
)

// recordedCommits are the releases from 0.2 on. Each has one recording of each kind.
var recordedCommits = []string{
	"81a32fe", "627c2be", "d4e7f7d0", "1d742eda", "31e2fee4", "9502752a",
	"f4a2bcfa", "a0397c6b", "6efe84a0", "10950892", "0886de07", "728828c9", "3038a91f",
}

// versionlessPrunings are the releases that stored no version with a pruning.
var versionlessPrunings = []string{"81a32fe", "627c2be"}

// forEachRecording runs check in a bubble, with a copy of each release's recording of one kind.
func forEachRecording(t *testing.T, kind string, check func(t *testing.T, dir string)) {
	for _, commit := range recordedCommits {
		t.Run(commit, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
				check(t, fixture.Unpack(t, kind+"-"+commit))
			})
		})
	}
}

// The directories, backups, dumps, and tokens of each release give every value of every data type.
// All nodes verify signatures, so the stored updates must also be passed on unchanged.
func TestTypesOfReleases(t *testing.T) {
	if *writeTyped != "" {
		bubble.Test(t, func(t *testing.T) { recordTypes(t, *writeTyped) })
	}
	t.Run("directories", func(t *testing.T) { forEachRecording(t, "types", checkRecordedCluster) })
	t.Run("files", func(t *testing.T) { forEachRecording(t, "types", checkRecordedFiles) })
}

// recordedValues returns what typedNode.values gives for the nodes of recordTypes.
func recordedValues() map[string]string {
	return map[string]string{
		"keys":      "map[lease:held owner:second]",
		"users":     "[{Ann 41 [x y] 1999-12-31 00:00:00 +0000 UTC} {Bob 0 [] 0001-01-01 00:00:00 +0000 UTC}]",
		"counters":  "map[hits:3 recent:4 reset:1]",
		"restarts":  fmt.Sprint(recordedRestarts),
		"numbers":   "[-70000 1 2 1099511627776]",
		"words":     "[expires stays]",
		"registers": "[of a of b]",
		"log":       "[3 4]",
		"list":      "[s p r]",
		"text":      "Jello, wörld",
	}
}

func checkRecordedCluster(t *testing.T, dir string) {
	commit := path.Base(t.Name()) // see forEachRecording
	net, ctx, want := memnet.New(memnet.Config{}), t.Context(), recordedValues()
	net.Partition([]string{"a"}, []string{"b"}, []string{"c"}, []string{"d"})
	a, b, c := startTyped(t, net, "a", dir), startTyped(t, net, "b", dir), startTyped(t, net, "c", dir)
	wantValues(t, "from its directory", want, a, b, c)

	// A new node has the writes of the tokens only once it has reached the others.
	d := startTyped(t, net, "d", "")
	tokens := strings.Fields(string(readRecorded(t, dir, "tokens")))
	for _, token := range tokens {
		if err := d.Await(within(t, time.Second), token); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("on an empty node, Await(%q) = %v, want a timeout", token, err)
		}
	}
	net.Heal()
	fixture.Must(t, d.Await(within(t, time.Minute), tokens[1:]...))
	wantValues(t, "after Await", want, d)

	// Without the version of a pruning, no node can tell whether it covers the first token.
	var wantErr error
	if slices.Contains(versionlessPrunings, commit) {
		wantErr = gossip.ErrLost
	}
	if err := d.Await(within(t, time.Minute), tokens[0]); !errors.Is(err, wantErr) {
		t.Errorf("for a pruned incarnation, Await returns %v, want %v", err, wantErr)
	}

	// New writes replace and remove the stored ones.
	fixture.Must(t, c.roles.Set(ctx, "new role"))
	fixture.Must(t, c.SetMetadata(ctx, []byte("new metadata")))
	d.Set(t, "owner", "third")
	fixture.Must(t, d.counters.Reset(ctx, "hits"))
	fixture.Must(t, d.counters.Add(ctx, "hits", 10))
	fixture.Must(t, d.numbers.Remove(ctx, "n", 1, 1<<40))
	fixture.Must(t, d.registers.Set(ctx, "r", "of d"))
	fixture.Must(t, a.log.Truncate(ctx, 1))
	fixture.Must(t, d.lists.Replace(ctx, "l", 0, 2, "o"))
	fixture.Must(t, d.texts.Replace(ctx, "t", 1, 4, "oy"))
	maps.Copy(want, map[string]string{
		"keys":      "map[lease:held owner:third]",
		"counters":  "map[hits:10 recent:4 reset:1]",
		"numbers":   "[-70000 2]",
		"registers": "[of d]",
		"log":       "[4]",
		"list":      "[o r]",
		"text":      "Joy, wörld",
	})

	nodes := []*fixture.Node{a.Node, b.Node, c.Node, d.Node}
	fixture.Eventually(t, 30*time.Minute, "the stored tombstone is collected", func() bool {
		time.Sleep(10 * time.Second)
		return fixture.All(nodes, collected)() && fixture.Agree(nodes...)()
	})
	wantValues(t, "after new writes", want, a, b, c, d)
	fixture.CheckInvariants(t, nodes...)

	if got, _ := d.roles.Get("c"); got != "new role" {
		t.Errorf("the role of c is %q, want the new one", got)
	}
	hasNewMetadata := func(m gossip.Member) bool { return m.Name == "c" && string(m.Metadata) == "new metadata" }
	if members := d.Members(); !slices.ContainsFunc(members, hasNewMetadata) {
		t.Errorf("the members are %v, want c with its new metadata", members)
	}
}

// checkRecordedFiles checks the backup and the dump, and that their values expire on time.
func checkRecordedFiles(t *testing.T, dir string) {
	backup, restored := readRecorded(t, dir, "backup"), t.TempDir()
	fixture.Must(t, gossip.VerifyBackup(bytes.NewReader(backup)))
	restoreSigned(t, "a", restored, backup)

	want := recordedValues()
	a := startTyped(t, memnet.New(memnet.Config{}), "a", restored)
	d := startTyped(t, memnet.New(memnet.Config{}), "d", "")
	loadRecordedDump(t, d, dir)
	wantValues(t, "from a file", want, a, d)
	fixture.CheckInvariants(t, a.Node, d.Node)
	fixture.Must(t, a.Close())
	fixture.Must(t, d.Close())

	time.Sleep(time.Hour - time.Minute) // the values expire at 02:00
	a = startTyped(t, memnet.New(memnet.Config{}), "a", restored)
	wantValues(t, "a minute before the expiry", want, a)

	time.Sleep(2 * time.Minute)
	want["keys"] = "map[owner:second]"
	want["counters"] = "map[hits:3 reset:1]"
	want["words"] = "[stays]"
	wantValues(t, "a minute after the expiry", want, a)
}

// A node that was closed during a catch-up must not conclude from its vector that a key is dead.
// The stores of release 0.2 lack the accounted vector, which says how far such conclusions are
// safe.
func TestDirtyStoresOfReleases(t *testing.T) {
	if *writeDirty != "" {
		bubble.Test(t, func(t *testing.T) { recordDirty(t, *writeDirty) })
	}
	forEachRecording(t, "dirty", func(t *testing.T, dir string) {
		net := memnet.New(memnet.Config{})
		b := fixture.Start(t, net, "b", fixture.Dir(filepath.Join(dir, "b")), collectQuickly)
		c := fixture.Start(t, net, "c", fixture.Dir(filepath.Join(dir, "c")), collectQuickly)
		time.Sleep(time.Minute)
		fixture.Must(t, c.Retire(t.Context(), "a"))
		fixture.Eventually(t, 20*time.Minute, "b and c are clean and agree", func() bool {
			time.Sleep(time.Second)
			return fixture.Agree(b, c)()
		})

		for _, n := range []*fixture.Node{b, c} {
			if got, ok := n.Map.Get("k"); got != "old" {
				t.Errorf("%s has k = %q, %t; want old", n.Name, got, ok)
			}
		}
		fixture.CheckInvariants(t, b, c)
	})
}

// Edits that a node stored while it was cut off take effect after an upgrade of all nodes.
func TestOfflineEditsOfReleases(t *testing.T) {
	if *writeOffline != "" {
		bubble.Test(t, func(t *testing.T) { recordOffline(t, *writeOffline) })
	}
	t.Run("return", func(t *testing.T) { forEachRecording(t, "offline", checkOfflineReturn) })
	t.Run("dump", func(t *testing.T) { forEachRecording(t, "offline", checkOfflineDump) })
}

// checkOfflineReturn removes the part of a text and a list that the other nodes know, before their
// author returns. In the data of releases 0.2 and 0.3, the offline part belongs to the same run.
func checkOfflineReturn(t *testing.T, dir string) {
	net := memnet.New(memnet.Config{})
	b, c := startTyped(t, net, "b", dir), startTyped(t, net, "c", dir)
	fixture.Must(t, b.texts.Remove(t.Context(), "t", 0, len("seen")))
	fixture.Must(t, b.lists.Remove(t.Context(), "l", 0, 1))
	time.Sleep(2 * time.Minute) // an empty run gets its tombstone

	a := startTyped(t, net, "a", dir)
	time.Sleep(time.Minute)
	wantValues(t, "after a has returned", map[string]string{"text": "offline", "list": "[offline]", "log": "[offline]"}, a, b, c)
	fixture.CheckInvariants(t, a.Node, b.Node, c.Node)
}

// checkOfflineDump gives b the truncation in a dump. A connection would let a repair remove the
// events even if the truncation did not. In the data of releases 0.2 and 0.3, the truncation has no
// prefixes, and the new event has the number of a truncated one.
func checkOfflineDump(t *testing.T, dir string) {
	b := startTyped(t, memnet.New(memnet.Config{}), "b", dir)
	var watched []string
	for e := range b.log.Watch(within(t, time.Minute), clock.Vector{}) {
		watched = append(watched, e.Value)
		if e.Value == "3" {
			loadRecordedDump(t, b, dir)
			wantValues(t, "after the dump", map[string]string{"text": "seenoffline", "list": "[seen offline]", "log": "[offline]"}, b)
		}
	}

	if want := []string{"1", "2", "3", "offline"}; !slices.Equal(watched, want) {
		t.Errorf("the watch yielded %q, want %q", watched, want)
	}
}

func readRecorded(t *testing.T, dir, file string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, file))
	fixture.Must(t, err)
	return b
}

func loadRecordedDump(t *testing.T, n *typedNode, dir string) {
	t.Helper()
	dump := bytes.NewBuffer(readRecorded(t, dir, "dump"))
	fixture.Must(t, n.Sync(t.Context(), dump, gossip.SyncConfig{ReadOnly: true}))
}

// wantValues checks that the values of each node include those in want.
func wantValues(t *testing.T, when string, want map[string]string, nodes ...*typedNode) {
	t.Helper()
	for _, n := range nodes {
		got := n.values()
		for _, what := range slices.Sorted(maps.Keys(want)) {
			if got[what] != want[what] {
				t.Errorf("%s, %s has the %s %q, want %q", when, n.Name, what, got[what], want[what])
			}
		}
	}
}

// values describes the contents of each space, except that of the presence values.
func (n *typedNode) values() map[string]string {
	var users []recordedUser
	for _, user := range n.users.All() {
		user.Since = user.Since.UTC()
		users = append(users, user)
	}

	var siblings, events, list []string
	for _, s := range n.registers.Values("r") {
		siblings = append(siblings, s.Value)
	}
	slices.Sort(siblings)
	for e := range n.log.All() {
		events = append(events, e.Value)
	}
	for _, element := range n.lists.All("l") {
		list = append(list, element)
	}

	return map[string]string{
		"keys":      fmt.Sprint(maps.Collect(n.Map.All())),
		"users":     fmt.Sprint(users),
		"counters":  fmt.Sprint(maps.Collect(n.counters.All())),
		"restarts":  fmt.Sprint(n.numbers.Len("restarts")),
		"numbers":   fmt.Sprint(slices.Sorted(n.numbers.All("n"))),
		"words":     fmt.Sprint(slices.Sorted(n.words.All("w"))),
		"registers": fmt.Sprint(siblings),
		"log":       fmt.Sprint(events),
		"list":      fmt.Sprint(list),
		"text":      n.texts.Get("t"),
	}
}
