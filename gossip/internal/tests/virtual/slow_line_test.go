//go:build long

package virtual

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// In these tests, small messages share a narrow line with bulk data.

func TestDrainOvertakesBulkData(t *testing.T) {
	for name, tt := range map[string]struct {
		size  int
		alone bool          // no other member has the values
		limit time.Duration // for Drain to return
	}{
		"small values": {size: 10_000, limit: 5 * time.Second},
		"large values": {size: 900_000, limit: 5 * time.Second},
		"only copy":    {size: 10_000, alone: true, limit: 31 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := slowNetwork(40 * time.Millisecond)
				a, behind := fixture.Start(t, net, "a"), fixture.Start(t, net, "behind")
				if !tt.alone {
					fixture.Start(t, net, "fast")
				}
				routesToA := func() bool { return len(behind.ReadyOwners("key", 1, nil)) == 1 }
				fixture.Must(t, a.SetReady(t.Context(), true))
				fixture.Eventually(t, time.Minute, "a is ready", routesToA)
				net.SetBandwidth("behind", 256_000)
				setValues(t, a, 2_000_000/tt.size, tt.size)

				began := time.Now()
				drained := make(chan error, 1)
				go func() { drained <- a.Drain(within(t, 30*time.Second)) }()
				fixture.Eventually(t, 3*time.Second, "the member avoids a", func() bool { return !routesToA() })
				fixture.Must(t, <-drained)
				if took := time.Since(began); took > tt.limit {
					t.Errorf("Drain took %v, want at most %v", took, tt.limit)
				}

				fixture.Must(t, a.Crash())
				time.Sleep(time.Millisecond) // a restart takes time
				fixture.Start(t, net, "a")
				if m := behind.Members()[0]; !m.Live() || m.Draining {
					t.Errorf("the next process is listed as %+v, want live and not draining", m)
				}
			})
		})
	}
}

func TestLeaveWaitsForOneLargeUpdate(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(40 * time.Millisecond)
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		fixture.Must(t, b.Synced(t.Context()))
		net.SetBandwidth("b", 256_000)
		setValues(t, a, 2, 900_000) // each takes half a minute
		fixture.Must(t, a.Leave(t.Context()))
		wantSameLen(t, "Leave", b, a)
	})
}

// The rounds of a handoff are much shorter than the time that the values take to arrive.
func TestQueuedUpdatesAreNotResent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const count, size = 30, 1000
		net := slowNetwork(10 * time.Millisecond)
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		fixture.Must(t, b.Synced(t.Context()))
		net.SetBandwidth("b", 128_000)
		setValues(t, a, count, size)
		fixture.Must(t, a.HandOff(t.Context()))
		if got := net.Counters().SentBytes; got > 3*count*size {
			t.Errorf("the nodes sent %d bytes, want at most three times %d", got, count*size)
		}
	})
}

// The window of a catch-up shrinks until other messages wait only briefly.
func TestCatchUpKeepsQueueShort(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(40 * time.Millisecond)
		a := fixture.Start(t, net, "a")
		setValues(t, a, 2000, 1000)
		net.SetBandwidth("b", 256_000)
		ctx := within(t, 75*time.Second) // the values alone take 63 seconds
		b := fixture.Start(t, net, "b")
		fixture.Eventually(t, time.Minute, "b has half of the keys", func() bool { return b.Map.Len() > 1000 })
		b.Set(t, "own", "v")
		fixture.Must(t, a.Await(within(t, 3*time.Second), b.Token()))
		if inFlight := int(net.Counters().SentBytes) - 1050*b.Map.Len(); inFlight > 64_000 {
			t.Errorf("about %d bytes are in flight, want at most those of two seconds", inFlight)
		}
		fixture.Must(t, b.Synced(ctx))
	})
}

