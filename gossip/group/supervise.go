package group

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/parts"
)

const (
	// maxFetches limits the number of groups that fetch their data at a time, because each may have a whole
	// gossip.Config.Window in flight.
	maxFetches = 4
	// A group that receives fewer than minFetched bytes in fetchPeriod is waiting rather than fetching.
	fetchPeriod = 500 * time.Millisecond
	minFetched  = 4 << 10
	// maxQueueTime is how long the first answer to a group may wait behind the data of the others.
	maxQueueTime = 5 * time.Second
	// retryPeriod is the time between attempts to mark a copy as a holder or to retire a lost one.
	retryPeriod = time.Second
)

// supervise runs for as long as the group's node. It then releases the copy to the host.
func (g *Group) supervise() {
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	synced := make(chan struct{})
	tasks.Go(func() {
		g.awaitFetch(synced)
		<-g.host.fetches
	})
	tasks.Go(func() {
		if g.awaitSynced(ctx) {
			close(synced)
			g.becomeHolder(ctx)
		}
	})
	tasks.Go(func() { g.superviseStart(ctx) })
	retired := map[string]bool{}
	for retry := (<-chan time.Time)(nil); g.Err() == nil; {
		select {
		case <-g.Done():
		case <-g.wake:
		case <-retry:
		}
		g.host.rememberHolders(g.name)
		retry = nil
		if done := g.retireLost(ctx, retired); !done {
			retry = time.After(retryPeriod)
		}
	}
	cancel()
	tasks.Wait()
	g.finish()
}

// awaitSynced waits until the copy is synced, and returns false if ctx ends first. Synced fails at once
// during a handoff, but the copy may stay and become a holder.
func (g *Group) awaitSynced(ctx context.Context) bool {
	for g.Synced(ctx) != nil && !g.Status().Synced {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(retryPeriod):
		}
	}
	return true
}

// superviseStart stops a starting copy from waiting for members that have left. If a holder's entry may be missing,
// it first makes the parent catch up.
func (g *Group) superviseStart(ctx context.Context) {
	node := parts.Of(g.Node)
	for node.IsStarting() {
		g.checkVacancy(ctx)
		if g.excludeAfter > 0 {
			g.refresh() // no event signals that an outage has lasted that long
		}
		members, changed := g.endpoint.Members()
		if len(members) == 1 && !g.mayMissHolder.Load() {
			node.NoteAlone()
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-time.After(retryPeriod):
		}
	}
}

// awaitFetch returns when the group is synced or closed, or is not fetching. Its messages can wait behind those
// of other groups, so a group that receives nothing still counts as fetching during a catch-up, or while its
// first answer may be queued.
func (g *Group) awaitFetch(synced <-chan struct{}) {
	own, shared := &g.endpoint.received, &g.endpoint.carrier.received
	began := time.Now()
	for g.endpoint.hasLivePeer() {
		ownBefore, sharedBefore := own.Load(), shared.Load()
		select {
		case <-synced:
			return
		case <-g.Done():
			return
		case <-time.After(fetchPeriod):
		}
		isReceiving := own.Load()-ownBefore >= minFetched
		mayBeQueued := shared.Load()-sharedBefore >= minFetched && time.Since(began) < maxQueueTime
		if !isReceiving && !mayBeQueued && g.Status().CatchUp.From == "" {
			return
		}
	}
}

// becomeHolder records that the copy has been synced, once its data is stored.
func (g *Group) becomeHolder(ctx context.Context) {
	h := g.host
	for logged := false; !h.copyOf(g.name).holder; logged = true {
		err := g.Flush(ctx)
		if err == nil {
			err = h.markHolder(g.name)
		}
		if err == nil {
			break
		}
		if !logged && g.Err() == nil {
			h.cfg.Logger.Warn("group: cannot record that the copy is synced", "group", g.name, "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(retryPeriod):
		}
	}
	_ = h.publish(ctx, g.name) // the host tries again
}

// retireLost retires the lost copies that are not in retired yet, and reports whether it has retired all.
func (g *Group) retireLost(ctx context.Context, retired map[string]bool) (done bool) {
	g.mu.Lock()
	lost := maps.Clone(g.lost)
	g.mu.Unlock()
	maps.DeleteFunc(retired, func(node string, _ bool) bool { return !lost[node] })
	done = true
	for _, node := range slices.Sorted(maps.Keys(lost)) {
		if !retired[node] {
			// The node may not have been told yet that the copy is down.
			retired[node] = !errors.Is(g.Retire(ctx, node), gossip.ErrAlive)
			done = done && retired[node]
		}
	}
	return done
}

// finish releases the copy of a stopped node, and erases it first if Leave or Drop was called.
func (g *Group) finish() {
	defer close(g.stopped)
	h := g.host
	_ = g.Node.Close() // waits for the store to close; the call that stopped the node has the error
	isErased := false
	if g.isErased() && h.copyOf(g.name).stored {
		g.eraseErr = h.eraseStored(g.name)
		isErased = !h.copyOf(g.name).stored
	}
	// A node's start time in milliseconds is its epoch, which the next run must not share.
	time.Sleep(min(time.Until(g.started.Add(time.Millisecond)), time.Millisecond))
	h.relinquish(g.name)
	ctx, cancel := context.WithTimeout(h.ctx, publishTimeout)
	defer cancel()
	if isErased {
		_ = h.correctEntry(ctx, g.name, true) // if this fails, the host later marks the copy as missing
	} else {
		_ = h.publish(ctx, g.name) // the host tries again
	}
}
