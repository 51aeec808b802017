package swim

import (
	"context"
	"math/rand/v2"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/roster"
)

// failureChecker verifies other nodes' reports that a member has failed. memberlist would accept such a
// report as final, although its author may have been the one that was cut off.
type failureChecker struct {
	ctx       context.Context // canceled when Close begins
	roster    *roster.Roster
	socks     *sockets
	hasDetour func(name string) bool
	spawn     func(func())

	running sync.Map // its keys are the reports that are being checked
}

type failureReport struct {
	name     string
	revision uint32
}

// check handles a report about the listed process of a name, in the background. It asks the member to
// refute the report, and accepts the report only if this node cannot reach the member either. It avoids
// starting a suspicion, which would end in a failure if the refutation missed this node.
func (c *failureChecker) check(name string, revision uint32) {
	p, ok := c.roster.Find(name)
	if !ok || p.State == transport.Failed {
		return
	}
	report := failureReport{name, revision}
	if _, busy := c.running.LoadOrStore(report, true); busy {
		return
	}
	c.spawn(func() {
		defer c.running.Delete(report)
		suspicion := mlwire.Suspicion(name, revision)
		if len(p.Details.Relays) > 0 { // it cannot be dialed
			c.socks.inject(suspicion)
			return
		}
		_, _ = c.socks.WriteToAddress(suspicion, p.Node.FullAddress()) // the probe does not depend on it
		if c.isUnreachable(p) {
			c.socks.inject(mlwire.Failure(name, revision)) // memberlist ignores it after a refutation
		}
	})
}

// isUnreachable reports whether a peer fails a probe over TCP.
func (c *failureChecker) isUnreachable(p roster.Peer) bool {
	ctx, cancel := context.WithTimeout(c.ctx, c.socks.minProbeTimeout(c.socks.probes.history(p.Node.Name).rtt))
	defer cancel()
	if c.socks.pingTCP(ctx, p.Node.FullAddress(), rand.Uint32()) == nil {
		return false
	}
	if c.hasDetour(p.Node.Name) { // its process has not exited, so it may still refute the suspicion
		<-ctx.Done()
	}
	return c.ctx.Err() == nil
}