// The time that Synced allows a silent member begins after the transfer.
func TestSyncedAsksOtherMembersAfterTransfer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(40 * time.Millisecond)
		a, late := fixture.Start(t, net, "a"), fixture.Start(t, net, "late")
		fixture.Must(t, late.Synced(t.Context()))
		for _, to := range []string{"a", "new"} {
			net.SetLink("late", to, memnet.Faults{Loss: 1, Streams: true})
			net.SetLink(to, "late", memnet.Faults{Loss: 1, Streams: true})
		}
		setValues(t, a, 100, 10_000)
		late.Set(t, "late", "v")
		net.SetBandwidth("new", 1_000_000)
		n := fixture.Start(t, net, "new")
		fixture.Eventually(t, time.Minute, "the transfer ends", fixture.HaveLen(100, n))
		net.ResetLink("late", "new")
		net.ResetLink("new", "late")
		fixture.Must(t, n.Synced(t.Context()))
		if !n.Has("late", "v")() {
			t.Error("the node is synced without the key of the other member")
		}
	})
}

// The last edit of one writer takes a message past its limit of updates, and another writer follows.
func TestCatchUpWithEditsOfTwoWriters(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		for edit := range 2 {
			fixture.Must(t, a.Map.Edit(t.Context(), func(e *model.MapEdit[string]) (err error) {
				for i := range 1100 {
					err = errors.Join(err, e.Set(fmt.Sprint(edit, "/", i), "v"))
				}
				return err
			}))
		}
		fixture.Eventually(t, time.Minute, "b has the edits", fixture.Agree(a, b))
		b.Set(t, "later", "v")
		time.Sleep(time.Minute) // until the links are idle
		c := fixture.Start(t, net, "c")
		fixture.Must(t, c.Synced(t.Context()))
		wantSameLen(t, "Synced", c, b)
	})
}

// In a cluster that is not a full mesh, the source may have no link to the new node, whose neighbors relay updates.
func TestSlowCatchUpInLargeCluster(t *testing.T) {
	for _, size := range []int{1000, 200_000} {
		bubble.Test(t, func(t *testing.T) {
			net := slowNetwork(40 * time.Millisecond)
			a := fixture.Start(t, net, "writer")
			for _, name := range nodeNames(15) {
				fixture.Start(t, net, name)
			}
			setValues(t, a, 2_000_000/size, size)
			fixture.Must(t, a.Confirm(t.Context(), gossip.All))
			time.Sleep(time.Minute) // until the writes are no longer recent
			net.SetBandwidth("new", 512_000)
			n := fixture.Start(t, net, "new")
			if err := n.Synced(within(t, time.Minute)); err != nil { // the values alone take 31 seconds
				t.Errorf("with values of %d bytes: Synced = %v, want nil", size, err)
			}
		})
	}
}

// The source serves two snapshots at a time. The other nodes must not fetch updates that they would refuse.
func TestNewNodesFetchSnapshotOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const count, size, nodes = 400, 1000, 4
		net := slowNetwork(40 * time.Millisecond)
		source := fixture.Start(t, net, "source")
		setValues(t, source, count, size)
		source.Delete(t, "0")
		fixture.Eventually(t, time.Hour, "the tombstone is collected", func() bool { return collected(source) })

		var all []*fixture.Node
		for _, name := range nodeNames(nodes) {
			net.SetBandwidth(name, 1_000_000)
			all = append(all, fixture.Start(t, net, name))
		}
		for _, n := range all {
			fixture.Must(t, n.Synced(within(t, time.Minute)))
		}
		if got, want := net.Counters().SentBytes, uint64(nodes*count*size); got > want*13/10 {
			t.Errorf("the nodes sent %d bytes, want about %d", got, want)
		}
	})
}

// The answers to a leaving node are queued behind traffic that the node knows nothing of.
func TestLeaveBehindUnrelatedTraffic(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(40 * time.Millisecond)
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		fixture.Must(t, b.Synced(t.Context()))
		net.SetBandwidth("b", 128_000)
		other, err := net.Join("other")
		fixture.Must(t, err)
		fixture.Must(t, other.Send("b", transport.Stream, make([]byte, 300_000)))
		fixture.Must(t, other.Close(t.Context()))
		setValues(t, a, 10, 1000) // so that a's answers need the stream
		time.Sleep(time.Second)
		b.Set(t, "own", "v")
		fixture.Must(t, b.Leave(t.Context()))
		if !a.Has("own", "v")() {
			t.Error("a lacks the key of the node that has left")
		}
	})
}
