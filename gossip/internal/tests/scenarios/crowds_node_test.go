//go:build long || race

package scenarios

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// nodeItems returns the number of items in each space.
func nodeItems() int { return fixture.Size(5_000, 100_000) }

// nodeCallers is the size of a crowd.
const nodeCallers = 200

func nodeKey(i int) string { return fmt.Sprintf("key/%08x", uint32(i)*2654435761) }

// nodeCluster starts nodes whose messages take 5 ms, so that concurrent calls overlap.
func nodeCluster(t *testing.T, names ...string) *gossiptest.Cluster {
	c := gossiptest.Start(t, names...)
	c.Network.SetFaults(memnet.Faults{MinDelay: 5 * time.Millisecond, MaxDelay: 5 * time.Millisecond})
	return c
}

// settle lets the nodes of a bubble finish the work that loading has caused.
func settle() {
	time.Sleep(time.Second)
	synctest.Wait()
}

// A nodeCost holds the bytes that all nodes have allocated and sent.
type nodeCost struct{ allocated, sent uint64 }

// nodeCrowd makes concurrent calls, and returns their total cost.
func nodeCrowd(t *testing.T, c *gossiptest.Cluster, name string, callers int, call func(i int) error) (cost nodeCost) {
	t.Helper()
	failures := make(chan error, callers)
	before := c.Network.Counters().SentBytes
	cost.allocated = testutil.Allocated(func() {
		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				if err := call(i); err != nil {
					failures <- err
				}
			})
		}
		wg.Wait()
	})
	cost.sent = c.Network.Counters().SentBytes - before

	t.Logf("%s, %d callers: allocated %d KiB, sent %d bytes", name, callers, cost.allocated>>10, cost.sent)
	if count := len(failures); count > 0 {
		t.Errorf("%s: %d of %d calls failed, the first with: %v", name, count, callers, <-failures)
	}
	return cost
}

// On a node that has just fetched its data, a further caller costs little memory, and callers with
// the same question share its messages.
func TestNodeCrowds(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := nodeCluster(t, "a")
		a := c.Node("a")
		var (
			values, relayed, fetched model.Map[string]
			counters                 model.Counter
			services                 model.PresenceMap[string]
		)
		must(t, a.Attach("map", &values), a.Attach("relayed", &relayed))
		must(t, a.Attach("counter", &counters), a.Attach("services", &services))
		for i := range nodeItems() {
			key := nodeKey(i)
			must(t, values.Set(ctx, key, "v"), relayed.Set(ctx, key, "v"))
			must(t, counters.Add(ctx, key, 1), services.Set(ctx, key, "v"))
		}
		registry := prometheus.NewRegistry()
		b := c.JoinWith(gossip.Config{Name: "b", Metrics: registry})
		must(t, b.Attach("map", &fetched), b.Attach("counter", new(model.Counter)))
		must(t, b.Attach("services", new(model.PresenceMap[string])))
		settle()

		explain := func(space string, keys int) func(int) error {
			return func(i int) error {
				e, err := b.Explain(ctx, space, nodeKey(i%keys), "a")
				if err == nil && e.Cause != gossip.CauseShown {
					return errors.New(e.Text)
				}
				return err
			}
		}
		for _, tt := range []struct {
			name     string
			call     func(i int) error
			distinct bool   // each caller needs its own messages
			extra    uint64 // the bytes that each caller needs for a large result
		}{
			{name: "Confirm", call: func(int) error { return b.Confirm(ctx, gossip.All) }},
			{name: "Await", call: func(int) error { return a.Await(ctx, b.Token()) }},
			{name: "Synced", call: func(int) error { return b.Synced(ctx) }},
			{name: "Flush", call: func(int) error { return b.Flush(ctx) }},
			{name: "Status, Members, LastWrite, and Expiry", call: func(i int) error {
				b.Status()
				b.Members()
				b.LastWrite("map", nodeKey(i))
				b.Expiry("map", nodeKey(i))
				return nil
			}},
			{name: "MemberEvents", call: func(int) error {
				for range b.MemberEvents(ctx) {
					return nil
				}
				return errors.New("no event")
			}},
			{name: "metrics", extra: 512 << 10, call: func(int) error {
				_, err := registry.Gather()
				return err
			}},
			{name: "Views", call: func(int) error {
				if text := b.Views(ctx)[0].Error; text != "" {
					return errors.New(text)
				}
				return nil
			}},
			{name: "Explain one key", call: explain("map", 1)},
			{name: "Explain map keys", call: explain("map", nodeCallers), distinct: true},
			{name: "Explain relayed keys", call: explain("relayed", nodeCallers), distinct: true, extra: 128 << 10},
			{name: "Explain counters", call: explain("counter", nodeCallers), distinct: true, extra: 128 << 10},
			{name: "Explain services", call: explain("services", nodeCallers), distinct: true, extra: 256 << 10},
		} {
			must(t, fetched.Set(ctx, "new", "1"))
			one := nodeCrowd(t, c, tt.name, 1, tt.call)
			must(t, fetched.Set(ctx, "new", "2"))
			all := nodeCrowd(t, c, tt.name, nodeCallers, tt.call)

			if limit := nodeCallers * (64<<10 + tt.extra); all.allocated > limit {
				t.Errorf("%s: the crowd allocated %d bytes, want at most %d", tt.name, all.allocated, limit)
			}
			if limit := 3*one.sent + 4096; !tt.distinct && all.sent > limit {
				t.Errorf("%s: the crowd sent %d bytes, want at most %d", tt.name, all.sent, limit)
			}
		}
	})
}

