package group_test

import (
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Each way to close an in-memory copy passes on its writes, or reports their loss. The parent's own
// directory makes no difference.
func TestCloseWithWritesInMemory(t *testing.T) {
	for name, closeCopy := range map[string]func(*host, *replica) error{
		"group":  func(_ *host, r *replica) error { return r.Close() },
		"host":   func(h *host, _ *replica) error { return h.Close() },
		"parent": func(h *host, _ *replica) error { return h.node.Close() },
	} {
		for network, want := range map[string]error{"slow": nil, "partitioned": gossip.ErrNotHandedOver} {
			t.Run(name+"/"+network, func(t *testing.T) {
				inCluster(t, func(t *testing.T, c *cluster) {
					b := c.start("b")
					c.options = []fixture.Option{fixture.Dir(t.TempDir())}
					a := c.start("a")
					here, there := a.sync("g", inMemory), b.sync("g", inMemory)
					time.Sleep(time.Minute)
					c.net.SetFaults(memnet.Faults{MinDelay: 20 * time.Millisecond, Streams: true, Calls: true})
					if want != nil {
						c.net.Partition([]string{"a"})
					}
					written := here.fill("k", 3)

					if err := closeCopy(a, here); !errors.Is(err, want) {
						t.Errorf("Close = %v, want %v", err, want)
					}
					if want == nil {
						there.mustHave(written)
					}
				})
			})
		}
	}
}
