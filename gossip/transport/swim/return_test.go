package swim_test

import (
	"context"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// A node that left, and starts again at its address, is there for its seeds when Start
// returns, as one is that has crashed: no packet has to tell them.
func TestReturnAfterLeave(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		never := func(cfg swim.Config) swim.Config {
			cfg.GossipInterval, cfg.PushPullInterval, cfg.RedialInterval = time.Hour, time.Hour, time.Hour
			return nw.attach(cfg)
		}
		seed := start(t, never(swim.Config{Name: "seed", Bind: "127.0.0.1:0"}))
		cfg := never(swim.Config{Name: "n", Bind: "127.0.0.1:0", Join: []string{seed.Addr()}})
		for _, how := range []string{"it is new", "it crashed", "it left"} {
			n := start(t, cfg)
			cfg.Bind = n.Addr()
			await(t, seed, "n", transport.Alive) // it answers before it has read the whole list
			if how == "it is new" {
				kill(n)
			} else {
				_ = n.Close(context.Background())
			}
		}
	})
}