// A shared answer covers each write that preceded the call, even while other callers give up.
func TestSharedViewsAreCurrent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := nodeCluster(t, "a", "b")
		a, b := c.Node("a"), c.Node("b")
		var values model.Map[int]
		must(t, a.Attach("map", &values))

		nodeCrowd(t, c, "Views", nodeCallers, func(i int) error {
			time.Sleep(time.Duration(i) * time.Millisecond)
			if i%3 == 0 {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i%20)*time.Millisecond)
				defer cancel()
				b.Views(ctx)
			}
			if err := values.Set(t.Context(), nodeKey(i), i); err != nil {
				return err
			}
			want := a.Status().Stats.UpdatesWritten
			if v := b.Views(t.Context())[0]; v.Written < want {
				return fmt.Errorf("got %d writes and error %q, want at least %d", v.Written, v.Error, want)
			}
			return nil
		})
	})
}

// A scan for a key finds it while writers change the same space.
func TestExplainDuringWrites(t *testing.T) {
	c := gossiptest.Start(t, "a")
	a := c.Node("a")
	var registers model.Register[int]
	must(t, a.Attach("register", &registers))

	nodeCrowd(t, c, "Explain", 20, func(int) error {
		for i := range 100 {
			if err := registers.Set(t.Context(), nodeKey(i), i); err != nil {
				return err
			}
			e, err := a.Explain(t.Context(), "register", nodeKey(i), "a")
			if err != nil || e.Cause != gossip.CauseShown {
				return errors.Join(err, errors.New(e.Text))
			}
		}
		return nil
	})
}

func TestStalledBackupHoldsUpNoCaller(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := nodeCluster(t, "a")
		a := c.Node("a")
		var values model.Map[int]
		must(t, a.Attach("map", &values))
		r, w := io.Pipe()
		stalled := make(chan error)
		go func() { stalled <- a.Backup(t.Context(), w) }()
		_, err := r.Read(make([]byte, 1))
		must(t, err)

		for i := range nodeItems() {
			must(t, values.Set(t.Context(), nodeKey(i), i))
		}
		nodeCrowd(t, c, "Backup", 10, func(int) error { return a.Backup(t.Context(), io.Discard) })

		must(t, r.Close())
		if err := <-stalled; !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("the stalled backup returned %v, want %v", err, io.ErrClosedPipe)
		}
	})
}

func TestStalledCallsHoldUpNoCaller(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := nodeCluster(t, "a", "b")
		l, err := c.Node("a").Listen("idle")
		must(t, err)
		go func() {
			for {
				if _, err := l.Accept(); err != nil {
					return
				}
			}
		}()

		// The calls stay open until the nodes close.
		for _, callers := range []int{1, nodeCallers} {
			nodeCrowd(t, c, "Dial", callers, func(int) error {
				_, err := c.Node("b").Dial(t.Context(), "a", "idle")
				return err
			})
		}
	})
}

func TestExplainWaitsForStartingNode(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := nodeCluster(t, "a", "b")
		a := c.Node("a")
		var wg sync.WaitGroup
		wg.Go(func() {
			e, err := a.Explain(t.Context(), "map", "key", "c")
			if err != nil || e.Cause == gossip.CauseUnknown {
				t.Errorf("got %q and %v, want an answer from the node that joined", e, err)
			}
		})

		time.Sleep(2 * time.Second)
		c.Join("c")
		wg.Wait()
	})
}
