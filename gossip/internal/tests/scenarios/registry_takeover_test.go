//go:build long || race

package scenarios

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A site is a process, with its node in the cluster and in the groups g and h.
type site struct {
	host  *group.Host
	nodes map[string]*gossip.Node
}

func openSite(t *testing.T, n *gossip.Node) site {
	host, err := group.Open(t.Context(), n, "")
	must(t, err)
	s := site{host: host, nodes: map[string]*gossip.Node{"cluster": n}}
	for _, name := range []string{"g", "h"} {
		g, err := host.Join(t.Context(), name, group.Config{})
		must(t, err)
		must(t, g.Synced(t.Context()))
		s.nodes[name] = g.Node
	}
	return s
}

// A standby resumes when the worker's presence is gone. By then, it has the worker's last writes, wherever those are.
func TestStandbyHasLastWrites(t *testing.T) {
	leave := func(ctx context.Context, s site) error { return s.nodes["cluster"].Leave(ctx) }
	closeHost := func(_ context.Context, s site) error { return s.host.Close() }
	for _, tt := range []struct {
		call, presence, data string
		stop                 func(context.Context, site) error
	}{
		{"Leave", "cluster", "cluster", leave},
		{"Leave", "cluster", "g", leave},
		{"Leave", "g", "cluster", leave},
		{"Leave", "g", "g", leave},
		{"Leave", "g", "h", leave},
		{"Host.Close", "g", "cluster", closeHost},
		{"Host.Close", "g", "g", closeHost},
		{"Host.Close", "g", "h", closeHost},
	} {
		t.Run(tt.call+", presence in "+tt.presence+", data in "+tt.data, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				const checkpoints = 90
				c := gossiptest.Start(t, "worker", "standby")
				worker, standby := openSite(t, c.Node("worker")), openSite(t, c.Node("standby"))
				_, seen := register(t, worker.nodes[tt.presence], standby.nodes[tt.presence])
				var saved, received model.Map[[]byte]
				must(t, worker.nodes[tt.data].Attach("checkpoints", &saved), standby.nodes[tt.data].Attach("checkpoints", &received))
				c.Network.SetFaults(memnet.Faults{MinDelay: time.Millisecond, Calls: true})
				c.Network.SetBandwidth("worker", 4e6)
				fill(t, &saved, checkpoints)

				stopped := make(chan error, 1)
				go func() { stopped <- tt.stop(t.Context(), worker) }()
				for change := range seen.role.Watch(t.Context(), model.WatchConfig{}) {
					if change.Gone {
						break
					}
				}
				if received.Len() != checkpoints {
					t.Errorf("the standby resumes with %d of %d checkpoints", received.Len(), checkpoints)
				}
				must(t, <-stopped)
			})
		})
	}
}

// Leave needs only one member to have the writes, so a worker with several standbys confirms them first.
func TestAllStandbysHaveConfirmedWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const checkpoints = 90
		ctx, c := t.Context(), gossiptest.Start(t, "worker", "b", "c", "d")
		worker := c.Node("worker")
		var saved model.Map[[]byte]
		must(t, worker.Attach("checkpoints", &saved), attach(t, worker).role.Set(ctx, "working"), worker.Confirm(ctx, gossip.All))
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, name := range []string{"b", "c", "d"} {
			var received model.Map[[]byte]
			must(t, c.Node(name).Attach("checkpoints", &received))
			seen := attach(t, c.Node(name))
			wg.Go(func() {
				for change := range seen.role.Watch(ctx, model.WatchConfig{}) {
					if change.Gone {
						break
					}
				}
				if received.Len() != checkpoints {
					t.Errorf("%s resumes with %d of %d checkpoints", name, received.Len(), checkpoints)
				}
			})
		}
		c.Network.SetFaults(memnet.Faults{MinDelay: time.Millisecond, Calls: true})
		c.Network.SetBandwidth("worker", 4e6)
		fill(t, &saved, checkpoints)
		must(t, worker.Confirm(ctx, gossip.All), worker.Leave(ctx))
	})
}

// The notice of Leave waits neither for a blob, nor for a member that has failed or is about to be declared failed. A
// distant member confirms the group's writes only after the group has been handed off.
func TestNoticeWaitsOnlyForLiveMembers(t *testing.T) {
	for name, impair := range map[string]func(*memnet.Network){
		"failed": func(network *memnet.Network) {
			network.Crash("c")
			time.Sleep(time.Minute)
		},
		"not detected yet": func(network *memnet.Network) { network.Crash("c") },
		"distant": func(network *memnet.Network) {
			far := memnet.Faults{MinDelay: 300 * time.Millisecond, Calls: true}
			network.SetLink("a", "c", far)
			network.SetLink("c", "a", far)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				ctx, c := t.Context(), gossiptest.Start(t, "a", "b", "c")
				a := openSite(t, c.Node("a"))
				openSite(t, c.Node("b"))
				openSite(t, c.Node("c"))
				own, seen := register(t, c.Node("a"), c.Node("b"))
				for _, name := range []string{"a", "b"} {
					blobs, err := blob.Open(ctx, c.Node(name), blob.Config{Dir: t.TempDir()})
					must(t, err)
					defer blobs.Close()
					if name == "a" {
						_, err = blobs.Put(ctx, "upload", bytes.NewReader(make([]byte, 4<<20)), 1)
						must(t, err)
					}
				}
				impair(c.Network)
				var inGroup model.Map[string]
				must(t, a.nodes["g"].Attach("m", &inGroup), inGroup.Set(ctx, "k", "v"), own.role.Set(ctx, "stopping"))
				c.Network.SetFaults(memnet.Faults{MinDelay: time.Millisecond, Calls: true})
				c.Network.SetBandwidth("a", 1e6) // the blob takes half a minute

				left := make(chan error, 1)
				go func() { left <- c.Node("a").Leave(ctx) }()
				time.Sleep(10 * time.Second)
				if seen.count() != 0 || len(left) > 0 {
					t.Errorf("b shows %d values, and Leave has returned = %t; want no value while the blob is being copied", seen.count(), len(left) > 0)
				}
				must(t, <-left)
			})
		})
	}
}
