//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

const (
	liveDetection = 5 * time.Second // how long a crash goes unnoticed
	liveRoundTrip = 2 * time.Millisecond
)

// startLive starts synced nodes with the given names.
func startLive(t *testing.T, names ...string) (*memnet.Network, []*fixture.Node) {
	t.Helper()
	faults := memnet.Faults{MinDelay: liveRoundTrip / 2, MaxDelay: liveRoundTrip / 2}
	net := memnet.New(memnet.Config{DetectAfter: liveDetection, Faults: faults})
	var nodes []*fixture.Node
	for _, name := range names {
		n := fixture.Start(t, net, name)
		fixture.Must(t, n.Synced(t.Context()))
		nodes = append(nodes, n)
	}
	time.Sleep(time.Minute)
	return net, nodes
}

// wantLive writes on the first node, and checks that Live confirms that on all of them in time.
func wantLive(t *testing.T, limit time.Duration, nodes ...*fixture.Node) {
	t.Helper()
	value := time.Now().String()
	nodes[0].Set(t, "k", value)
	fixture.Must(t, nodes[0].Confirm(within(t, limit), gossip.Live))
	for _, n := range nodes {
		if !n.Has("k", value)() {
			t.Errorf("Confirm(Live) returned nil while %v lacked the write", n.Status().Self)
		}
	}
}

// wantNoLive writes on n, and checks that Live times out because it needs the given failed members.
func wantNoLive(t *testing.T, n *fixture.Node, failed ...string) {
	t.Helper()
	n.Set(t, "k", "unconfirmed")
	err := n.Confirm(within(t, time.Minute), gossip.Live)
	short, ok := errors.AsType[*gossip.ConfirmError](err)
	if !ok || !errors.Is(err, context.DeadlineExceeded) || !slices.Equal(short.Failed, failed) {
		t.Errorf("Confirm(Live) = %v, want a timeout because %v have failed", err, failed)
	}
}

// A crash blocks Live only until it is detected, even after the crashed members outnumber the live
// ones.
func TestLiveSurvivesReplacements(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, nodes := startLive(t, "a", "b", "c")
		for i := range 4 {
			fixture.Must(t, nodes[2].Close())
			wantLive(t, liveDetection+time.Second, nodes[:2]...)
			wantLive(t, 5*liveRoundTrip, nodes[:2]...)

			nodes[2] = fixture.Start(t, net, fmt.Sprint("replacement", i))
			fixture.Must(t, nodes[2].Synced(t.Context()))
			wantLive(t, time.Second, nodes...)
			time.Sleep(10 * time.Second)
		}
	})
}

// Only the larger side of a partition confirms.
func TestLiveNeedsMajority(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, nodes := startLive(t, "a", "b", "c", "d")

		net.Partition([]string{"a", "b"}, []string{"c", "d"})
		wantNoLive(t, nodes[0], "c", "d")
		wantNoLive(t, nodes[2], "a", "b")
		net.Heal()
		time.Sleep(time.Minute)
		wantLive(t, time.Second, nodes...)

		net.Partition([]string{"a"})
		wantNoLive(t, nodes[0], "b", "c", "d")
		wantLive(t, time.Second, nodes[1:]...)
	})
}

// The survivor of two confirms again in each of the ways that the comment on Live names.
func TestLiveOnSurvivorOfTwo(t *testing.T) {
	for name, remedy := range map[string]func(*testing.T, *memnet.Network, *fixture.Node){
		"Retire":      func(t *testing.T, _ *memnet.Network, a *fixture.Node) { fixture.Must(t, a.Retire(t.Context(), "b")) },
		"RemoveAfter": func(*testing.T, *memnet.Network, *fixture.Node) { time.Sleep(10 * time.Minute) },
		"join": func(t *testing.T, net *memnet.Network, _ *fixture.Node) {
			fixture.Must(t, fixture.Start(t, net, "c").Synced(t.Context()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, nodes := startLive(t, "a", "b")
				fixture.Must(t, nodes[1].Close())
				wantNoLive(t, nodes[0], "b")

				remedy(t, net, nodes[0])
				wantLive(t, time.Second, nodes[0])
			})
		})
	}
}

// A new node may know only some of the members, so it confirms nothing until it is synced.
func TestLiveWaitsUntilSynced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, nodes := startLive(t, "a", "b")
		c := fixture.Start(t, net, "c")

		err := c.Confirm(within(t, liveRoundTrip/4), gossip.Live)
		if err == nil || !strings.Contains(err.Error(), "this node has not caught up with its cluster") {
			t.Errorf("Confirm(Live) before Synced = %v, want an error that says so", err)
		}
		wantLive(t, 5*time.Second, c, nodes[0], nodes[1])
	})
}

// Devices vote, so they help a server that is cut off to exclude the other servers. It must not
// confirm by itself, even after a restart.
func TestLiveIgnoresVotesOfDevices(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, _ := startLive(t, "b", "c")
		dir := fixture.Dir(t.TempDir())
		a := fixture.Start(t, net, "a", dir)
		for _, name := range []string{"phone", "tablet"} {
			device := fixture.StartAlone(t, name)
			connect(t.Context(), a, gossip.SyncConfig{Live: true, Client: true}, device, gossip.SyncConfig{Live: true}, 0)
		}
		time.Sleep(time.Minute)

		net.Partition([]string{"a"})
		wantNoLive(t, a, "b", "c")

		fixture.Must(t, a.Close())
		a = fixture.Start(t, net, "a", dir)
		wantNoLive(t, a, "b", "c")

		net.Heal()
		wantLive(t, time.Minute, a)
	})
}

// A node confirms by itself if it is alone for a reason other than the failure of a working member.
func TestLiveOnLastMember(t *testing.T) {
	t.Run("others crashed and left", func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			_, nodes := startLive(t, "a", "b", "c")
			fixture.Must(t, nodes[2].Close())
			time.Sleep(3 * liveDetection)

			fixture.Must(t, nodes[1].Leave(t.Context()))
			wantLive(t, time.Second, nodes[0])
		})
	})

	t.Run("other never synced", func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			net, nodes := startLive(t, "a")
			net.SetFaults(memnet.Faults{Loss: 1})
			b := fixture.Start(t, net, "b")
			time.Sleep(time.Second)

			fixture.Must(t, b.Close())
			wantLive(t, 2*liveDetection, nodes[0])
		})
	})
}
