package streamsync

import (
	"context"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/mergeguard"
)

// checkRelated returns an error if a server and its client have the data of unrelated clusters.
// Both ends reach the same result before either records the other's names, which would make the two
// look related from then on.
func (s *session) checkRelated(ctx context.Context, mine, theirs *header) error {
	hasClient := mine.Server || theirs.Server
	if !hasClient || !mergeguard.MayBeUnrelated(mine.Claim, theirs.Claim) {
		return nil
	}

	verdict := frame{kind: unknownFrame}
	if s.cfg.Guard.Recognizes(theirs.Claim) {
		verdict.kind = knownFrame
	}
	_ = s.queue.push(verdict) // only messages are refused

	answer, err := s.awaitFrame(ctx, knownFrame, unknownFrame)
	if err == nil && answer.kind == unknownFrame && verdict.kind == unknownFrame {
		return s.cfg.Guard.RefuseStream(theirs.Node)
	}
	return err
}
