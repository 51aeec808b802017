package swim

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
)

// SetGuard replaces [Config.Guard] for all later exchanges.
func (t *Transport) SetGuard(g transport.Guard) { t.screen.guard.Store(&g) }

// CheckMembers presents the guard's claim to a few live members, and returns
// [transport.ErrUnrelated] if one of them refuses it. It also fails if none accepts it within
// Config.JoinTimeout.
func (t *Transport) CheckMembers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.JoinTimeout)
	defer cancel()
	members := sample(t.roster.Live(), parallelDials)
	results := make(chan error, len(members))
	for _, m := range members {
		t.joiner.spawn(func() { results <- t.joiner.pushPull(m.Addr.String()) })
	}

	// One acceptance does not end the wait, because an empty member accepts any claim.
	isAccepted := len(members) == 0
	var failure error
	for range members {
		select {
		case failure = <-results:
		case <-ctx.Done():
			failure = ctx.Err()
		}
		if mlwire.IsUnrelated(failure) {
			return transport.ErrUnrelated
		}
		isAccepted = isAccepted || failure == nil
	}
	if !isAccepted {
		return fmt.Errorf("swim: no member has answered: %w", failure)
	}
	return nil
}

// guardRef holds the guard, if there is one.
type guardRef struct {
	atomic.Pointer[transport.Guard]
}

func (r *guardRef) get() transport.Guard {
	if g := r.Load(); g != nil {
		return *g
	}
	return nil
}

// checkClaim returns an error if a member list ends the exchange with a refusal. A claim in a
// request asks for a decision, and one in a reply is a refusal.
func (x *exchange) checkClaim(list *mlwire.List) error {
	if len(list.Claim) == 0 {
		return nil
	}

	isRefused := x.dialed
	x.s.withScreen(func(s *screen) {
		g := s.guard.get()
		switch {
		case g == nil:
		case x.dialed:
			g.Report(x.target.Addr.String(), list.Claim, true)
		case g.Refuses(list.Claim):
			isRefused = true
			g.Report(x.senderAddr(list), list.Claim, false)
		}
	})
	if !isRefused {
		return nil
	}

	if !x.dialed {
		x.reply.claim = true
		_, _ = x.Write(mlwire.EmptyList()) // if this fails, so does the dialer's read
	}
	return fmt.Errorf("swim: %w", mlwire.ErrUnrelated)
}

// senderAddr returns the address that the sender of a list advertises. It empties the list.
func (x *exchange) senderAddr(list *mlwire.List) string {
	addr := fmt.Sprint(x.RemoteAddr())
	list.Select(func(n mlwire.News) bool {
		if bytes.Equal(meta.Incarnation(n.Meta), list.From) {
			addr = n.Addr.String()
		}
		return false
	})
	return addr
}
