//go:build long

package waits

import (
	"context"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// playStarts checks the waits that involve a member that has just started.
func playStarts(c *cluster) {
	ways := []string{"join", "restart", "move", "crash"}
	for _, i := range c.rng.Perm(len(ways)) {
		n := c.replace(pick(c.rng, c.members), ways[i])
		c.checkNewcomer("after a "+ways[i], n)
		c.settle()
	}
}

// replace stops a member, starts another in the given way, and waits until that one is synced.
func (c *cluster) replace(old *node, way string) *node {
	c.write(old)
	c.within("Confirm before a stop", c.confirmation(), confirm(old, gossip.All))
	c.remove(old)
	if way == "crash" {
		c.must(fixture.Crash(old.Node))
		c.sleepUpTo(tick)
	} else {
		c.within("Leave", c.departure(), old.Leave)
		c.settle()
	}

	name, addr := old.name, old.addr
	if way == "join" {
		name = c.unique("n")
	}
	if way == "join" || way == "move" {
		addr = c.newAddr()
	}

	var n *node
	start := func(ctx context.Context) error {
		n = c.start(name, addr, c.seeds())
		return n.Synced(ctx)
	}
	c.within("Start and Synced, after a "+way, c.joining(), start)
	c.add(n)
	return n
}

// joining bounds Start and Synced. The node connects and exchanges member lists, announces itself,
// connects and greets again for messages, runs an exchange, and says that it has synced.
func (s scenario) joining() time.Duration {
	trips := 10.0
	if s.secure != nil {
		trips += 4 // the handshakes of the three kinds of connection
	}
	return s.trips(trips) + 2*s.batching()
}

// resync bounds the comparison that a new node needs once its cluster has collected. The node
// starts a round, fetches, compares, and asks for the peer's vector.
func (s scenario) resync() time.Duration { return fastTick + s.trips(4) }

// checkNewcomer checks the first calls of a member that has just synced, and those of its peers.
func (c *cluster) checkNewcomer(where string, n *node) {
	c.within(where+": Owners", 0, c.until(c.members, c.listsMembers))
	c.within(where+": Members", 0, c.until(c.members, listsProcess(n)))

	// Links to the newcomer may still be opening, which takes two round trips.
	linking := c.trips(2) + c.batching()
	spread := linking + c.spread()
	confirmation := linking + c.confirmation()

	peer := pick(c.rng, without(c.members, n))
	steps := []func(){
		func() { c.checkWatch(where+", its write", spread, n, c.members) },
		func() { c.checkAwait(where+", its write", spread, n, peer) },
		func() { c.checkConfirms(where+", its write", confirmation, n) },
		func() { c.checkWatch(where+", a peer's write", spread, peer, c.members) },
		func() { c.checkAwait(where+", a peer's write", spread, peer, n) },
		func() { c.checkConfirms(where+", a peer's write", confirmation, peer) },
		func() { c.checkCall(peer, n) },
		func() { c.checkQueries(where+", its request", linking, n, peer) },
		func() { c.checkQueries(where+", a peer's request", linking, peer, n) },
	}
	for _, i := range c.rng.Perm(len(steps)) {
		steps[i]()
	}

	writers := [3]*node{n, peer, pick(c.rng, c.members)}
	c.checkTokens(where, spread, writers, pick(c.rng, without(c.members, n)))
}

// listsProcess returns a condition that holds once a node lists the current process of member.
func listsProcess(member *node) func(*node) bool {
	entry := func(n *node) gossip.Member {
		for _, m := range n.Members() {
			if m.Name == member.name {
				return m
			}
		}
		return gossip.Member{}
	}
	return func(n *node) bool { return entry(n).Incarnation == entry(member).Incarnation }
}

// handoff bounds HandOff. The node starts a round, runs an exchange, and polls for the result.
func (s scenario) handoff() time.Duration { return 2*fastTick + s.trips(6) + 2*poll }

// departure bounds Leave. The node withdraws its presence, hands off, and tells its peers.
func (s scenario) departure() time.Duration { return s.confirmation() + s.handoff() + s.trips(4) }

// playDepartures checks the ways to stop a member, and the waits of the members that stay.
func playDepartures(c *cluster) {
	ways := []func(n *node){
		func(n *node) { c.within("Leave", c.departure(), n.Leave) },
		func(n *node) {
			// Decommission hands off once more, after it has retired the node's name.
			c.within("Decommission", c.departure()+c.handoff(), n.Decommission)
		},
		func(n *node) {
			c.within("HandOff", c.handoff(), n.HandOff)
			c.within("Leave after HandOff", c.departure(), n.Leave)
		},
		func(n *node) {
			// Each makes a write, and confirms it. Drain first waits for any batch of membership
			// changes.
			c.within("Withdraw", c.confirmation(), n.Withdraw)
			c.within("Withdraw is seen", 0, c.until(c.members, not(showsPresence(n))))
			c.within("Drain", c.batching()+c.confirmation(), n.Drain)
			c.within("Leave after Drain", c.departure(), n.Leave)
		},
	}
	for _, i := range c.rng.Perm(len(ways)) {
		n := pick(c.rng, c.members)
		c.must(n.presence.Set(c.t.Context(), "up"))
		c.must(n.SetReady(c.t.Context(), true))
		c.pause()

		c.write(n)
		c.remove(n)
		ways[i](n)
		c.checkSurvivors(n)

		c.join()
		c.settle()
	}
}

// checkSurvivors checks the waits of the members just after another has left.
func (c *cluster) checkSurvivors(left *node) {
	members := c.shuffled(c.members)
	a, b := members[0], members[1]

	// The broadcast tree may have lost a branch, and a new link takes two round trips to open.
	relinking := c.trips(2) + c.batching()
	c.checkAwait("after a departure", relinking+c.spread(), a, b)
	c.checkWatch("after a departure", relinking+c.spread(), b, c.members)
	c.write(a)
	c.within("after a departure: Confirm(Majority)", relinking+c.confirmation(), confirm(a, gossip.Majority))

	// A member counts the one that left until it hears the news.
	c.write(a)
	c.awaitNews("after a departure: Confirm(All)", confirm(a, gossip.All))
	c.awaitNews("after a departure: Confirm(Live)", confirm(b, gossip.Live))
	c.awaitNews("a departure reaches member events", c.until(c.members, saw(stateSet{left.name, transport.Left})))
	c.within("the presence of a departed member ends", c.batching(), c.until(c.members, not(showsPresence(left))))
	c.checkConfirms("after news of a departure", relinking+c.confirmation(), b)
}
