//go:build long

package virtual

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// The data that new nodes are fetching is not the writer's backlog, even if they are most of its peers.
func TestSlowJoinersDoNotBlockWriter(t *testing.T) {
	for _, size := range []int{1, 2} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				const keys = 1000
				value := strings.Repeat("v", 2000)
				net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})
				var writer *fixture.Node
				for i := range size {
					writer = fixture.Start(t, net, fmt.Sprint("old", i))
				}
				for i := range keys {
					writer.Set(t, fmt.Sprint(i), value)
				}
				time.Sleep(10 * time.Second)
				for i := range size {
					net.SetBandwidth(fmt.Sprint("new", i), 240_000)
					fixture.Start(t, net, fmt.Sprint("new", i))
				}
				for i := range 600 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					err := writer.Map.Set(ctx, fmt.Sprint(i), value)
					cancel()
					fixture.Must(t, err)
					time.Sleep(100 * time.Millisecond)
				}
			})
		})
	}
}
