//go:build long

package virtual

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

func TestRetireThousands(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const names = 3000
		network, log := delayedNetwork(1), new(fixture.Log)
		a := fixture.Start(t, network, "a", collectQuickly, log.Use)
		sender, err := network.Join(stranger.Node)
		fixture.Must(t, err)
		for i := range names {
			writer := stranger
			writer.Node = fmt.Sprint("pod", i)
			fixture.Must(t, sender.Send("a", transport.Stream, forgedMessage(a, stranger, writer, 0, forgedUpdate(time.Now(), writer.Node, "v"))))
			time.Sleep(time.Millisecond)
		}
		fixture.Eventually(t, time.Minute, "a has the keys", fixture.HaveLen(names, a))
		network.Crash(stranger.Node)
		b := startPod(t, network, "b", "k", collectQuickly)
		fixture.Eventually(t, time.Minute, "the majority is lost", log.Has("use RetireUnreachable"))
		fixture.Eventually(t, time.Minute, "the sender is forgotten", func() bool { return len(a.Members()) == 2 })
		if got, err := a.RetireUnreachable(t.Context()); err != nil || len(got) != names+1 {
			t.Fatalf("RetireUnreachable = %d names, %v; want %d", len(got), err, names+1)
		}
		a.Delete(t, "k")
		awaitCollection(t, a, b)
		fixture.Eventually(t, time.Minute, "the keys of the retired nodes remain", fixture.HaveLen(names, a, b))
	})
}
