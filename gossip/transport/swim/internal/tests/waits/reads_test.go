//go:build long

package waits

import (
	"context"
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// This file has the checks for reading a write on another node. Every suite uses them.

// checkWatch checks that the readers' watches report a new write within bound.
func (c *cluster) checkWatch(where string, bound time.Duration, writer *node, readers []*node) {
	c.t.Helper()
	key := c.write(writer)
	c.within(where+": a write reaches watches", bound, c.until(readers, saw(keySet(key))))
}

// checkAwait checks that Await returns within bound for the token of a new write.
func (c *cluster) checkAwait(where string, bound time.Duration, writer, reader *node) {
	c.t.Helper()
	key := c.write(writer)
	c.within(where+": Await", bound, await(reader, []string{writer.Token()}, []string{key}))
}

// checkTokens checks that Await returns within bound for the tokens of three writers, whichever of
// them cover a write that is still in flight. That includes every order of old and new tokens.
func (c *cluster) checkTokens(where string, bound time.Duration, writers [3]*node, reader *node) {
	c.t.Helper()
	const all = 1<<len(writers) - 1
	for inFlight := all; inFlight >= 0; inFlight-- { // a set of writers; at first, all get a write to cover
		var tokens, keys []string
		for i, writer := range writers {
			if inFlight&(1<<i) != 0 {
				keys = append(keys, c.write(writer))
			}
			tokens = append(tokens, writer.Token())
		}

		if inFlight == 0 && c.load == 0 { // otherwise, a token may cover a background write
			c.within(where+": Await of old tokens", 0, await(reader, tokens, keys))
		} else {
			c.within(where+": Await of three tokens", bound, await(reader, tokens, keys))
		}
		c.sleepUpTo(tick)
	}
}

// await returns a wait that calls Await, and then reads the keys that the tokens cover.
func await(reader *node, tokens, keys []string) wait {
	return func(ctx context.Context) error {
		if err := reader.Await(ctx, tokens...); err != nil {
			return err
		}
		for _, key := range keys {
			if _, ok := reader.data.Get(key); !ok {
				return fmt.Errorf("%s lacks %s after Await", reader.name, key)
			}
		}
		return nil
	}
}

// quorums lists the arguments of Confirm.
var quorums = []struct {
	name   string
	copies gossip.Copies
}{
	{"2", 2},
	{"Majority", gossip.Majority},
	{"All", gossip.All},
	{"Live", gossip.Live},
}

// checkConfirms checks that each kind of Confirm returns within bound after a new write.
func (c *cluster) checkConfirms(where string, bound time.Duration, writer *node) {
	c.t.Helper()
	for _, i := range c.rng.Perm(len(quorums)) {
		c.write(writer)
		c.within(fmt.Sprintf("%s: Confirm(%s)", where, quorums[i].name), bound, confirm(writer, quorums[i].copies))
	}
}

func confirm(n *node, copies gossip.Copies) wait {
	return func(ctx context.Context) error { return n.Confirm(ctx, copies) }
}

// confirmation bounds Confirm among the members: the write spreads, and the answers return. A
// member without a link to the writer may need a round trip to connect, and one to be asked.
func (s scenario) confirmation() time.Duration {
	if s.isFullyLinked() {
		return s.hop() + s.trips(0.5)
	}
	return s.spread() + s.trips(2)
}
