package gossip

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// inherit starts nodes that have bulkKeys keys, whose writer has left.
func inherit(t *testing.T, net *memnet.Network, names ...string) (heirs []*peer) {
	t.Helper()
	writer := startWithBulk(t, net, "writer")
	for _, name := range names {
		p := startOn(t, net, name, smallWindow)
		if err := p.Synced(t.Context()); err != nil {
			t.Fatal(err)
		}
		heirs = append(heirs, p)
	}
	if err := writer.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	return heirs
}

// Leave hands off keys that other nodes wrote, however long that takes. Nodes that leave together do not
// rely on each other.
func TestLeaveHandsOffInheritedKeys(t *testing.T) {
	for _, names := range [][]string{{"a"}, {"a", "b", "c"}} {
		bubble.Test(t, func(t *testing.T) {
			net := slowNetwork(100 * time.Millisecond)
			old := inherit(t, net, names...)
			young, begin := startOn(t, net, "young", smallWindow), time.Now()
			var wg sync.WaitGroup
			for _, p := range old {
				wg.Go(func() {
					if err := p.Leave(t.Context()); err != nil || young.m.Len() != bulkKeys {
						t.Errorf("%s: Leave returned %v when the heir had %d of %d keys", p.cfg.Name, err, young.m.Len(), bulkKeys)
					}
				})
			}
			wg.Wait()
			if d := time.Since(begin); d < 2*handOver {
				t.Errorf("the handoff took only %v, which does not test a slow one", d)
			}
			if err := young.Synced(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

// Leave reports the keys that it has inherited and could not hand off.
func TestLeaveReportsInheritedKeys(t *testing.T) {
	for _, cutShort := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{DetectAfter: time.Hour, Faults: memnet.Faults{MinDelay: 100 * time.Millisecond, Streams: true}})
			old := inherit(t, net, "a")[0]
			young := startOn(t, net, "young", smallWindow)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			time.AfterFunc(time.Second, func() {
				if cutShort {
					cancel()
				} else {
					net.Partition([]string{"young"})
				}
			})
			if err := old.Leave(ctx); !errors.Is(err, ErrNotHandedOver) || errors.Is(err, context.Canceled) != cutShort {
				t.Errorf("cut short: %t: Leave returned %v, want ErrNotHandedOver", cutShort, err)
			}
			time.Sleep(time.Minute) // virtual time
			if isSynced(young.Node) {
				t.Errorf("the heir is synced with %d of %d keys", young.m.Len(), bulkKeys)
			}
		})
	}
}

// A cluster that shuts down as a whole has no heirs, and its nodes soon find that out.
func TestWholeClusterLeaves(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(time.Millisecond)
		var all []*peer
		for _, name := range names(20) {
			all = append(all, startOn(t, net, name))
			set(t, &all[len(all)-1].m, name, "v")
		}
		begin := time.Now()
		var wg sync.WaitGroup
		for _, p := range all {
			wg.Go(func() {
				if err := p.Leave(t.Context()); err != nil || time.Since(begin) > time.Second {
					t.Errorf("%s: Leave returned %v after %v", p.cfg.Name, err, time.Since(begin))
				}
			})
		}
		wg.Wait()
	})
}
