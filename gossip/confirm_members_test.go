//go:build long || race

package gossip_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/roster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// trackerLag is how long Members shows a change before the rest of a lagging node learns of it.
const trackerLag = time.Second

// laggingEndpoint widens the gap between a change of the member list and the batch that applies it.
type laggingEndpoint struct{ *memnet.Endpoint }

func (e laggingEndpoint) TrackMembers() transport.Tracker {
	return laggingTracker{roster.Track(e.Endpoint)}
}

type laggingTracker struct{ transport.Tracker }

func (t laggingTracker) Changes() (transport.Changes, <-chan struct{}) {
	time.Sleep(trackerLag)
	return t.Tracker.Changes()
}

// startLagging starts a node with a laggingEndpoint, and lets it settle.
func startLagging(t *testing.T, network *memnet.Network) *gossip.Node {
	t.Helper()
	endpoint, err := network.Join("lagging")
	fixture.Must(t, err)
	n, err := gossip.Start(t.Context(), gossip.Config{Name: "lagging", Transport: laggingEndpoint{endpoint}})
	fixture.Must(t, err)
	t.Cleanup(func() { _ = fixture.Crash(n) })

	fixture.Must(t, n.Synced(t.Context()))
	time.Sleep(time.Minute)
	return n
}

// joinMute adds a member that answers nothing, and returns once n lists it as live.
func joinMute(t *testing.T, network *memnet.Network, n *gossip.Node, name string) {
	t.Helper()
	endpoint, err := network.Join(name)
	fixture.Must(t, err)
	t.Cleanup(func() { _ = endpoint.Close(context.Background()) })
	awaitListed(t, n, name, transport.Alive)
}

// awaitListed polls Members, because MemberEvents lags too.
func awaitListed(t *testing.T, n *gossip.Node, name string, state transport.State) {
	t.Helper()
	isWanted := func(m gossip.Member) bool { return m.Name == name && m.State == state }
	deadline := time.Now().Add(time.Minute)
	for !slices.ContainsFunc(n.Members(), isWanted) {
		if time.Now().After(deadline) {
			t.Fatalf("Members = %+v, want %s to be %v", n.Members(), name, state)
		}
		time.Sleep(time.Millisecond)
	}
}

// preemptedContext stands for a caller that loses the processor just as it begins to wait.
type preemptedContext struct {
	context.Context
	once sync.Once
}

func (c *preemptedContext) Done() <-chan struct{} {
	c.once.Do(func() { time.Sleep(2 * trackerLag) })
	return c.Context.Done()
}

func wantLacking(t *testing.T, err error, name string) {
	t.Helper()
	short, ok := errors.AsType[*gossip.ConfirmError](err)
	if !ok || !slices.Equal(short.Lacking, []string{name}) {
		t.Errorf("Confirm = %v, want an error in which only %q lacks the write", err, name)
	}
}

func TestConfirmCountsMemberListedBeforeCall(t *testing.T) {
	for name, copies := range map[string]gossip.Copies{"Majority": gossip.Majority, "Live": gossip.Live, "All": gossip.All} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				network := memnet.New(memnet.Config{})
				n := startLagging(t, network)
				fixture.Must(t, n.SetMetadata(t.Context(), []byte("1")))
				joinMute(t, network, n, "new")

				ctx, cancel := context.WithTimeout(t.Context(), 5*trackerLag)
				defer cancel()
				wantLacking(t, n.Confirm(&preemptedContext{Context: ctx}, copies), "new")
			})
		})
	}
}

// The node is alone when Confirm begins, so at first it has nobody to ask.
func TestConfirmAsksMemberListedBeforeCall(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "other")
		c.Network.Partition([]string{"lagging"})
		n := startLagging(t, c.Network)
		fixture.Must(t, n.SetMetadata(t.Context(), []byte("1")))
		c.Network.Heal()
		awaitListed(t, n, "other", transport.Alive)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		fixture.Must(t, n.Confirm(ctx, gossip.All))

		members := c.Node("other").Members()
		if !slices.ContainsFunc(members, func(m gossip.Member) bool { return string(m.Metadata) == "1" }) {
			t.Errorf("after Confirm, the other node lists %+v, want a member with the metadata", members)
		}
	})
}

func TestConfirmCountsMemberListedDuringCall(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "old")
		n := startLagging(t, c.Network)
		c.Network.SetFaults(memnet.Faults{MinDelay: trackerLag / 10})
		fixture.Must(t, n.SetMetadata(t.Context(), []byte("1")))

		ctx, cancel := context.WithTimeout(t.Context(), 5*trackerLag)
		defer cancel()
		result := make(chan error, 1)
		go func() { result <- n.Confirm(ctx, gossip.All) }()
		synctest.Wait()
		joinMute(t, c.Network, n, "new")

		wantLacking(t, <-result, "new")
	})
}

// A change that adds no member only delays Confirm, and a deadline in that time is explained.
func TestConfirmWaitsForMembershipChange(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "leaving")
		n := startLagging(t, c.Network)
		fixture.Must(t, c.Node("leaving").Leave(t.Context()))
		awaitListed(t, n, "leaving", transport.Left)

		ctx, cancel := context.WithTimeout(t.Context(), trackerLag/10)
		defer cancel()
		want := "the member list has just changed"
		if err := n.Confirm(ctx, gossip.All); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), want) {
			t.Errorf("Confirm = %v, want a timeout with %q", err, want)
		}

		began := time.Now()
		fixture.Must(t, n.Confirm(t.Context(), gossip.All))
		if took := time.Since(began); took > trackerLag {
			t.Errorf("Confirm took %v, want at most %v", took, trackerLag)
		}
	})
}

func TestRetireAgreesWithMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "returns", "crashes")
		n := startLagging(t, c.Network)
		c.Network.Crash("returns")
		time.Sleep(time.Minute)

		joinMute(t, c.Network, n, "returns")
		if err := n.Retire(t.Context(), "returns"); !errors.Is(err, gossip.ErrAlive) {
			t.Errorf("Retire of a member that is listed as alive = %v, want ErrAlive", err)
		}

		c.Network.Crash("crashes")
		awaitListed(t, n, "crashes", transport.Failed)
		if err := n.Retire(t.Context(), "crashes"); err != nil {
			t.Errorf("Retire of a member that is listed as failed = %v, want nil", err)
		}
	})
}
