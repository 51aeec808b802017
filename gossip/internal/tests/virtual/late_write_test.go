//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A late write reaches a, which has collected the tombstone that hides it, and b, which has not. The nodes agree in
// the end, even if state hashes cannot reveal the difference.
func TestLateWriteEndsInAgreement(t *testing.T) {
	checkLateWrites(t, []lateWriteCase{{name: "TTL", ttl: 24 * time.Hour}})
}

type lateWriteCase struct {
	name     string
	ttl      time.Duration
	isBusy   bool
	hasRules bool
}

func checkLateWrites(t *testing.T, cases []lateWriteCase) {
	for _, tt := range cases {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newHoldCluster(t, "abc", func(cfg *gossip.Config) {
					if cfg.Name == "a" {
						cfg.RemoveAfter = 10 * time.Second
						fixture.NoReserve(cfg)
					}
					if tt.hasRules {
						fixture.Signed(cfg)
						cfg.MayWrite = func(string, string, time.Time) bool { return true }
					}
				})
				c.net.Partition([]string{"c"})
				if tt.ttl > 0 {
					fixture.Must(t, c.nodes["c"].Map.SetTTL(t.Context(), "job", "running", tt.ttl))
				} else {
					c.nodes["c"].Set(t, "job", "running")
				}
				time.Sleep(time.Second)
				c.nodes["a"].Delete(t, "job")
				time.Sleep(time.Minute)
				if a, b := tombstones(c.nodes["a"]), tombstones(c.nodes["b"]); a != 0 || b != 1 {
					t.Fatalf("setup: a has %d tombstones and b has %d, want 0 and 1", a, b)
				}

				// Node c must get the hole from a, not the tombstone from b.
				slow := memnet.Faults{MinDelay: 150 * time.Millisecond}
				c.net.SetFaults(slow)
				c.net.SetLink("b", "c", memnet.Faults{Loss: 1, Streams: true})
				c.net.Heal()
				for i := range 1800 {
					if i == 150 {
						c.net.SetLink("b", "c", slow)
					}
					if tt.isBusy {
						c.nodes["a"].Set(t, "a", fmt.Sprint(i))
						c.nodes["b"].Set(t, "b", fmt.Sprint(i))
					}
					time.Sleep(100 * time.Millisecond)
				}
				shows := map[bool][]string{}
				for name, n := range c.nodes {
					_, ok := n.Map.Get("job")
					shows[ok] = append(shows[ok], name)
				}
				if len(shows) > 1 {
					t.Errorf("three minutes after the outage, %v have the key and %v don't", shows[true], shows[false])
				}
			})
		})
	}
}

// After a total outage, a replacement and a returning node have each collected deletes that the other has missed. They
// verify each other's writes although a voter is missing.
func TestConfirmAfterTotalOutage(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: 5 * time.Second, Faults: memnet.Faults{MinDelay: time.Millisecond}})
		start := func(name string, opts ...fixture.Option) *fixture.Node {
			n := fixture.Start(t, net, name, opts...)
			fixture.Must(t, n.Synced(t.Context()))
			return n
		}
		work := func(n *fixture.Node, key string) {
			n.Set(t, key, "v")
			n.Delete(t, "job")
			time.Sleep(time.Minute)
		}
		stored := fixture.Dir(t.TempDir())
		old, b := start("old"), start("b", stored)
		work(old, "before")
		fixture.Must(t, errors.Join(old.Close(), b.Close()))
		time.Sleep(10 * time.Second)
		c := start("c")
		work(c, "during")
		b = start("b", stored)
		time.Sleep(time.Minute)
		b.Set(t, "from b", "v")
		c.Set(t, "from c", "v")

		calls := map[string]func(context.Context) error{
			"Confirm on b": func(ctx context.Context) error { return b.Confirm(ctx, 2) },
			"Confirm on c": func(ctx context.Context) error { return c.Confirm(ctx, 2) },
			"Await on b":   func(ctx context.Context) error { return b.Await(ctx, c.Token()) },
			"Await on c":   func(ctx context.Context) error { return c.Await(ctx, b.Token()) },
		}
		for name, call := range calls {
			if err := call(within(t, time.Minute)); err != nil {
				t.Errorf("%s = %v, want nil", name, err)
			}
		}
	})
}
