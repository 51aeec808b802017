package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	cluster          = "bench"                // id of the cluster
	sampleInterval   = 100 * time.Millisecond // between looks at what nodes know
	assembly         = 30 * time.Second       // for all nodes to find each other
	joinPollInterval = 20 * time.Millisecond  // at whether they have
)

// keyOf is the key of a node's i-th write. Each write has one of its own, so that
// nothing that waits is ever overwritten.
func keyOf(node, i int) string { return strconv.Itoa(node) + "/" + strconv.Itoa(i) }

// loadedCluster is a running cluster and what its nodes have written.
type loadedCluster struct {
	nodes    []*gossip.Node
	maps     []*model.Map[string]
	replicas []clock.Replica
	begin    time.Time

	mu  sync.Mutex // guards ledger
	log *writeLog
}

// run lets a cluster write, and measures it.
func (o throttleOptions) run(ctx context.Context, flow bool, stdout io.Writer) (*runResult, error) {
	c, err := o.start(ctx, flow)
	if err != nil {
		return nil, errors.Join(err, c.close())
	}
	writing, stop := context.WithTimeout(ctx, o.duration)
	defer stop()
	var wg sync.WaitGroup
	failed := make(chan error, len(c.nodes))
	c.begin = time.Now()
	for i := range c.nodes {
		wg.Go(func() {
			if err := c.write(writing, i, o, flow); err != nil {
				failed <- err
				stop()
			}
		})
	}
	r := c.measure(writing, int(o.duration/time.Second), stdout)
	wg.Wait()
	close(failed)
	return r, errors.Join(<-failed, ctx.Err(), c.close())
}

// start starts the nodes on free ports and waits until all know all and have
// exchanged something.
func (o throttleOptions) start(ctx context.Context, flow bool) (*loadedCluster, error) {
	c := &loadedCluster{log: newWriteLog(o.nodes)}
	var join []string
	for i := range o.nodes {
		node, err := gossip.Start(ctx, o.config(i, join, flow))
		if err != nil {
			return c, err
		}
		m := new(model.Map[string])
		c.nodes, c.maps = append(c.nodes, node), append(c.maps, m)
		if err := node.Attach(space, m); err != nil {
			return c, err
		}
		status := node.Status()
		c.replicas = append(c.replicas, status.Self)
		join = append(join, status.Addr)
	}
	ctx, cancel := context.WithTimeout(ctx, assembly)
	defer cancel()
	ticker := time.NewTicker(joinPollInterval)
	defer ticker.Stop()
	// A node that has exchanged nothing yet is not held back.
	notReady := func(n *gossip.Node) bool {
		s := n.Status()
		return s.Peers < o.nodes-1 || flow && math.IsInf(s.Rates.Maximum, 1)
	}
	for slices.ContainsFunc(c.nodes, notReady) {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return c, fmt.Errorf("throttle: the %d nodes did not all discover each other: %w", o.nodes, context.Cause(ctx))
		}
	}
	return c, nil
}

// config is that of the i-th node. Rounds come at one pace, whatever is missing:
// then what exchanges can carry is known.
func (o throttleOptions) config(i int, join []string, flow bool) gossip.Config {
	control := gossip.FlowOff
	if flow {
		control = gossip.FlowQuota
	}
	return gossip.Config{
		Name: fmt.Sprintf("n%d", i), Cluster: cluster, Bind: "127.0.0.1:0", Join: join, Seed: int64(i + 1), Flow: control,
		Interval: o.interval, MinInterval: o.interval, MaxInterval: o.interval, Budget: o.budget, RoundsOnly: true, // budgets bound rounds
	}
}

// write lets a node write until ctx is done: as fast as it is let, or, without flow
// control, at a rate.
func (c *loadedCluster) write(ctx context.Context, i int, o throttleOptions, flow bool) error {
	value := strings.Repeat("v", o.value)
	for n := 0; ctx.Err() == nil; n++ {
		if !flow {
			due := c.begin.Add(time.Duration(float64(n) / o.rate * float64(time.Second)))
			select {
			case <-time.After(time.Until(due)):
			case <-ctx.Done():
				return nil
			}
		}
		switch err := c.maps[i].Set(ctx, keyOf(i, n), value); {
		case err == nil:
			c.mu.Lock()
			c.log.record(i, time.Since(c.begin), 0)
			c.mu.Unlock()
		case ctx.Err() == nil:
			return fmt.Errorf("throttle: n%d: %w", i, err)
		}
	}
	return nil
}

// measure prints a line for each second, until ctx is done.
func (c *loadedCluster) measure(ctx context.Context, seconds int, stdout io.Writer) *runResult {
	fmt.Fprintln(stdout, throttleHead)
	r := new(runResult)
	before := make([]int, len(c.nodes))
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()
	for second := 1; second <= seconds; second++ {
		var stale []float64
		var missing float64
		end := c.begin.Add(time.Duration(second) * time.Second)
		for now := c.begin; now.Before(end); {
			select {
			case now = <-ticker.C:
			case <-ctx.Done():
				if second < seconds {
					return r // it was broken off
				}
				now = end // which is when ctx is done
			}
			stale, missing = c.sample(stale)
		}
		writes := make([]float64, len(c.nodes))
		c.mu.Lock()
		for i := range writes {
			n := len(c.log.writers[i].times)
			writes[i], before[i] = float64(n-before[i]), n
		}
		c.mu.Unlock()
		throttleLine(stdout, second, writes, missing, stale)
		r.writes = append(r.writes, writes)
		r.p99 = append(r.p99, quantile(stale, 0.99))
	}
	return r
}

// sample adds to stale how old the first update is that a node lacks of another one,
// in seconds, for all pairs, and returns how many updates a node lacks on average.
func (c *loadedCluster) sample(stale []float64) ([]float64, float64) {
	missing := 0
	for i, n := range c.nodes {
		v := n.Status().Vector
		c.mu.Lock()
		now := time.Since(c.begin)
		for r, id := range c.replicas {
			if r != i {
				o := &c.log.writers[r]
				stale = append(stale, o.age(now, v.Version(id)).Seconds())
				missing += max(len(o.times)-int(v.Version(id)), 0)
			}
		}
		c.mu.Unlock()
	}
	return stale, float64(missing) / float64(len(c.nodes))
}

// close stops all nodes.
func (c *loadedCluster) close() error {
	var errs []error
	for _, n := range c.nodes {
		errs = append(errs, n.Close())
	}
	return errors.Join(errs...)
}
