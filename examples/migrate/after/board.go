// Package after implements a board of high scores with scuttlebutt.
package after

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A Board is one node's copy of the high scores.
type Board struct {
	node   *gossip.Node
	best   model.Register[int]
	events sync.WaitGroup
}

// Start starts a node that announces its game, and calls onMember when a member changes.
func Start(ctx context.Context, name, game string, onMember func(name, game string, live bool)) (*Board, error) {
	node, err := gossip.Start(ctx, gossip.Config{Name: name, Bind: "127.0.0.1:0", Metadata: []byte(game)})
	if err != nil {
		return nil, err
	}
	b := &Board{node: node}
	if err := node.Attach("scores", &b.best); err != nil {
		return nil, errors.Join(err, node.Close())
	}
	b.events.Go(func() {
		for e := range node.MemberEvents(context.Background()) { // ends when the node closes
			onMember(e.Name, string(e.Metadata), e.Live())
		}
	})
	return b, nil
}

// Addr returns the address at which other nodes can join this one.
func (b *Board) Addr() string { return b.node.Status().Addr }

// Join joins the cluster of the node at addr.
func (b *Board) Join(ctx context.Context, addr string) error {
	_, err := b.node.Join(ctx, addr)
	return err
}

// Submit records a score.
func (b *Board) Submit(ctx context.Context, player string, score int) error {
	return b.best.Update(ctx, player, func(scores []int) int { return slices.Max(append(scores, score)) })
}

// Best returns the player's highest score, or 0 if there is none.
func (b *Board) Best(player string) (best int) {
	for _, s := range b.best.Values(player) {
		best = max(best, s.Value)
	}
	return best
}

// Leave leaves the cluster and stops the node.
func (b *Board) Leave(ctx context.Context) error {
	defer b.events.Wait()
	return b.node.Leave(ctx)
}
