//go:build long || race

package virtual

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// joiner is a transport whose Join calls a function and succeeds.
type joiner struct {
	transport.Transport
	join func()
}

func (j joiner) Join(context.Context, ...string) (int, error) {
	j.join()
	return 1, nil
}

// On a synced node, Join waits for the data of a member whose messages do not arrive. The node stays
// synced, and accepts writes.
func TestJoinWaitsForData(t *testing.T) {
	for _, tt := range []struct {
		name    string
		then    func(net *memnet.Network, a, b *fixture.Node)
		fails   bool
		wantErr error // nil for any
	}{
		{"the data arrives", func(net *memnet.Network, _, _ *fixture.Node) { net.ResetLink("b", "a") }, false, nil},
		{"the context ends", func(*memnet.Network, *fixture.Node, *fixture.Node) {}, true, context.DeadlineExceeded},
		{"the node closes", func(_ *memnet.Network, a, _ *fixture.Node) { _ = a.Close() }, true, gossip.ErrClosed},
		{"the member fails", func(_ *memnet.Network, _, b *fixture.Node) { _ = b.Close() }, true, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				var a, b *fixture.Node
				a = fixture.Start(t, net, "a", func(c *gossip.Config) {
					c.Transport = joiner{c.Transport, func() {
						net.SetLink("b", "a", memnet.Faults{Loss: 1, Streams: true})
						b = fixture.Start(t, net, "b")
						b.Set(t, "k", "v")
						time.AfterFunc(10*time.Second, func() {
							if !a.Status().Synced || a.Map.TrySet(t.Context(), "own", "v") != nil {
								t.Error("during Join, the node is not synced or rejects a write")
							}
							tt.then(net, a, b)
						})
					}}
				})
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				n, err := a.Join(ctx, "b")
				if n != 1 || (err != nil) != tt.fails || tt.wantErr != nil && !errors.Is(err, tt.wantErr) || tt.wantErr == nil && ctx.Err() != nil {
					t.Errorf("Join = %d, %v; want 1, failure %v, error %v", n, err, tt.fails, tt.wantErr)
				}
				if has := a.Has("k", "v")(); has == tt.fails {
					t.Errorf("Join returned %v, and the node has the key: %v", err, has)
				}
			})
		})
	}
}

func TestJoinUnsupported(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		if n, err := fixture.StartAlone(t, "a").Join(t.Context(), "b"); n != 0 || !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("Join on memnet = %d, %v; want 0, ErrUnsupported", n, err)
		}
	})
}

// The catch-up from the new member begins before Join can ask for its vector, and an old member answers at once.
func TestJoinWaitsForRunningCatchUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(40 * time.Millisecond)
		net.Partition([]string{"other"})
		other := fixture.Start(t, net, "other")
		setValues(t, other, 1000, 1000)
		fixture.Start(t, net, "old")
		var a *fixture.Node
		a = fixture.Start(t, net, "a", func(c *gossip.Config) {
			c.Transport = joiner{c.Transport, func() {
				net.SetBandwidth("other", 1_000_000)
				net.Heal()
				fixture.Eventually(t, time.Minute, "a is catching up", func() bool { return a.Status().CatchUp.From == "other" })
			}}
		})
		fixture.Must(t, a.Synced(t.Context()))
		net.SetLink("other", "old", memnet.Faults{Loss: 1, Streams: true})
		_, err := a.Join(t.Context(), "other")
		fixture.Must(t, err)
		wantSameLen(t, "Join", a, other)
	})
}
