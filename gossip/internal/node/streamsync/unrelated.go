package streamsync

import (
	"context"
	"fmt"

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

	// The goroutine that runs read does not use the reader until the session is registered.
	answer := make(chan frameKind, 1)
	s.goroutines.Go(func() { s.readVerdict(answer) })
	select {
	case kind := <-answer:
		if kind == unknownFrame && verdict.kind == unknownFrame {
			return s.cfg.Guard.RefuseStream(theirs.Node)
		}
		return nil
	case err := <-s.failed:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-s.cfg.Core.Done():
		return s.cfg.Core.Err()
	}
}

// readVerdict sends the kind of the other end's verdict to answer, or fails the session.
func (s *session) readVerdict(answer chan<- frameKind) {
	for {
		kind, b, err := s.reader.next(nil, maxHeader)
		switch {
		case err != nil:
		case kind == heartbeatFrame:
			continue
		case kind == knownFrame, kind == unknownFrame:
			answer <- kind
			return
		case kind == endFrame && len(b) > 0:
			err = remoteError(b)
		case kind == endFrame:
			err = errEndedEarly
		default:
			err = fmt.Errorf("%w: unexpected frame kind %q", ErrStream, kind)
		}
		s.fail(err)
		return
	}
}
