package virtual

import (
	"flag"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var writeHolds = flag.String("write-holds", "", "record a tombstone held for a failed member in the new file testdata/NAME.zip")

// The current code reads the failure times that earlier releases stored. It holds tombstones for
// RemoveAfter from the failure, rather than from its own start, and then moves them to the reserve.
func TestHoldsOfReleases(t *testing.T) {
	if *writeHolds != "" {
		bubble.Test(t, recordHold)
	}
	for _, name := range []string{"holds-f4a2bcfa", "holds-a0397c6b", "holds-6efe84a0", "holds-10950892", "holds-0886de07", "holds-728828c9", "holds-3038a91f"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				time.Sleep(7 * time.Minute) // each bubble starts at the same time
				a, _ := startHoldingNodes(t, memnet.New(memnet.Config{}), fixture.Unpack(t, name))

				time.Sleep(2 * time.Minute)
				if tombstones(a) != 1 || collected(a) {
					t.Errorf("9 minutes after the failure, a has %d tombstones and the reserve %+v, want one that is held", tombstones(a), a.Status().Reserve)
				}

				time.Sleep(5 * time.Minute)
				if got := a.Status().Reserve; got.Tombstones != 1 || !slices.Equal(got.Nodes, []string{"c"}) {
					t.Errorf("14 minutes after the failure, the reserve is %+v, want one tombstone for c", got)
				}

				fixture.Must(t, a.Retire(t.Context(), "c"))
				time.Sleep(time.Minute)
				if got := a.Status().Stats.Collected; got != 1 {
					t.Errorf("after Retire, %d tombstones are collected, want 1", got)
				}
				fixture.CheckInvariants(t, a)
			})
		})
	}
}

func startHoldingNodes(t *testing.T, net *memnet.Network, dir string) (a, b *fixture.Node) {
	hold := func(c *gossip.Config) { c.RemoveAfter = 10 * time.Minute }
	a = fixture.Start(t, net, "a", hold, fixture.Dir(filepath.Join(dir, "a")))
	b = fixture.Start(t, net, "b", hold, fixture.Dir(filepath.Join(dir, "b")))
	return a, b
}

// recordHold records two nodes that have deleted a key while a third was cut off.
func recordHold(t *testing.T) {
	net, dir := memnet.New(memnet.Config{}), t.TempDir()
	a, b := startHoldingNodes(t, net, dir)
	fixture.Start(t, net, "c")
	fixture.Must(t, a.Map.Set(t.Context(), "k", "v"))
	time.Sleep(10 * time.Second)

	net.Partition([]string{"c"})
	fixture.Must(t, a.Map.Delete(t.Context(), "k"))
	time.Sleep(2 * time.Minute)

	fixture.Must(t, a.Close())
	fixture.Must(t, b.Close())
	fixture.Record(t, *writeHolds, dir)
}
