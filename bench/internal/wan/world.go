package wan

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	clusterName = "scuttlebutt"
	remote      = "remote"         // the name of the node behind the path
	settleTime  = 10 * time.Second // for a new cluster to form its links and become idle
)

// A world is an in-memory network and the nodes on it, in virtual time.
type world struct {
	net    *memnet.Network
	seeds  *rand.Rand
	nodes  []*node
	ends   []*memnet.Endpoint
	others sync.WaitGroup // goroutines that end with the simulation
}

// A node is a running node with one map.
type node struct {
	*gossip.Node
	data model.Map[string]
}

// simulate calls f with a new world, and closes the world afterward. The context passed to f ends
// soon after ctx does. Calls of simulate must not overlap.
func simulate[R any](ctx context.Context, seed int64, f func(context.Context, *world) (R, error)) (result R, err error) {
	// One thread keeps the number of cores from affecting the order of goroutines. It also avoids a
	// crash of the race detector when two threads run virtual timers (https://go.dev/issue/78156).
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

	// Only package synctest offers virtual time. It reports to a testing.T, but f returns its errors
	// instead, so an empty one is enough.
	synctest.Test(new(testing.T), func(*testing.T) {
		w := &world{
			net:   memnet.New(memnet.Config{Seed: seed, Faults: memnet.Faults{MinDelay: localRTT / 2}}),
			seeds: rand.New(rand.NewPCG(uint64(seed), 0)),
		}
		// Virtual time stands still while a goroutine waits for a channel from outside, such as
		// ctx.Done(), so ctx has to be polled.
		inner, cancel := context.WithCancel(context.Background())
		w.others.Go(func() {
			for ctx.Err() == nil && sleep(inner, 100*time.Millisecond) == nil {
			}
			cancel()
		})
		result, err = f(inner, w)
		cancel()
		err = errors.Join(err, ctx.Err(), w.close(inner))
	})
	return result, err
}

func (w *world) close(ctx context.Context) (err error) {
	for _, n := range w.nodes {
		err = errors.Join(err, cluster.Discard(n))
	}
	for _, end := range w.ends {
		err = errors.Join(err, end.Close(ctx))
	}
	w.others.Wait()
	return err
}

// join adds an endpoint to the network.
func (w *world) join(name string) (*memnet.Endpoint, error) {
	end, err := w.net.Join(name)
	if err == nil {
		w.ends = append(w.ends, end)
	}
	return end, err
}

// start starts a node with cfg, to which it adds the cluster name, the transport, and a seed.
func (w *world) start(ctx context.Context, cfg gossip.Config) (*node, error) {
	end, err := w.join(cfg.Name)
	if err != nil {
		return nil, err
	}

	cfg.Cluster = clusterName
	cfg.Transport = end
	cfg.Seed = w.seeds.Int64() | 1
	g, err := gossip.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	n := &node{Node: g}
	w.nodes = append(w.nodes, n)
	return n, g.Attach("data", &n.data)
}

// stop closes a node before the world ends.
func (w *world) stop(n *node) error {
	w.nodes = slices.DeleteFunc(w.nodes, func(other *node) bool { return other == n })
	return cluster.Discard(n)
}

// startLocal starts nodes that are close to each other, and puts p between them and the remote node,
// which it does not start.
func (w *world) startLocal(ctx context.Context, count int, p path) ([]*node, error) {
	nodes := make([]*node, count)
	for i := range nodes {
		name := localName(i)
		w.connectRemote(name, p)
		var err error
		if nodes[i], err = w.start(ctx, gossip.Config{Name: name}); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

func localName(i int) string { return fmt.Sprint("local", i) }

// connectRemote puts p between the named node and the remote one.
func (w *world) connectRemote(name string, p path) {
	w.net.SetLink(name, remote, p.faults())
	w.net.SetLink(remote, name, p.faults())
	w.net.SetBandwidth(remote, p.rate)
}

// sleep waits for d, or returns the context's error.
func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
