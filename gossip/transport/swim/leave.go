package swim

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/roster"
)

// leavePeers is how many peers a leaving node informs directly. They tell the others.
const leavePeers = 3

// leave announces that this node is leaving. memberlist gossips that. In addition, leave
// exchanges member lists with a few peers, whose replies acknowledge the announcement. It returns
// when they have replied or no peer is left to try, so nodes that leave together do not wait for
// each other. Once one peer has replied, the others have only the grace period left.
func (j *joiner) leave(ctx context.Context, grace time.Duration) {
	if ctx.Err() != nil {
		return
	}
	// Leave marks this node as left and queues the gossip. Its error only says that it did not wait
	// for the packets to be sent, possibly to nodes that are gone.
	_ = j.list.Load().Leave(time.Nanosecond)
	targets := j.roster.LivePeers()
	rand.Shuffle(len(targets), func(a, b int) { targets[a], targets[b] = targets[b], targets[a] })
	slices.SortStableFunc(targets, func(a, b roster.Peer) int { return len(a.Details.Relays) - len(b.Details.Relays) })
	next := make(chan roster.Peer, len(targets))
	for _, a := range targets {
		next <- a
	}
	close(next)
	acked := make(chan struct{}, leavePeers) // one element for each acknowledgment
	finished := make(chan struct{})
	var wg sync.WaitGroup
	for range leavePeers {
		wg.Go(func() {
			if j.announceLeave(ctx, next) {
				acked <- struct{}{}
			}
		})
	}
	j.wg.Go(func() { // exchanges in flight end when the sockets are closed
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
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case <-finished:
	case <-ctx.Done():
	case <-timer.C:
	}
}

// announceLeave informs targets until one of them acknowledges it, and reports whether one did. A
// peer that is also leaving does not count, because it might not pass the news on.
func (j *joiner) announceLeave(ctx context.Context, targets <-chan roster.Peer) bool {
	for p := range targets {
		if ctx.Err() != nil {
			return false
		}
		if j.inform(p) == nil && j.roster.IsLive(p.Addr) {
			return true
		}
	}
	return false
}

// inform exchanges member lists with a peer. A peer that cannot be dialed is sent a ping instead,
// which takes a detour and carries the latest membership changes.
func (j *joiner) inform(p roster.Peer) (err error) {
	if len(p.Details.Relays) > 0 {
		_, err = j.list.Load().Ping(p.Node.Name, net.UDPAddrFromAddrPort(p.Addr))
	} else {
		_, err = j.list.Load().Join([]string{mlwire.JoinTarget(meta.Contact{Addr: p.Addr, Incarnation: meta.Incarnation(p.Node.Meta)})})
	}
	return err
}
