package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	cluster = "presence" // Config.Cluster
	space   = "services"

	startTimeout = 10 * time.Second // for one attempt to join
	leaveTimeout = 3 * time.Second
	loadInterval = time.Second // between reports of a node's load
)

// service is the entry that a node publishes about itself.
type service struct {
	Role  string
	Load  int // percent
	Since time.Time
}

// agent is a node and its replica of the list of services.
type agent struct {
	node         *gossip.Node
	services     model.Presence[service]
	stopReporter func() // ends reportLoad and waits for it
}

// startAgent starts a node that publishes its role and keeps its load up to date.
func startAgent(ctx context.Context, cfg gossip.Config, role string) (*agent, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	a := new(agent)
	var err error
	if a.node, err = gossip.Start(ctx, cfg); err != nil {
		return nil, err
	}
	me := service{Role: role, Load: rand.IntN(100), Since: time.Now()}
	if err := a.node.Attach(space, &a.services); err != nil {
		return nil, errors.Join(err, a.node.Close())
	}
	if err := a.services.Set(ctx, me); err != nil {
		return nil, errors.Join(err, a.node.Close())
	}
	reportCtx, stop := context.WithCancel(context.Background())
	var reporter sync.WaitGroup
	reporter.Go(func() { a.reportLoad(reportCtx, me) })
	a.stopReporter = func() {
		stop()
		reporter.Wait()
	}
	return a, nil
}

// reportLoad publishes a new random load periodically, until ctx is done or the node stops.
func (a *agent) reportLoad(ctx context.Context, me service) {
	ticker := time.NewTicker(loadInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.node.Done():
			return
		case <-ticker.C:
			me.Load = min(max(me.Load+rand.IntN(21)-10, 0), 100)
			_ = a.services.Set(ctx, me) // unless the node is closing, the next tick retries
		}
	}
}

var errLeave = errors.New("could not leave the cluster gracefully")

// leave leaves the cluster gracefully.
func (a *agent) leave() error {
	a.stopReporter()
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	if err := a.node.Leave(ctx); err != nil {
		return fmt.Errorf("%w: %w", errLeave, err)
	}
	return nil
}

// crash stops the node without notifying the cluster.
func (a *agent) crash() error {
	a.stopReporter()
	return a.node.Close()
}

// watch displays the node's list of services until ctx is done or the node stops.
func (a *agent) watch(ctx context.Context, v view) {
	b := newBoard(a.node.Status().Self.Node, time.Now())
	var drawing sync.WaitGroup
	defer drawing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	drawing.Go(func() { v.draw(ctx, b) })
	for c := range a.services.Watch(ctx, model.WatchConfig{State: true}) {
		if e, ok := b.apply(time.Now(), c); ok {
			v.event(e)
		}
	}
}

// runNode runs a single node and displays its view.
func runNode(ctx context.Context, o options, v view) error {
	a, err := startAgent(ctx, o.config, o.role)
	if err != nil {
		return err
	}
	v.begin(a.node.Status().Addr)
	a.watch(ctx, v)
	if ctx.Err() == nil { // the node stopped itself, for example because its name is taken
		return cmp.Or(a.node.Err(), a.crash())
	}
	return a.leave()
}
