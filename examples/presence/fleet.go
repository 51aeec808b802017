package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const (
	churnInterval = 4 * time.Second // between one node stopping or restarting and the next
	maxDown       = 2               // nodes that are down at a time
)

// roles are assigned to the nodes of a fleet in rotation.
var roles = []string{"web", "web", "db", "cache"}

// fleet is a cluster in one process. Its first node never stops.
type fleet struct {
	agents []*agent // nil while a node is down
	addrs  []string
}

// runCluster runs a fleet and displays the view of its first node.
func runCluster(ctx context.Context, o options, v view) error {
	f := &fleet{agents: make([]*agent, o.nodes), addrs: make([]string, o.nodes)}
	for i := range f.agents {
		if err := f.start(ctx, i); err != nil {
			return errors.Join(err, f.close())
		}
	}
	v.begin(f.addrs[0])
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failed := make(chan error, 1)
	go func() {
		failed <- f.churn(ctx)
		cancel()
	}()
	f.agents[0].watch(ctx, v)
	cancel()
	return errors.Join(<-failed, f.close())
}

// start starts or restarts node i.
func (f *fleet) start(ctx context.Context, i int) error {
	// The cluster name keeps out other keyless programs on loopback.
	cfg := gossip.Config{Name: fmt.Sprintf("n%d", i+1), Cluster: cluster, Bind: "127.0.0.1:0"}
	if i > 0 {
		cfg.Join = f.addrs[:1]
	}
	a, err := startAgent(ctx, cfg, roles[i%len(roles)])
	if err != nil {
		return fmt.Errorf("%s: %w", cfg.Name, err)
	}
	f.agents[i], f.addrs[i] = a, a.node.Status().Addr
	return nil
}

// churn makes random nodes leave, crash, and restart until ctx is done or one of them fails.
func (f *fleet) churn(ctx context.Context) error {
	var down []int
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(churnInterval):
		}
		var err error
		i := 1 + rand.IntN(len(f.agents)-1)
		switch a := f.agents[i]; {
		case len(down) == maxDown || a == nil:
			i, down = down[0], down[1:]
			err = f.start(ctx, i)
		case rand.IntN(2) == 0:
			f.agents[i], down = nil, append(down, i)
			err = a.leave()
		default:
			f.agents[i], down = nil, append(down, i)
			err = a.crash()
		}
		if err != nil && ctx.Err() == nil {
			return err
		}
	}
}

func (f *fleet) close() error {
	var all error
	for _, a := range f.agents {
		if a != nil {
			all = errors.Join(all, a.crash())
		}
	}
	return all
}
