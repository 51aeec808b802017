package sim

import (
	"errors"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// expiryStep is the time between the calls of a split expiry. A real node releases its lock between
// them, so other events must be able to happen there.
const expiryStep = 5 * time.Millisecond

// stepAfterExpiry passes a message to a node's engine. As in a real node, a message that has to
// wait for updates to expire is tried again.
func (s *Sim) stepAfterExpiry(n *Node, m *message.Message) (engine.Output, error) {
	for {
		n.observed.incoming = m
		out, err := n.engine.Step(n.Clock(), m)
		if !errors.Is(err, engine.ErrExpiring) {
			return out, err
		}

		s.counts.add(countAwaitExpiry, 1)
		s.handleOutput(n, nil, nil, out) // each attempt also expires some updates
		for n.engine.AnyExpiring() {
			s.expireSome(n)
		}
	}
}

// finishExpiry makes a space ready for a read or a write, if it has expired only some of the
// updates that share an expiry time.
func (s *Sim) finishExpiry(n *Node, space string) {
	for n.engine.Expiring(space) {
		s.expireSome(n)
	}
}

// expireSome continues the expiry that a node has begun.
func (s *Sim) expireSome(n *Node) {
	out, _ := n.engine.ExpireThrough(0)
	s.handleOutput(n, nil, nil, out)
}
