package main

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	copies       = 2 // of each partition
	leaveTimeout = 30 * time.Second
)

// Only tests change these.
var (
	numPartitions = 64 // must be the same on all nodes, for as long as the data exists
	groupConfig   = group.Config{Stored: true}
)

// A partition keeps a copy of one group on this node for as long as the copy is needed.
type partition struct {
	name    string
	cluster *cluster

	mu      sync.RWMutex // held for reading during a request
	serving *replica     // nil unless this node has a copy that is synced and is not leaving
}

// A replica is a running copy of a partition.
type replica struct {
	group *group.Group
	data  model.Map[[]byte]
}

// use calls f with the copy, and reports whether there is one that can serve. The copy stays until f returns.
func (p *partition) use(f func(*replica)) bool {
	if !p.mu.TryRLock() {
		return false // setServing is adding or removing the copy
	}
	defer p.mu.RUnlock()
	if p.serving != nil {
		f(p.serving)
	}
	return p.serving != nil
}

func (p *partition) setServing(r *replica) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.serving = r
}

// place joins and leaves partitions until ctx ends or stop is called. The copies keep serving after that.
func place(ctx context.Context, partitions []*partition) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var loops sync.WaitGroup
	for _, p := range partitions {
		loops.Go(func() { p.run(ctx) })
	}
	return func() {
		cancel()
		loops.Wait()
	}
}

// run holds the partition whenever this node owns it or has it on disk.
//
// Nodes that start together may each create the partition before they hear of the other's copy. That
// loses nothing: the copies merge, and none is erased before another copy has all of its data.
func (p *partition) run(ctx context.Context) {
	for c := p.cluster; ctx.Err() == nil; pause(ctx, poll) {
		if slices.Contains(c.owners(p.name), c.self) || slices.Contains(c.host.Stored(), p.name) {
			if err := p.hold(ctx); err != nil && ctx.Err() == nil {
				slog.Warn("cannot join or leave a partition", "error", err)
				pause(ctx, 5*time.Second)
			}
		}
	}
}

// hold joins the partition, serves it until its owners have taken over, and leaves it.
func (p *partition) hold(ctx context.Context) error {
	g, err := p.cluster.host.Join(ctx, p.name, groupConfig)
	if err != nil {
		return err
	}
	r := &replica{group: g}
	if err := g.Attach("data", &r.data); err != nil {
		_ = g.Close()
		return err
	}
	for synced := false; !p.isSurplus(ctx); {
		if !synced && g.Status().Synced {
			synced = true
			p.setServing(r)
		}
		if !pause(ctx, poll) {
			return nil
		}
		if err := g.Err(); err != nil {
			p.setServing(nil)
			return err
		}
	}
	p.setServing(nil)

	defer func() { _ = g.Close() }() // if Leave fails, run joins the group again
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	return g.Leave(ctx)
}

// isSurplus reports whether the partition belongs to other nodes, and all of them have it.
func (p *partition) isSurplus(ctx context.Context) bool {
	c := p.cluster
	owners := c.owners(p.name)
	if len(owners) == 0 || slices.Contains(owners, c.self) {
		return false
	}
	holders := c.holders(p.name)
	for _, owner := range owners {
		if !slices.Contains(holders, owner) {
			return false
		}
	}
	// An owner that has restarted is a holder before it has fetched the writes that it missed.
	for _, owner := range owners {
		if status, _, _ := c.ask(ctx, owner, http.MethodGet, "/serving/"+p.name, nil); status != http.StatusOK {
			return false
		}
	}
	return true
}
