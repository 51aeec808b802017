package gossip

import (
	"context"
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Await waits until reads on node reflect the writes that the tokens cover, or later writes that
// replaced them. It lets a client read its own writes after moving to another node. See [Token].
//
//	if err := gossip.Await(ctx, node, token); err != nil {
//		return err
//	}
//	v, ok := m.Get("k")
//
// Usually the writes have already arrived and Await returns immediately. A write that was lost in a
// crash never arrives, so give ctx a deadline, and discard the token if the deadline passes.
//
// Await returns [ErrToken] for an invalid token, [ErrLost] if a write is known never to arrive,
// [ErrClosed], or an error that wraps the context's error.
func Await(ctx context.Context, node *Node, tokens ...string) error {
	s := &awaitCall{cluster: node.cfg.Cluster, over: make(chan struct{})}
	for _, token := range tokens {
		all, err := decodeToken(node.cfg.Cluster, token)
		if err != nil {
			return err
		}
		for _, w := range all {
			s.left = append(s.left, awaited{written: w})
		}
	}
	if err := node.Err(); err != nil {
		return err
	}
	reader := node.mu.RLock() // usually the writes are here already, and no exclusive lock is needed
	over := s.look(node.engine, true)
	node.mu.RUnlock(reader)
	if over {
		return s.err
	}
	node.waits.await(node, s)
	select {
	case <-s.over:
		return s.err
	case <-node.done:
		return node.Err()
	case <-ctx.Done():
		node.waits.forget(node, s)
		return fmt.Errorf("gossip: await: the write has not reached this node yet: %w", ctx.Err())
	}
}

// awaitCall is a call of Await that waits.
type awaitCall struct {
	cluster string
	left    []awaited     // not seen yet
	over    chan struct{} // closed when nothing is left, or err is set
	err     error
}

// awaited is what one life of a node has written.
type awaited struct {
	written
	life   clock.Replica // zero: this node has not heard of it yet
	sought uint64        // Engine.Named when it was last searched for
}

// look reports whether the call can return. Only with all it searches for the lives of nodes of which this
// one had not heard: that takes longer, and the result changes only with the members. Node.mu is held, at
// least for reading.
func (s *awaitCall) look(e *engine.Engine, all bool) (over bool) {
	for ; len(s.left) > 0; s.left = s.left[1:] {
		a := &s.left[0]
		if a.life == (clock.Replica{}) && all && a.sought != e.Named() {
			a.sought = e.Named()
			a.life, _ = e.FindLife(a.epoch, func(name string) bool { return string(hashOfNode(s.cluster, name)) == a.node })
		}
		if a.life == (clock.Replica{}) {
			return false
		}
		seen, void := e.HasSeen(clock.Dot{Replica: a.life, Version: a.upTo})
		if void {
			s.err = ErrLost
			return true
		}
		if !seen {
			return false
		}
	}
	return true
}
