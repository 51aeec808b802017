package group

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// minHandoffRetry is the time between the first two attempts to hand off a copy.
const minHandoffRetry = 10 * time.Millisecond

// Leave hands off this node's copy, erases it, and closes the group's node. The copy is erased only once
// the other members have all of its data, on disk if their copies are stored, and one of them is a holder
// that is not leaving. A member whose disk is failing therefore delays Leave.
//
// If no other member is live, Leave returns [ErrLastMember], and the group keeps working. To delete the
// last copy, call [Group.Drop]. A new member that is not synced and has no data can always leave.
//
// Once the handoff starts, the copy rejects writes. If the context ends during the handoff, as it does if
// all members are leaving, the copy is kept, and can still be read and fetched by new members. Leave then
// returns an error that wraps [gossip.ErrNotHandedOver], and can be called again. It also wraps
// ErrLastMember if the other members disappeared meanwhile.
func (g *Group) Leave(ctx context.Context) error {
	err := g.handOff(ctx)
	if err == nil {
		err = g.stopAndErase(ctx)
	}
	if err != nil {
		return fmt.Errorf("group: leave %q: %w", g.name, err)
	}
	return nil
}

// handOff returns nil once this node's copy is no longer needed.
func (g *Group) handOff(ctx context.Context) error {
	if err := errors.Join(g.Err(), ctx.Err()); err != nil {
		return err
	}
	g.refresh()
	// A new member without data may always leave. Any other copy is needed, even an empty one, because it
	// records that the group exists.
	s := g.Status()
	isNeeded := s.Synced || g.host.copyOf(g.name).holder || s.Stats.UpdatesApplied+s.Stats.UpdatesWritten > 0
	if isNeeded && !g.endpoint.hasLivePeer() {
		return ErrLastMember
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if isNeeded {
		watcher.Go(func() { cancel(g.await(ctx, func() bool { return !g.endpoint.hasLivePeer() }, ErrLastMember)) })
	}
	g.leaving.Store(true)
	var obstacle error
	for delay := minHandoffRetry; ; delay = min(2*delay, retryPeriod) {
		err := g.tryHandOff(ctx, isNeeded)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil {
			obstacle = err
		}
		select {
		case <-g.Done():
			return g.Err()
		case <-ctx.Done():
			if err = fmt.Errorf("%w: %w", gossip.ErrNotHandedOver, context.Cause(ctx)); obstacle != nil {
				err = fmt.Errorf("%w: %w", obstacle, err)
			}
			return err
		case <-time.After(delay):
		}
	}
}

// tryHandOff makes one attempt to hand off the copy.
//
// HandOff shows that other members have all of the data in memory, but not which members have it. Every
// member that was running during the handoff must therefore flush its copy. If a member has stopped, it may
// have lost its part of the data, so the attempt fails.
func (g *Group) tryHandOff(ctx context.Context, needsReceipts bool) error {
	runs, before := g.endpoint.liveRuns()
	if err := g.HandOff(ctx); err != nil || !needsReceipts {
		return err
	}
	if _, after := g.endpoint.liveRuns(); after != before {
		return errors.New("the members changed during the handoff")
	}
	return g.host.receipts.collect(ctx, g.name, runs)
}

// await returns result once a condition on the members holds, or an error if ctx ends or the node stops.
func (g *Group) await(ctx context.Context, holds func() bool, result error) error {
	for {
		g.mu.Lock()
		changed := g.changed
		g.mu.Unlock()
		if holds() {
			return result
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-g.Done():
			return g.Err()
		}
	}
}

// Drop erases this node's copy even if it is the last, and closes the group's node. It first tries to hand
// off the copy, as [gossip.Node.Leave] does. The other members keep their copies.
//
// Do not use the name of a dropped group again, because an old copy that returns merges into the new group.
func (g *Group) Drop(ctx context.Context) error {
	if err := g.stopAndErase(ctx); err != nil {
		return fmt.Errorf("group: drop %q: %w", g.name, err)
	}
	return nil
}

func (g *Group) stopAndErase(ctx context.Context) error {
	g.mu.Lock()
	err := g.Err()
	g.erase = g.erase || err == nil
	g.mu.Unlock()
	if err != nil {
		return err
	}
	_ = g.Node.Leave(ctx) // its error does not matter, because the copy is not needed
	_ = g.Node.Close()    // in case another call of Leave is in progress
	<-g.stopped
	return g.eraseErr
}
