//go:build long

package waits

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"
)

const (
	// tick is the default Config.Interval. Every bound is shorter, and most are a small fraction of
	// it.
	tick = time.Second

	// fastTick is the default Config.MinInterval, the time between the rounds of a departing node.
	fastTick = 20 * time.Millisecond

	// writeBatching is how long a node that has just sent updates holds back the next ones.
	writeBatching = 2 * time.Millisecond

	// poll is how often a departing node checks whether a step is complete.
	poll = 10 * time.Millisecond

	// giveUp ends any wait. It exceeds the time between memberlist's exchanges of whole lists.
	giveUp = 2 * time.Minute
)

// trips returns the time of n round trips.
func (s scenario) trips(n float64) time.Duration { return time.Duration(n * float64(s.rtt)) }

// isFullyLinked reports whether every member has a link to every other.
func (s scenario) isFullyLinked() bool { return s.size <= 16 }

// hop bounds the time in which a write crosses one link or stream.
func (s scenario) hop() time.Duration { return writeBatching + s.trips(0.5) }

// spread bounds the time in which a write reaches every member.
func (s scenario) spread() time.Duration {
	if s.isFullyLinked() {
		return s.hop()
	}
	return 6 * s.hop() // the broadcast tree is up to six hops deep
}

// batching bounds the delay with which a node passes a change of membership to its engine.
func (s scenario) batching() time.Duration { return time.Duration(s.size+2) * 200 * time.Microsecond }

// A wait blocks until something has happened.
type wait = func(context.Context) error

// within runs a wait, and fails the test if it takes longer than bound.
func (c *cluster) within(name string, bound time.Duration, w wait) {
	c.t.Helper()
	if bound >= tick {
		c.t.Fatalf("%s: the bound of %v would allow waiting for a tick", name, bound)
	}

	took := c.measure(name, w)
	if took > bound+c.resolution() {
		c.t.Errorf("%s took %v, or %.1f round trips; want at most %.1f", name, took, c.inTrips(took), c.inTrips(bound))
	}
}

// awaitNews runs a wait that depends on memberlist's gossip, and so has no bound in round trips.
func (c *cluster) awaitNews(name string, w wait) {
	c.t.Helper()
	c.measure(name+" (membership news)", w)
}

// measure returns how long a wait takes. It stops the test if the wait fails.
func (c *cluster) measure(name string, w wait) time.Duration {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), giveUp)
	defer cancel()

	began := time.Now()
	err := w(ctx)
	took := time.Since(began)
	if err != nil {
		c.t.Fatalf("%s failed after %v: %v", name, took, err)
	}

	c.longest[name] = max(c.longest[name], took)
	return took
}

// resolution is the precision of [cluster.until].
func (s scenario) resolution() time.Duration { return s.rtt / 8 }

func (s scenario) inTrips(d time.Duration) float64 { return float64(d) / float64(s.rtt) }

// until returns a wait that ends when cond has held on each of the nodes.
func (c *cluster) until(nodes []*node, cond func(*node) bool) wait {
	return func(ctx context.Context) error {
		began := time.Now()
		for _, n := range nodes {
			for !cond(n) {
				if ctx.Err() != nil {
					return fmt.Errorf("still waiting on %s: %w", n.name, ctx.Err())
				}
				if time.Since(began) < tick {
					time.Sleep(c.resolution())
				} else {
					time.Sleep(poll) // every bound has passed
				}
			}
		}
		return nil
	}
}

// logLongest prints the longest time of each wait, if the test is verbose.
func (c *cluster) logLongest() {
	if !testing.Verbose() {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(c.longest)) {
		took := c.longest[name]
		c.t.Logf("%7.1f round trips, %9v: %s", c.inTrips(took), took.Round(10*time.Microsecond), name)
	}
}
