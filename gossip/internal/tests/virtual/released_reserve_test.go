package virtual

import (
	"bytes"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/store/disk"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var writeReserve = flag.String("write-reserve", "", "record deletes that are kept for absent nodes in the new file testdata/NAME.zip")

// A week after it was stored, a reserve still beats the older writes of the nodes that were away.
func TestReservesOfReleases(t *testing.T) {
	if *writeReserve != "" {
		bubble.Test(t, recordReserve)
	}
	for _, name := range []string{"reserve-3038a91f"} {
		for what, check := range map[string]func(t *testing.T, dir string){
			"directories": checkReserveWins,
			"backup":      checkRestoredReserveWins,
			"absences":    checkRecordedAbsences,
		} {
			t.Run(name+"/"+what, func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					time.Sleep(7 * 24 * time.Hour) // each bubble starts at the same time
					check(t, fixture.Unpack(t, name))
				})
			})
		}
	}
}

// recordReserve records the servers a and b, and a backup of a. They have deleted three keys that
// the member c or a device wrote while it was away. It also records the directories of those two.
func recordReserve(t *testing.T) {
	net, dir := memnet.New(memnet.Config{}), t.TempDir()
	a, b, c := startIn(t, net, "a", dir), startIn(t, net, "b", dir), startIn(t, net, "c", dir)
	device := startIn(t, memnet.New(memnet.Config{}), "device", dir)
	for _, key := range []string{"job", "note", "kept"} {
		a.Set(t, key, "first")
	}
	time.Sleep(10 * time.Second)
	visitAsClient(t, device, a)

	net.Partition([]string{"c"})
	c.Set(t, "job", "offline")
	c.Set(t, "of c", "offline")
	device.Set(t, "note", "offline")
	device.Set(t, "of device", "offline")
	time.Sleep(pastRemoval)

	// This key is newer than both absences, so its tombstone has a mark.
	c.Set(t, "created twice", "offline")
	time.Sleep(time.Second)
	a.Set(t, "created twice", "first")
	a.Delete(t, "job", "note", "created twice")
	time.Sleep(pastRemoval)
	wantReserve(t, a, 3, "c", "device")

	fixture.Must(t, os.WriteFile(filepath.Join(dir, "backup"), fixture.Backup(t, a), 0o600))
	for _, n := range []*fixture.Node{a, b, c, device} {
		fixture.Must(t, n.Crash())
	}
	recordTrimmed(t, *writeReserve, dir)
}

func checkReserveWins(t *testing.T, dir string) {
	net := memnet.New(memnet.Config{})
	net.Partition([]string{"c"})
	a, b := startIn(t, net, "a", dir), startIn(t, net, "b", dir)
	time.Sleep(pastRemoval) // the servers collect whatever they don't reserve
	wantReserve(t, a, 3, "c", "device")
	wantReserve(t, b, 3, "c", "device")

	c := startIn(t, net, "c", dir)
	device := startIn(t, memnet.New(memnet.Config{}), "device", dir)
	wantKeyValues(t, c, map[string]string{"job": "offline", "note": "first", "kept": "first", "of c": "offline", "created twice": "offline"})
	wantKeyValues(t, device, map[string]string{"job": "first", "note": "offline", "kept": "first", "of device": "offline"})

	net.Heal()
	time.Sleep(time.Minute)
	visitAsClient(t, device, b)
	time.Sleep(time.Minute)
	for _, n := range []*fixture.Node{a, b, c, device} {
		wantKeyValues(t, n, map[string]string{"kept": "first", "of c": "offline", "of device": "offline"})
		fixture.CheckInvariants(t, n)
	}
}

// checkRestoredReserveWins replaces the directory of a with its backup, and that of b with nothing.
func checkRestoredReserveWins(t *testing.T, dir string) {
	fixture.Must(t, os.RemoveAll(filepath.Join(dir, "a")))
	fixture.Must(t, os.RemoveAll(filepath.Join(dir, "b")))
	backup := bytes.NewReader(readRecorded(t, dir, "backup"))
	fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "a", Dir: filepath.Join(dir, "a")}, backup))

	checkReserveWins(t, dir)
}

// checkRecordedAbsences checks that the servers still tell the device from the failed member.
func checkRecordedAbsences(t *testing.T, dir string) {
	var weighed []string
	for _, c := range storedChanges(t, filepath.Join(dir, "a")) {
		for _, seat := range c.Seats {
			if seat.Absence.Weight > 0 {
				weighed = append(weighed, seat.Node)
			}
		}
	}
	if !slices.Contains(weighed, "c") || !slices.Contains(weighed, "device") {
		t.Errorf("the store has the absences of %q, want c and device", weighed)
	}

	net := memnet.New(memnet.Config{})
	a := startIn(t, net, "a", dir)
	startIn(t, net, "b", dir)
	time.Sleep(time.Minute)
	_, err := a.RetireUnreachable(t.Context())
	fixture.Must(t, err)
	if got := a.Status().Reserve.Nodes; !slices.Equal(got, []string{"device"}) {
		t.Errorf("after RetireUnreachable, the reserve is for %q, want only the device", got)
	}
}

// startIn starts a node in the directory dir/name.
func startIn(t *testing.T, net *memnet.Network, name, dir string) *fixture.Node {
	t.Helper()
	return fixture.Start(t, net, name, fixture.Dir(filepath.Join(dir, name)))
}

// storedChanges returns the records in the directory of a node that is not running.
func storedChanges(t *testing.T, dir string) (all []*record.Changes) {
	t.Helper()
	fixture.Must(t, disk.Read(dir, func(records []byte) error {
		return record.Decode(bytes.Clone(records), func(c *record.Changes) error {
			all = append(all, c)
			return nil
		})
	}))
	return all
}

func wantReserve(t *testing.T, n *fixture.Node, tombstones int, away ...string) {
	t.Helper()
	if got := n.Status().Reserve; got.Tombstones != tombstones || !slices.Equal(got.Nodes, away) {
		t.Errorf("%s has the reserve %+v, want %d tombstones for %q", n.Name, got, tombstones, away)
	}
}

func wantKeyValues(t *testing.T, n *fixture.Node, want map[string]string) {
	t.Helper()
	if got := maps.Collect(n.Map.All()); !maps.Equal(got, want) {
		t.Errorf("%s has %q, want %q", n.Name, got, want)
	}
}
