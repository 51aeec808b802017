package swim

import (
	"context"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// leavePeers is how many peers a leaving node informs directly. They tell the others.
const leavePeers = 3

// flush waits until the messages queued for live peers are written.
func (t *Transport) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.LeaveTimeout)
	defer cancel()
	t.links.Flush(ctx, func(name string) bool {
		p, ok := t.roster.find(name)
		return ok && p.state == transport.Alive
	})
}

// leave announces that this node is leaving. memberlist gossips that by UDP. In addition, leave
// exchanges member lists with a few peers, whose replies acknowledge the announcement. It returns
// when they have replied or no peer is left to try, so nodes that leave together do not wait for
// each other.
func (t *Transport) leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.LeaveTimeout)
	defer cancel()
	if ctx.Err() != nil {
		return
	}
	// Leave marks this node as left and queues the gossip. Its error only says that it did not wait
	// for the packets to be sent, possibly to nodes that are gone.
	_ = t.list.Load().Leave(time.Nanosecond)
	targets := shuffled(t.roster.present())
	next := make(chan contact, len(targets))
	for _, a := range targets {
		next <- a
	}
	close(next)
	acked := make(chan struct{}, leavePeers) // one element for each acknowledgment
	finished := make(chan struct{})
	var wg sync.WaitGroup
	for range leavePeers {
		wg.Go(func() {
			if t.announceLeave(ctx, next) {
				acked <- struct{}{}
			}
		})
	}
	t.wg.Go(func() { // exchanges in flight end when the sockets are closed
		wg.Wait()
		close(finished)
	})
	select {
	case <-finished:
		return
	case <-ctx.Done():
		return
	case <-acked: // the others may never answer
	}
	grace := time.NewTimer(t.cfg.ProbeTimeout)
	defer grace.Stop()
	select {
	case <-finished:
	case <-ctx.Done():
	case <-grace.C:
	}
}

// announceLeave exchanges member lists with targets until one succeeds, and reports whether one
// did. A peer that is also leaving does not count, because it might not pass the news on.
func (t *Transport) announceLeave(ctx context.Context, targets <-chan contact) bool {
	for a := range targets {
		if ctx.Err() != nil {
			return false
		}
		if _, err := t.list.Load().Join([]string{a.String()}); err == nil && t.roster.isPresent(a.addr) {
			return true
		}
	}
	return false
}
