//go:build long || race

package outages

import (
	"context"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const (
	healTime   = 5 * time.Minute  // how long nodes may take to agree after a heal
	stableTime = 20 * time.Second // how long they must agree for the wait to end sooner
	checkEvery = 10 * time.Second
)

// An event is something that happens during an outage. The client keeps writing meanwhile.
type event func(*run)

// An ending is a way to stop a node.
type ending func(*run, *node)

// outage cuts nodes off for the given time, or until the events have happened if that takes longer.
// From its start, the client creates keys, and the cut-off nodes receive requests even if they had none before.
func (r *run) outage(minority []*node, d time.Duration, events ...event) {
	start := time.Now()
	r.logf("cut off %v for %v", minority, d)
	r.cluster.partition(minority)
	r.oracle.beginOutage()
	for _, n := range minority {
		n.serving = true
	}
	r.client.creating = true
	if slices.ContainsFunc(minority, isSilent) {
		r.client.serve(detectAfter) // until then, a new node cannot learn that it exists
	}
	for _, happen := range events {
		happen(r)
	}
	r.client.serve(d - time.Since(start))
	if d < removeAfter && time.Since(start) >= removeAfter {
		r.t.Fatalf("an outage of %v has lasted %v, so some deletes would not be checked", d, time.Since(start))
	}

	ofMinority, ofMajority := r.oracle.endOutage(r.cluster.nodes)
	r.logf("heal; deletes must beat %d late writes of the minority, and %d of the majority", ofMinority, ofMajority)
	if ofMinority == 0 {
		r.t.Error("the outage has no late write, so it tests nothing")
	}
	r.cluster.heal()
}

// isSilent reports whether a node's process has never written.
func isSilent(n *node) bool {
	s := n.replica.Status()
	return s.Vector.Version(s.Self) == 0
}

// oldest returns the nodes that have run for the longest time.
func (r *run) oldest(count int) []*node { return r.cluster.majority()[:count] }

// stayConnected keeps serving after a heal, and checks every second that no deleted key comes back.
func (r *run) stayConnected(d time.Duration) {
	end := time.Now().Add(d)
	for time.Now().Before(end) {
		r.client.serve(time.Second)
		if found := r.oracle.checkGuards(r.cluster.nodes); len(found) > 0 {
			r.t.Errorf("after the heal:%v", found)
		}
	}
}

// settle keeps serving after a heal until the nodes satisfy the oracle, and stops the test if they don't in time.
func (r *run) settle() {
	healed := time.Now()
	lastFailure := healed
	var found findings
	for time.Since(healed) < healTime && time.Since(lastFailure) <= stableTime {
		r.stayConnected(checkEvery)
		found = r.oracle.check(r.cluster.nodes)
		if len(found) > 0 {
			lastFailure = time.Now()
		}
	}
	if len(found) > 0 {
		r.t.Fatalf("%v after the heal:%v", healTime, found)
	}
	r.logf("the nodes agree")
}

// start starts a node, and waits until it is synced. The node receives no requests yet.
func (r *run) start(name string, cutOff bool) *node {
	r.logf("start %s", name)
	n := r.cluster.start(name)
	n.cutOff = cutOff
	r.client.await(n, "Synced", func(ctx context.Context) error { return r.cluster.attach(ctx, n) })
	return n
}

// add starts a node with a new name, which receives requests once it is synced.
func (r *run) add() {
	n := r.start(r.cluster.newName(), false)
	n.serving = true
}

// addReader starts a node with a new name, which writes nothing until it is cut off.
func (r *run) addReader() *node { return r.start(r.cluster.newName(), false) }

// restart stops a node, and starts it again under the same name a few seconds later.
func (r *run) restart(n *node, stop ending) {
	stop(r, n)
	r.client.serve(between(r.rand, tick, 8*time.Second)) // sometimes the others notice the failure
	restarted := r.start(n.name, n.cutOff)
	restarted.serving = true
}

// leave stops a node gracefully.
func leave(r *run, n *node) {
	r.logf("%s leaves", n)
	n.serving = false
	r.client.await(n, "Leave", n.process.Leave)
	r.cluster.remove(n)
}

// crash kills a node of the majority once that whole side has its writes, so that no operation is lost.
func crash(r *run, n *node) {
	n.serving = false
	copies := gossip.Copies(len(r.cluster.majority()))
	r.client.await(n, "Confirm", func(ctx context.Context) error { return n.replica.Confirm(ctx, copies) })
	kill(r, n)
}

// kill kills a node immediately. Its directory may have the only copy of its writes.
func kill(r *run, n *node) {
	r.logf("%s crashes", n)
	r.cluster.remove(n)
}

// wait lets time pass before the next event.
func wait(d time.Duration) event {
	return func(r *run) { r.client.serve(d) }
}

// returnBriefly reconnects the minority for a moment, over a slow line. The others see that it is
// alive, but few of its writes arrive.
func returnBriefly(d time.Duration, bitsPerSecond int64) event {
	return func(r *run) {
		minority := r.cluster.minority()
		r.logf("%v return for %v, at %d bit/s", minority, d, bitsPerSecond)
		r.cluster.limitMinority(bitsPerSecond)
		r.cluster.net.Heal()
		r.client.serve(d)

		r.cluster.partition(minority)
		r.cluster.limitMinority(0)
		r.client.serve(detectAfter)
	}
}

// restartOne restarts one node of the majority, so that it may hold other tombstones than its peers.
func restartOne(stop ending) event {
	return func(r *run) { r.restart(pick(r.rand, r.cluster.majority()...), stop) }
}

// restartOthers restarts all nodes of the majority, one at a time.
func restartOthers(stop ending) event {
	return func(r *run) {
		for _, n := range r.cluster.majority() {
			r.restart(n, stop)
		}
	}
}

// replaceOthers replaces all nodes of the majority under new names, one at a time.
func replaceOthers(stop ending) event {
	return func(r *run) {
		for _, n := range r.cluster.majority() {
			r.add()
			stop(r, n)
		}
	}
}

// restartMinority restarts the cut-off nodes from their directories. They crash, because the deletes of others need
// not beat the writes of a node that has left.
func restartMinority(r *run) {
	for _, n := range r.cluster.minority() {
		r.restart(n, kill)
	}
}
