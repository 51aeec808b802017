package gossip

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func slowNetwork(delay time.Duration) *memnet.Network {
	return memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: delay, Streams: true}})
}

// seeded is a transport with a seed that may not have answered.
type seeded struct {
	*memnet.Endpoint
	missing *atomic.Bool
}

func (s seeded) MissesSeeds() bool { return s.missing.Load() }

// startSeeded starts a node that has seeds, and waits an hour for them.
func startSeeded(t *testing.T, net *memnet.Network, name string, missing *atomic.Bool) *Node {
	t.Helper()
	endpoint, err := net.Join(name)
	if err != nil {
		t.Fatal(err)
	}
	// Start would reject Join together with Transport.
	cfg := Config{Name: name, Transport: seeded{endpoint, missing}, Join: []string{"seed"}, JoinTimeout: time.Hour}
	n, err := start(t.Context(), cfg.withDefaults(), logqueue.New(nil))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return n
}

// When a whole cluster starts, no node is synced at first. The nodes wait for seeds that have not answered,
// for at most JoinTimeout.
func TestWholeClusterStarts(t *testing.T) {
	for _, tt := range []struct {
		name        string
		nodes       int
		missing     bool
		least, most time.Duration
	}{
		{"three nodes", 3, false, 0, time.Second},
		{"forty nodes", 40, false, 0, time.Second},
		{"a seed is missing", 3, true, time.Hour, time.Hour + time.Second},
		{"alone", 1, true, time.Hour, time.Hour},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, begin := slowNetwork(time.Millisecond), time.Now()
				var missing atomic.Bool
				missing.Store(tt.missing)
				var wg sync.WaitGroup
				for i := range tt.nodes {
					n := startSeeded(t, net, fmt.Sprint("n", i), &missing)
					wg.Go(func() {
						err := n.Synced(t.Context())
						if d := time.Since(begin); err != nil || d < tt.least || d > tt.most {
							t.Errorf("Synced returned %v after %v, want nil after %v to %v", err, d, tt.least, tt.most)
						}
					})
				}
				wg.Wait()
			})
		})
	}
}

// A watch that waits for the node to catch up ends without a marker when its model is detached, or when the
// node closes.
func TestWatchEndsBeforeSynced(t *testing.T) {
	for _, end := range []func(*Node) error{(*Node).Close, func(n *Node) error { return n.Detach("s") }} {
		bubble.Test(t, func(t *testing.T) {
			n := startSeeded(t, memnet.New(memnet.Config{}), "n", new(atomic.Bool))
			var s model.Set[string]
			attach(t, n, "s", &s)
			time.AfterFunc(time.Minute, func() {
				if err := end(n); err != nil {
					t.Error(err)
				}
			})
			for c := range s.Watch(t.Context(), model.WatchConfig{State: true, StateEnd: true}) {
				t.Errorf("the watch yields %+v", c)
			}
		})
	}
}
