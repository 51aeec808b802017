package gossip

import (
	"context"
	"fmt"
	"maps"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/metadata"
)

// SetTags replaces all of this node's tags, which other nodes see in [Node.Members]. Tags are strings
// that describe a member, such as its role. Names must not be empty, and names and values must be valid
// UTF-8. SetTags copies the map.
//
// Tags replicate like metadata, and SetTags returns the same errors as [Node.SetMetadata]. However, tags
// and readiness never wait for flow control or the disk, and can change while the disk is failing.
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
// the errors of Synced, including [ErrStalled], and those of [Node.SetTags].
func (n *Node) SetReady(ctx context.Context, ready bool) error {
	if ready {
		if err := n.Synced(ctx); err != nil {
			return err
		}
	}
	return n.editProfile(ctx, func(p *metadata.Profile) { p.Ready = ready })
}

// editProfile changes this node's tags or readiness. It may call edit more than once.
func (n *Node) editProfile(ctx context.Context, edit func(*metadata.Profile)) error {
	return n.profiles.Update(ctx, func(old []byte) []byte {
		p := metadata.DecodeProfile(old)
		edit(&p)
		return p.Encode()
	})
}
