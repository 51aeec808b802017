//go:build long

package waits

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// playMembers checks the waits in a cluster whose members don't change.
func playMembers(c *cluster) {
	// Each step involves two different members.
	steps := []func(a, b *node){
		func(a, _ *node) { c.checkWatch("member", c.spread(), a, c.members) },
		func(a, b *node) { c.checkAwait("member", c.spread(), a, b) },
		func(a, b *node) { c.checkTokens("member", c.spread(), [3]*node(c.shuffled(c.members)), b) },
		func(a, _ *node) { c.checkConfirms("member", c.confirmation(), a) },
		c.checkBusyConfirms,
		c.checkOverwritten,
		c.checkRemovals,
		c.checkProfile,
		c.checkPresence,
		c.checkLateAttach,
		func(a, b *node) { c.checkQueries("member", 0, a, b) },
		func(a, b *node) { c.checkQueries("member", 0, b, a) },
		c.checkCall,
	}
	for _, i := range c.rng.Perm(len(steps)) {
		members := c.shuffled(c.members)
		steps[i](members[0], members[1])
		c.pause()
	}
}

// checkBusyConfirms checks calls of Confirm that cover no write, cover a large one, or run
// concurrently.
func (c *cluster) checkBusyConfirms(a, _ *node) {
	c.within("Confirm without a new write", c.confirmation(), confirm(a, gossip.All))

	c.must(a.data.Set(c.t.Context(), "large", strings.Repeat("v", 100_000)))
	c.within("Confirm of 100 KB", c.confirmation(), confirm(a, gossip.All))
	c.pause()

	// The last call begins after a round trip, and may have to wait for the requests in flight.
	const calls = 10
	c.within("overlapping calls of Confirm", c.trips(1)+2*c.confirmation(), func(ctx context.Context) error {
		errs := make([]error, calls)
		var confirming sync.WaitGroup
		for i := range calls {
			c.write(a)
			confirming.Go(func() { errs[i] = a.Confirm(ctx, gossip.All) })
			time.Sleep(c.rtt / calls)
		}
		confirming.Wait()
		return errors.Join(errs...)
	})
}

// checkOverwritten checks the waits for a write that another member replaces while it is in flight.
func (c *cluster) checkOverwritten(a, b *node) {
	overwrite := func() {
		c.must(a.data.Set(c.t.Context(), "shared", "a"))
		c.must(b.data.Set(c.t.Context(), "shared", "b"))
	}

	// A member that forwards the write may have replaced it already. The next one then needs an
	// exchange, which may wait for a fast round. That can happen at each hop.
	var repair time.Duration
	if !c.isFullyLinked() {
		repair = c.trips(6) + fastTick
	}

	overwrite()
	c.within("Confirm of a replaced write", repair+c.confirmation(), confirm(a, gossip.All))
	c.pause()

	overwrite()
	tokens := []string{a.Token()}
	c.within("Await of a replaced write", repair+c.spread(), await(pick(c.rng, without(c.members, a)), tokens, nil))
}

// checkRemovals checks that watches report a delete and the end of a TTL.
func (c *cluster) checkRemovals(a, _ *node) {
	const ttl = 3 * time.Second
	deleted := c.write(a)
	expiring := c.unique("k")
	c.must(a.data.SetTTL(c.t.Context(), expiring, "v", ttl))

	// Each node expires the key by its own clock, whose unit is a millisecond.
	time.Sleep(ttl)
	c.within("the end of a TTL reaches watches", time.Millisecond, c.until(c.members, saw(keyRemoved(expiring))))

	c.must(a.data.Delete(c.t.Context(), deleted))
	c.within("a delete reaches watches", c.spread(), c.until(c.members, saw(keyRemoved(deleted))))
}

// checkProfile checks tags and metadata, which spread as writes do.
func (c *cluster) checkProfile(a, _ *node) {
	value := c.unique("v")
	c.must(a.SetTags(c.t.Context(), map[string]string{"tag": value}))
	c.within("tags reach member events", c.spread(), c.until(c.members, saw(tagSet(value))))
	c.pause()

	c.must(a.SetMetadata(c.t.Context(), []byte(value)))
	c.within("metadata reaches member events", c.spread(), c.until(c.members, saw(metadataSet(value))))
}

// checkPresence checks presence values, which spread as writes do.
func (c *cluster) checkPresence(a, _ *node) {
	c.must(a.presence.Set(c.t.Context(), "up"))
	c.within("Presence.Set is seen", c.spread(), c.until(c.members, showsPresence(a)))
	c.pause()

	hasService := func(n *node) bool {
		for range n.services.Get("service") {
			return true
		}
		return false
	}
	c.must(a.services.Set(c.t.Context(), "service", "up"))
	c.within("PresenceMap.Set is seen", c.spread(), c.until(c.members, hasService))
	c.must(a.services.Delete(c.t.Context(), "service"))
	c.within("PresenceMap.Delete is seen", c.spread(), c.until(c.members, not(hasService)))
}

// showsPresence returns a condition that holds while a node shows the presence value of owner.
func showsPresence(owner *node) func(*node) bool {
	return func(n *node) bool {
		_, ok := n.presence.Get(owner.name)
		return ok
	}
}

func not(cond func(*node) bool) func(*node) bool {
	return func(n *node) bool { return !cond(n) }
}

// checkLateAttach checks that a model shows a write that was made before it was attached.
func (c *cluster) checkLateAttach(a, b *node) {
	var onA, onB model.Map[int]
	c.must(a.Attach("late", &onA))
	c.must(onA.Set(c.t.Context(), "k", 1))
	c.must(b.Attach("late", &onB))
	c.within("a late Attach shows a write", c.spread(), c.until([]*node{b}, func(*node) bool { return onB.Len() == 1 }))
}

// checkQueries checks the calls in which a asks other members, after allowing links time to open.
func (c *cluster) checkQueries(where string, linking time.Duration, a, b *node) {
	request := c.trips(1)
	if !c.isFullyLinked() {
		// Connecting takes two more. A request to a member that has restarted unnoticed takes
		// another, as does finding out the incarnation of one that has never sent a message here.
		request = c.trips(4)
	}

	views := func(ctx context.Context) error {
		for _, view := range a.Views(ctx) {
			if view.Error != "" {
				return errors.New(view.Error)
			}
		}
		return nil
	}
	explain := func(ctx context.Context) error {
		_, err := a.Explain(ctx, "data", "key", b.name)
		return err
	}

	// Make only one call, because it would open the connections for the other.
	if c.rng.IntN(2) == 0 {
		c.within(where+": Views", linking+request, views)
	} else {
		c.within(where+": Explain", linking+2*request, explain) // it makes two requests in turn
	}
}

// checkCall checks a first call from a to b.
func (c *cluster) checkCall(a, b *node) {
	listener, err := b.Listen("echo")
	c.must(err)
	defer listener.Close()
	c.background.Go(func() {
		conn, err := listener.Accept()
		if err != nil {
			return // the caller reports the failure
		}
		defer conn.Close()
		_, _ = io.Copy(conn, conn) // likewise
	})

	// A round trip each to connect, to greet, to open the call, and for the echo.
	c.within("a call with an echo", c.trips(4), func(ctx context.Context) error {
		conn, err := a.Dial(ctx, b.name, "echo")
		if err != nil {
			return err
		}
		defer conn.Close()
		if _, err := fmt.Fprint(conn, "x"); err != nil {
			return err
		}
		_, err = conn.Read(make([]byte, 1))
		return err
	})
}
