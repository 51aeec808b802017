package virtual

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// The deprecated functions do what the methods of the same names do.
//
//nolint:staticcheck // this test calls the deprecated functions on purpose
func TestDeprecatedFunctions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		fixture.Eventually(t, time.Minute, "the nodes know each other", func() bool { return a.Status().Peers == 1 && b.Status().Peers == 1 })
		ctx := within(t, time.Minute)

		a.Set(t, "k", "v")
		if err := gossip.Confirm(ctx, a.Node, gossip.All); err != nil || !b.Has("k", "v")() {
			t.Fatalf("Confirm = %v, and b has the write: %v; want nil and true", err, b.Has("k", "v")())
		}
		if by, _, ok := gossip.LastWrite(b.Node, "s", "k"); !ok || by != a.Status().Self {
			t.Errorf("LastWrite = %v, %v; want %v, true", by, ok, a.Status().Self)
		}
		if views := gossip.Views(ctx, a.Node); len(views) != 2 || views[1].Name != "b" {
			t.Errorf("Views = %+v, want the views of a and b", views)
		}
		want, err := a.Explain(ctx, "s", "k", "b")
		fixture.Must(t, err)
		if got, err := gossip.Explain(ctx, a.Node, "s", "k", "b"); err != nil || got.Cause != want.Cause {
			t.Errorf("Explain = %+v, %v; want the cause %v", got, err, want.Cause)
		}

		token := gossip.Token(a.Node)
		if token != a.Token() {
			t.Errorf("Token = %q, want %q", token, a.Token())
		}
		if err := gossip.Await(ctx, b.Node, token); err != nil {
			t.Errorf("Await of a write that has arrived = %v, want nil", err)
		}
		net.Partition([]string{"a"}, []string{"b"})
		a.Set(t, "k", "unsent")
		if err := gossip.Await(within(t, time.Second), b.Node, a.Token()); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Await across a partition = %v, want %v", err, context.DeadlineExceeded)
		}
	})
}
