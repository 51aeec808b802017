package handoff

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Errors of [Handoff.Transfer].
var (
	ErrAlone   = errors.New("no other member is live and staying")
	ErrStalled = fmt.Errorf("no member has made progress for %v", Timeout)
)

// The time between two requests for a member's receipt doubles from minRetry to maxRetry.
const (
	minRetry = 10 * time.Millisecond
	maxRetry = time.Second
)

// Terms are the conditions of a [Handoff.Transfer].
type Terms struct {
	// Permanent means that the node is about to erase its state. The transfer then needs a receipt, and
	// continues until its context ends or no member is live. Otherwise, it gives up after Timeout without
	// progress, or if all members are leaving. It then succeeds if a member has the state in memory.
	Permanent bool

	// OnDisk means that only a member with a directory can issue the receipt.
	OnDisk bool

	// AskOld requests the receipt of a member that runs a release before 0.5.
	AskOld func(ctx context.Context, member string) error
}

// Transfer waits until one member has the node's whole state, and has issued a receipt for it. The function
// ask requests that receipt. One is enough, so a slow or unreachable member does not delay the transfer.
func (h *Handoff) Transfer(ctx context.Context, terms Terms, ask func(context.Context, clock.Replica) error) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		answers, asked     = make(chan error), map[clock.Replica]bool{}
		receivers          []clock.Replica
		issued, allLeaving bool
		refusal            error
	)
	isDone := func(_ time.Time, e *engine.Engine) bool {
		receivers, allLeaving = e.HandoffReceivers(), !terms.Permanent && e.Handoff().AllLeaving
		for _, r := range receivers {
			if !asked[r] {
				asked[r] = true
				requests.Go(func() { keepAsking(ctx, r, ask, answers) })
			}
		}
		select {
		case refusal = <-answers:
			issued = refusal == nil
		default:
		}
		return issued || allLeaving
	}
	for again := true; again; {
		again = !h.gossipUntil(ctx, isDone) && terms.Permanent && ctx.Err() == nil && h.hasPeers()
	}
	err := ErrStalled
	switch {
	case issued:
		return nil
	case h.core.Err() != nil:
		return h.core.Err()
	case allLeaving || !h.hasPeers():
		return ErrAlone
	case !terms.Permanent && len(receivers) > 0:
		return nil
	case ctx.Err() != nil:
		err = ctx.Err()
	}
	if refusal != nil {
		return fmt.Errorf("%w: %w", refusal, err)
	}
	return err
}

// keepAsking sends the results of ask to answers, until one is nil or ctx ends.
func keepAsking(ctx context.Context, r clock.Replica, ask func(context.Context, clock.Replica) error, answers chan<- error) {
	for delay := minRetry; ; delay = min(2*delay, maxRetry) {
		err := ask(ctx, r)
		if ctx.Err() != nil {
			return
		}
		select {
		case answers <- err:
		case <-ctx.Done():
		}
		if err == nil {
			return
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
	}
}
