package group

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A Group is this node's running copy of a group. It has the methods of a node, such as Attach, Synced,
// Confirm, Members, and Backup, which all concern only the group. To call a member, use the parent's Dial.
//
// All methods are safe for concurrent use.
type Group struct {
	*gossip.Node

	host     *Host
	name     string
	run      uint64 // see entry.Run
	admit    func(node string) bool
	endpoint *endpoint
	started  time.Time
	wake     chan struct{} // capacity 1; tells supervise of a lost copy
	stopped  chan struct{} // closed when supervise has released the copy
	eraseErr error         // set before stopped is closed

	refreshing sync.Mutex // held by refresh, so that an old list of members cannot replace a newer one

	mu      sync.Mutex
	erase   bool            // the copy is to be erased once the node has stopped
	lost    map[string]bool // the nodes that are to be retired
	changed chan struct{}   // closed by the next refresh
}

func newGroup(h *Host, name string, cfg Config) *Group {
	g := &Group{
		host: h, name: name, admit: cfg.Admit,
		wake: make(chan struct{}, 1), stopped: make(chan struct{}), changed: make(chan struct{}), lost: map[string]bool{},
	}
	if g.admit == nil {
		g.admit = func(string) bool { return true }
	}
	h.mu.Lock()
	h.lastRun = max(h.lastRun+1, uint64(time.Now().UnixNano()))
	g.run = h.lastRun
	h.mu.Unlock()
	g.endpoint = newEndpoint(h.carrier, name, g.admit)
	return g
}

// Name returns the name of the group.
func (g *Group) Name() string { return g.name }

// refresh derives the group's members from the directory and the parent's failure detector.
func (g *Group) refresh() {
	g.refreshing.Lock()
	defer g.refreshing.Unlock()
	h := g.host
	members, runs, otherHolder := []transport.Member{inRun(h.self, g.run)}, map[string]uint64{}, false
	var lost []string
	for node, e := range h.directory.entries(g.name) {
		if node == h.self.Name || !g.admit(node) {
			continue
		}
		if e.Lost {
			lost = append(lost, node)
			continue
		}
		otherHolder = otherHolder || e.Holder
		if parent, live := h.parentOf(node, e); live {
			members, runs[node] = append(members, inRun(parent, e.Run)), e.Run
		} else { // even if its parent has left, because the copy may return
			members = append(members, transport.Member{Name: node, State: transport.Failed})
		}
	}
	slices.SortFunc(members, func(a, b transport.Member) int { return strings.Compare(a.Name, b.Name) })
	g.endpoint.setMembers(members, runs, otherHolder && !h.copyOf(g.name).holder)

	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.changed)
	g.changed = make(chan struct{})
	known := g.lost
	g.lost = make(map[string]bool, len(lost))
	for _, node := range lost {
		if g.lost[node] = true; !known[node] {
			select {
			case g.wake <- struct{}{}:
			default:
			}
		}
	}
}

// inRun returns a parent's member as a member of a group, where each run is an incarnation.
func inRun(parent transport.Member, run uint64) transport.Member {
	binary.BigEndian.PutUint64(parent.Incarnation[:], run)
	return parent
}

// Leave hands off this node's copy, erases it, and closes the group's node. The copy is erased only once
// members that are not leaving have all of its data, and another live member is a holder.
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
	err := g.HandOff(ctx)
	if err == nil && isNeeded {
		// If the directory listed no holder, a new member would assume that the group is new.
		err = g.await(ctx, g.hasLiveHolder, nil)
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", gossip.ErrNotHandedOver, context.Cause(ctx))
	}
	return err
}

// hasLiveHolder reports whether another member is a live holder.
func (g *Group) hasLiveHolder() bool {
	return slices.ContainsFunc(g.host.Members(g.name), func(m Member) bool {
		return m.Live && m.Holder && m.Name != g.host.self.Name && g.admit(m.Name)
	})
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

// Close stops the group without a handoff, as [gossip.Node.Close] does. An in-memory copy is
// discarded. A stored copy is kept, and the other members see it as failed until it is joined again.
func (g *Group) Close() error {
	err := g.Node.Close()
	<-g.stopped
	return err
}

// close is like Close, but returns nil if the group was already closed.
func (g *Group) close() error {
	if err := g.Close(); !errors.Is(err, gossip.ErrClosed) {
		return err
	}
	return nil
}
