package gossip

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A key that was deleted while a node was away does not come back with that node, though the life in which
// it was deleted is over, and forgotten, and so both know the same.
func TestDeletedInAForgottenLife(t *testing.T) {
	for seed := range Size[int64](4, 20) {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{Seed: seed, Faults: memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 20 * time.Millisecond}})
			dirs := map[string]string{"a": t.TempDir(), "b": t.TempDir(), "c": t.TempDir()}
			open := func(name string) *peer {
				return startOn(t, net, name, storedIn(dirs[name]), func(c *Config) { c.ReportInterval, c.Seed = 200*time.Millisecond, seed+1 })
			}
			leave := func(p *peer) {
				if err := p.Leave(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			a, b, c := open("a"), open("b"), open("c")
			set(t, &a.m, "k", "v")
			eventually(t, time.Minute, "b and c have it", func() bool { return has(&b.m, "k", "v")() && has(&c.m, "k", "v")() })
			leave(c)
			if err := b.m.Delete(t.Context(), "k"); err != nil {
				t.Fatal(err)
			}
			eventually(t, time.Minute, "a has not", has(&a.m, "k", ""))
			leave(b)
			b = open("b")
			eventually(t, time.Minute, "that life of b is forgotten", func() bool { return a.Status().Vector.Len() == 1 && b.Status().Vector.Len() == 1 })
			c = open("c")
			eventually(t, time.Minute, "c has not", has(&c.m, "k", ""))
			time.Sleep(10 * time.Second) // virtual time
			for _, p := range []*peer{a, b, c} {
				if n := p.m.Len(); n > 0 {
					t.Errorf("seed %d: the key is back at %s", seed, p.cfg.Name)
				}
			}
		})
	}
}
