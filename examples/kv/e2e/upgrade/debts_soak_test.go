//go:build system && soak

package upgrade

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
)

// Each side of a partition has a daemon of each release, and collects a delete that the other side
// misses. After the heal, all daemons are clean, and show both sides' writes and deletes.
func TestMixedSidesHeal(t *testing.T) {
	t.Parallel()
	var all []*daemon
	var seeds []string
	for i, r := range []release{current, previous, current, previous} {
		d := newDaemon(t, fmt.Sprint("n", i))
		d.flags = []string{"-data", t.TempDir(), "-remove-after", "1s", "-detector", "fast", "-exclude-after", "10s"}
		d.start(r, seeds)
		all = append(all, d)
		seeds = []string{all[0].gossip}
	}
	settle := func(keys ...string) {
		t.Helper()
		for _, d := range all {
			gossiptest.Eventually(t, d.name+" settles", func() error {
				return errors.Join(d.checkSettled(), d.checkUnderstood())
			})
		}
		if len(keys) > 0 {
			awaitKeys(t, keys, all...)
		}
	}
	keys := []string{"n0", "n1", "n2", "n3"}
	for _, d := range all {
		d.mustDo("PUT", d.name, "v")
	}
	settle(keys...)

	// Another shared key separates the sides.
	left, right := all[:2], all[2:]
	credentials := all[0].credentials
	for _, d := range right {
		d.Kill()
		d.credentials = []string{"-key", "66656463626139383736353433323130"}
	}
	right[0].start(current, nil)
	right[1].start(previous, []string{right[0].gossip})

	left[0].mustDo("DELETE", "n3", "")
	left[1].mustDo("PUT", "left", "v")
	right[1].mustDo("DELETE", "n0", "")
	right[0].mustDo("PUT", "right", "v")
	awaitKeys(t, []string{"left", "n0", "n1", "n2"}, left...)
	awaitKeys(t, []string{"n1", "n2", "n3", "right"}, right...)
	settle()

	for _, d := range right {
		d.Kill()
		d.credentials = credentials
	}
	for _, d := range right {
		d.start(d.release, seeds)
	}
	awaitKeys(t, []string{"left", "n1", "n2", "right"}, all...)
	settle("left", "n1", "n2", "right")
}

// A majority vanishes in the middle of a heal. The current engine records a debt, and the engines
// of the previous release inherit it as doubts, which their ordinary ACKs don't show. The survivors
// must agree, and stop resyncing.
func TestDebtBesidePreviousRelease(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, rng: rand.New(rand.NewSource(1)), now: 1_700_000_000_000}
	for i, r := range []release{current, previous, previous, current, previous, current, previous} {
		n := &engineProcess{name: fmt.Sprint("n", i)}
		c.nodes = append(c.nodes, n)
		c.start(n, r, false)
		t.Cleanup(func() { n.stop() })
		c.introduce(n)
	}
	survivors, majority := c.nodes[:3], c.nodes[3:]
	debtor := survivors[0]
	c.call(debtor, request{Do: "write", Key: "key 0", Value: "v"})
	c.converge("after a write")

	codec := wire.New("upgrade")
	isSurvivor := func(name string) bool {
		return slices.ContainsFunc(survivors, func(n *engineProcess) bool { return n.name == name })
	}
	resyncs := 0
	hasDoubts := map[string]bool{}
	connect := func(up bool) {
		for _, s := range survivors {
			for _, m := range majority {
				for _, do := range []string{"peer", "link"} {
					c.call(s, request{Do: do, Name: m.name, Up: up})
					c.call(m, request{Do: do, Name: s.name, Up: up})
				}
			}
		}
		c.delivers = func(p envelope) bool {
			m, err := codec.Decode(p.Message)
			if err != nil {
				t.Fatal(err)
			}
			if m.Kind == message.Syn && m.RequestsResync() {
				resyncs++
			}
			if m.Doubts != nil {
				hasDoubts[m.From.Node] = true
			}
			isWithinSide := isSurvivor(m.From.Node) == isSurvivor(p.To)
			return isWithinSide || (up && m.Kind != message.Repair)
		}
	}

	connect(false)
	c.call(majority[0], request{Do: "write", Key: "key 0"})
	c.call(majority[0], request{Do: "write", Key: "key 1", Value: "v"})
	c.runFor(5 * time.Second)
	c.now += (10 * time.Minute).Milliseconds() // RemoveAfter, after which the majority excludes the others
	c.runFor(30 * time.Second)
	c.now += engine.MaxAbsence.Milliseconds() // the reserve ends
	c.runUntil("the majority collects", func() bool {
		return !slices.ContainsFunc(majority, func(n *engineProcess) bool { return n.state.Tombstones > 0 })
	})

	// Snapshots cross the partition, but no comparison does.
	connect(true)
	c.runUntil("the survivors pass the collected delete", func() bool {
		return !slices.ContainsFunc(survivors, func(n *engineProcess) bool { return n.state.Vector != majority[0].state.Vector })
	})
	connect(false)
	c.nodes = slices.Clone(survivors)
	c.packets = nil
	c.runUntil("the survivors are clean, with a debt", func() bool {
		return debtor.state.InDebt && !slices.ContainsFunc(survivors, func(n *engineProcess) bool { return !n.state.Clean })
	})

	if resyncs == 0 {
		t.Fatal("the heal requested no resyncs, want some")
	}
	resyncs = 0
	for i := range 30 {
		c.call(survivors[i%3], request{Do: "write", Key: "key 2", Value: fmt.Sprint(i)})
		c.runFor(3 * time.Second)
	}
	c.runFor(10 * time.Second)

	t.Logf("%d resyncs", resyncs)
	if limit := 2 * len(survivors); resyncs > limit {
		t.Errorf("%d resyncs in 90 seconds, want at most %d", resyncs, limit)
	}
	if !debtor.state.InDebt {
		t.Error("the debt has ended, although no survivor knows of the delete")
	}
	for _, n := range survivors {
		if !hasDoubts[n.name] {
			t.Errorf("%s (%s) has shown no doubts, want some", n.name, n.release.name)
		}
		if got, want := c.values(n), c.values(debtor); !maps.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("%s has %q, want %q", n.name, got, want)
		}
	}
}

// runUntil advances time until ok returns true, for at most two minutes. It skips idle time.
func (c *cluster) runUntil(what string, ok func() bool) {
	c.t.Helper()
	for end := c.now + 2*60_000; !ok(); c.advance(1, 0) {
		if c.now > end {
			for _, n := range c.nodes {
				c.t.Errorf("%s (%s): %+v", n.name, n.release.name, n.state)
			}
			c.t.Fatalf("timed out waiting until %s", what)
		}
		if len(c.packets) == 0 {
			c.now += 900
		}
	}
}

// runFor advances time by d.
func (c *cluster) runFor(d time.Duration) {
	c.t.Helper()
	end := c.now + d.Milliseconds()
	c.runUntil("the time has passed", func() bool { return c.now >= end })
}
