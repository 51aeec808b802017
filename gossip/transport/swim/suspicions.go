package swim

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/roster"
)

// suspicionSteps is the number of steps into which a check divides the minimum suspicion time.
const suspicionSteps = 4

// suspicionChecker keeps another node's suspicion from expiring on a node that can reach the member.
// memberlist ends a suspicion only for a refutation, even if the member answers every probe. It gossips
// suspicions and refutations to a few random nodes, so a member that reaches few nodes often misses the
// suspicion, or sends its refutation to unreachable nodes.
type suspicionChecker struct {
	ctx          context.Context // canceled when Close begins
	name         string
	roster       *roster.Roster
	socks        *sockets
	minSuspicion func(nodes int) time.Duration
	isSlow       func() bool
	pushPull     func(addr string) error
	spawn        func(func())

	running  sync.Map      // its keys are the reports that are being checked
	fetching chan struct{} // capacity 1; a lock, because one member list can refute many suspicions
}

// check handles a suspicion of the listed process of a name, in the background. It never extends the
// suspicion, and sends nothing if gossip brings the refutation within the first step.
func (c *suspicionChecker) check(name string, revision uint32) {
	if _, ok := c.roster.FindAccused(name, revision); !ok {
		return
	}
	report := failureReport{name, revision}
	if _, busy := c.running.LoadOrStore(report, true); busy {
		return
	}
	c.spawn(func() {
		defer c.running.Delete(report)
		c.run(report)
	})
}

func (c *suspicionChecker) run(report failureReport) {
	live, _ := c.roster.Counts()
	step := c.minSuspicion(live+1) / suspicionSteps
	var ping *probe
	for range suspicionSteps - 1 { // after the last step, it would be too late
		select {
		case <-time.After(step):
		case <-c.ctx.Done():
			return
		}
		p, ok := c.roster.FindAccused(report.name, report.revision)
		if !ok || c.isSlow() { // more traffic would make an overload worse
			return
		}
		if ping != nil && ping.answered.Err() != nil {
			c.fetchRefutation(report)
		}
		if _, ok := c.roster.FindAccused(report.name, report.revision); ok {
			ping = c.tell(p, report.revision)
		}
	}
}

// tell sends a member the suspicion and a ping, and returns the ping's probe.
func (c *suspicionChecker) tell(p roster.Peer, revision uint32) *probe {
	seq, to := rand.Uint32(), p.Node.FullAddress()
	// The probe names no peer, so that a pause of the member does not count as its round-trip time.
	ping := c.socks.probes.begin(seq, "")
	_, _ = c.socks.WriteToAddress(mlwire.Suspicion(to.Name, revision), to) // the next step repeats both
	_, _ = c.socks.WriteToAddress(mlwire.PingFrom(seq, to.Name, c.name, c.socks.addr), to)
	return ping
}

// fetchRefutation exchanges member lists with the member, which refutes each suspicion only once, and may
// have stopped gossiping about it.
func (c *suspicionChecker) fetchRefutation(report failureReport) {
	select {
	case c.fetching <- struct{}{}:
	case <-c.ctx.Done():
		return
	}
	defer func() { <-c.fetching }()
	p, ok := c.roster.FindAccused(report.name, report.revision)
	if !ok || len(p.Details.Relays) > 0 { // a member with relays cannot be dialed
		return
	}
	to := meta.Contact{Addr: p.Addr, Incarnation: meta.Incarnation(p.Node.Meta)}
	_ = c.pushPull(mlwire.JoinTarget(to)) // after an error, the suspicion remains
}
