//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// union returns the items of all lists, sorted and without duplicates.
func union(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// Three nodes, each with four concurrent callers, add 240 items to one value, and keep them all.
func TestRegisterUpdateLosesNothing(t *testing.T) {
	const callers, itemsPerCaller = 4, 20
	for name, disturb := range map[string]func(*gossiptest.Cluster){
		"delay": func(c *gossiptest.Cluster) {
			c.Network.SetFaults(memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 30 * time.Millisecond})
		},
		"loss": func(c *gossiptest.Cluster) {
			c.Network.SetFaults(memnet.Faults{MaxDelay: 30 * time.Millisecond, Loss: 0.2, Duplicate: 0.2})
		},
		"partition": func(c *gossiptest.Cluster) { c.Partition([]string{"c"}) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				names := nodeNames(3)
				cluster := gossiptest.Start(t, names...)
				registers := make([]model.Register[[]string], len(names))
				for i, node := range names {
					fixture.Must(t, cluster.Node(node).Attach("items", &registers[i]))
				}
				disturb(cluster)

				want := make([]string, len(names)*callers*itemsPerCaller)
				for i := range want {
					want[i] = fmt.Sprintf("%03d", i)
				}
				var wg sync.WaitGroup
				for caller, items := range slices.Collect(slices.Chunk(want, itemsPerCaller)) {
					wg.Go(func() {
						for _, item := range items {
							err := registers[caller/callers].Update(t.Context(), "all", func(lists [][]string) []string {
								return union(append(lists, []string{item})...)
							})
							if err != nil {
								t.Errorf("Update with item %s: %v", item, err)
							}
							time.Sleep(10 * time.Millisecond) // lets siblings arrive between writes
						}
					})
				}
				wg.Wait()
				cluster.Network.SetFaults(memnet.Faults{})
				cluster.Heal()
				cluster.Agree()

				for i, node := range names {
					var got []string
					siblings := registers[i].Values("all")
					for _, s := range siblings {
						got = union(got, s.Value)
					}
					if !slices.Equal(got, want) || len(siblings) > len(names) {
						t.Errorf("%s has %d items in %d siblings, want %d in at most one per node", node, len(got), len(siblings), len(want))
					}
				}
			})
		})
	}
}

// A panic in the function reaches the caller, writes nothing, and leaves the node usable.
func TestRegisterUpdatePanics(t *testing.T) {
	for _, throttled := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			_, a, b := startPair(t)
			var here, there model.Register[int]
			fixture.Must(t, errors.Join(a.Attach("r", &here), b.Attach("r", &there), here.Set(t.Context(), "n", 1)))
			if throttled {
				exhaust(t, a)
			}
			func() {
				defer func() {
					if got := recover(); got != "bad merge" {
						t.Errorf("throttled %t: recovered %v, want the function's panic", throttled, got)
					}
				}()
				here.Update(t.Context(), "n", func([]int) int { panic("bad merge") })
			}()
			fixture.Must(t, here.Update(t.Context(), "n", func(values []int) int { return values[0] + 1 }))
			fixture.Eventually(t, time.Minute, "b has the next update", func() bool {
				n, _ := there.Get("n")
				return n == 2
			})
			fixture.CheckInvariants(t, a, b)
		})
	}
}

// Throttled updates take effect once each, even if their functions run twice.
func TestRegisterUpdateWhileThrottled(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		_, a, _ := startPair(t)
		var r model.Register[int]
		fixture.Must(t, errors.Join(a.Attach("r", &r), r.Set(t.Context(), "n", 0)))
		exhaust(t, a)
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() {
				if err := r.Update(t.Context(), "n", func(values []int) int { return values[0] + 1 }); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if n, _ := r.Get("n"); n != 50 {
			t.Errorf("the value is %d after 50 increments", n)
		}
	})
}

func TestRegisterUpdateIsTooLarge(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a")
		var r model.Register[[]byte]
		fixture.Must(t, errors.Join(a.Attach("r", &r), r.Set(t.Context(), "v", []byte("kept"))))
		err := r.Update(t.Context(), "v", func([][]byte) []byte { return make([]byte, 1<<20) })
		if got, _ := r.Get("v"); !errors.Is(err, gossip.ErrTooLarge) || string(got) != "kept" {
			t.Errorf("Update = %v and left %d bytes, want ErrTooLarge and the old value", err, len(got))
		}
	})
}

func TestRegisterExpiry(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, ctx := gossiptest.Start(t, "a", "b"), t.Context()
		var a, b model.Register[string]
		fixture.Must(t, errors.Join(c.Node("a").Attach("s", &a), c.Node("b").Attach("s", &b), a.Set(ctx, "siblings", "replaced")))
		c.Agree()
		c.Partition([]string{"a"}, []string{"b"})
		for _, name := range []string{"siblings", "resolved", "permanent"} {
			fixture.Must(t, a.SetTTL(ctx, name, "long", 3*time.Minute))
			time.Sleep(time.Second)
			fixture.Must(t, b.UpdateTTL(ctx, name, time.Minute, func([]string) string { return "short" }))
		}
		fixture.Must(t, a.Set(ctx, "permanent", "forever"))
		c.Heal()
		c.Agree()
		fixture.Must(t, errors.Join(a.Resolve(ctx, "resolved", slices.Max), a.Resolve(ctx, "permanent", slices.Min)))
		fixture.Must(t, c.Node("b").Close()) // expired values are no longer collected

		for _, want := range []string{"permanent=forever resolved=short siblings=long", "permanent=forever"} {
			time.Sleep(2 * time.Minute)
			var got []string
			for name, siblings := range a.All() {
				if v, _ := a.Get(name); len(siblings) == 1 && len(a.Values(name)) == 1 {
					got = append(got, name+"="+v)
				}
			}
			if strings.Join(got, " ") != want || a.Len() != len(got) {
				t.Errorf("got %q in %d registers, want %s", got, a.Len(), want)
			}
		}
		if a.SetTTL(ctx, "x", "v", 0) == nil || a.UpdateTTL(ctx, "x", -1, slices.Max) == nil {
			t.Error("a TTL that is not positive is accepted")
		}
	})
}
