//go:build long

package virtual

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// The writes of later incarnations overtake the backlog of the first. Confirm and Await wait for the backlog too.
func TestBacklogOfEarlierIncarnation(t *testing.T) {
	calls := map[string]func(ctx context.Context, writer, reader *fixture.Node) error{
		"Confirm": func(ctx context.Context, writer, _ *fixture.Node) error { return writer.Confirm(ctx, gossip.All) },
		"Await": func(ctx context.Context, writer, reader *fixture.Node) error {
			return reader.Await(ctx, writer.Token())
		},
	}
	for name, call := range calls {
		for _, runs := range []int{3, 18} { // a token cannot list 18 incarnations
			t.Run(fmt.Sprint(name, "/", runs), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: 10 * time.Millisecond}})
					dir := unsyncedDir(t)
					reader := fixture.Start(t, net, "reader")
					writer := fixture.Start(t, net, "writer", dir)
					fixture.Must(t, writer.Synced(t.Context()))
					net.SetBandwidth("writer", 1_000_000)
					net.Partition([]string{"writer"}, []string{"reader"})
					random := rand.NewChaCha8([32]byte{})
					value := make([]byte, 5000)
					for i := range 800 {
						_, _ = random.Read(value)
						writer.Set(t, fmt.Sprint(i), string(value))
					}
					time.Sleep(5 * time.Second)
					net.Heal()
					writer = restartAndWrite(t, net, writer, runs, dir)
					if reader.Map.Len() == writer.Map.Len() {
						t.Fatal("the backlog arrived before the call")
					}

					fixture.Must(t, call(within(t, 10*time.Minute), writer, reader))
					if got, want := reader.Map.Len(), writer.Map.Len(); got != want {
						t.Errorf("%s returned nil while the reader had %d of %d keys", name, got, want)
					}
				})
			})
		}
	}
}
