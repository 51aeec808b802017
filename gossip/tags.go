package gossip

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/metadata"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/roster"
)

// SetTags replaces all of this node's tags, which other nodes see in [Node.Members]. Tags are strings
// that describe a member, such as its role. Names must not be empty, and names and values must be valid
// UTF-8. SetTags copies the map.
//
// Tags replicate like metadata, and SetTags returns the same errors as [Node.SetMetadata].
func (n *Node) SetTags(ctx context.Context, tags map[string]string) error {
	if err := metadata.CheckTags(tags); err != nil {
		return fmt.Errorf("gossip: SetTags: %w", err)
	}
	tags = maps.Clone(tags)
	return n.editProfile(ctx, func(p *metadata.Profile) { p.Tags = tags })
}

// SetReady tells the members whether this node is ready for requests; see [Node.ReadyOwners]. Every
// process starts out not ready. Call SetReady once your services listen. If ready is true, it first
// waits for [Node.Synced].
//
// SetReady does not wait for the other members, and writes nothing if the value is unchanged. It returns
// the errors of Synced and of [Node.SetMetadata].
func (n *Node) SetReady(ctx context.Context, ready bool) error {
	if ready {
		if err := n.Synced(ctx); err != nil {
			return err
		}
	}
	return n.editProfile(ctx, func(p *metadata.Profile) { p.Ready = ready })
}

// Drain marks this node as draining, and waits until every live member knows. From then on, their
// [Node.ReadyOwners] skips this node. The node keeps replicating, accepting writes, and serving calls,
// so that it can finish the requests that are in flight. For a shutdown without failed requests,
// call Drain, then stop your servers gracefully, and then call [Node.Leave].
//
// Draining lasts until the node restarts. To take a node out of service for a while, use [Node.SetReady].
//
// Drain does not wait for members that have failed, but it waits for a crashed member until that member
// is declared failed. If the wait ends early, the error is a [*ConfirmError], and the node is still
// draining. Drain also returns the errors of [Node.SetMetadata]. It is safe to call Drain again.
func (n *Node) Drain(ctx context.Context) error {
	if err := n.editProfile(ctx, func(p *metadata.Profile) { p.Draining = true }); err != nil {
		return err
	}
	return n.confirmLive(ctx)
}

// editProfile changes this node's tags or readiness. It may call edit more than once.
func (n *Node) editProfile(ctx context.Context, edit func(*metadata.Profile)) error {
	return n.profiles.Update(ctx, func(old []byte) []byte {
		p := metadata.DecodeProfile(old)
		edit(&p)
		return p.Encode()
	})
}

// confirmLive waits until all live members have this node's writes. Confirm also waits for the members
// that have failed recently, so confirmLive interrupts it from time to time to see which ones are left.
func (n *Node) confirmLive(ctx context.Context) error {
	for wait := n.cfg.MinInterval; ; wait = min(2*wait, n.cfg.Interval) {
		n.flushMembers()
		attempt, cancel := context.WithTimeout(ctx, wait)
		err := n.Confirm(attempt, All)
		cancel()
		short, ok := errors.AsType[*ConfirmError](err)
		if !ok || n.Err() != nil {
			return err
		}
		live := map[string]bool{}
		for _, m := range n.members() { // empty if the node has just been closed
			live[m.Name] = roster.IsLive(m)
		}
		lacking := len(short.Lacking) // if it is 0, Confirm waits for another reason, such as the seeds
		short.Lacking = slices.DeleteFunc(short.Lacking, func(name string) bool { return !live[name] })
		switch {
		case lacking > 0 && len(short.Lacking) == 0 && live[n.cfg.Name]:
			return nil
		case ctx.Err() != nil:
			short.Err = ctx.Err()
			return short
		}
	}
}
