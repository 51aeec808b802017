package main

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// The percentages of packets and connections that a lossy network drops.
const (
	packetLoss     = 20
	connectionLoss = 5
)

// A network injects the faults of -chaos into both replication and membership traffic. It is safe
// for concurrent use.
type network struct {
	lossy atomic.Bool
	sides atomic.Pointer[map[string]string] // by address; nil without a partition
}

// listen starts a transport that is subject to the faults. Its intervals are shorter than the
// defaults, so that the nodes detect failures and recoveries within seconds.
func (n *network) listen(ctx context.Context, m *member, seeds []string) (transport.Transport, error) {
	return swim.Start(ctx, swim.Config{
		Name:    m.name,
		Cluster: clusterName,
		Bind:    m.addr,
		Join:    seeds,
		Logger:  noLogs,
		Cut:     n.drops,

		ProbeInterval:    400 * time.Millisecond,
		ProbeTimeout:     100 * time.Millisecond,
		SuspicionMult:    2,
		GossipInterval:   50 * time.Millisecond,
		PushPullInterval: 5 * time.Second,
		JoinInterval:     250 * time.Millisecond,
		JoinMax:          time.Second,
		RedialInterval:   time.Second,
	})
}

// drops reports whether to drop a packet or connection between two addresses.
func (n *network) drops(from, to string, ch transport.Channel) bool {
	switch {
	case n.side(from) != n.side(to):
		return true
	case !n.lossy.Load():
		return false
	case ch == transport.Datagram:
		return rand.IntN(100) < packetLoss
	default:
		return rand.IntN(100) < connectionLoss
	}
}

// side returns an address's side of the partition, or "" if there is no partition.
func (n *network) side(addr string) string {
	sides := n.sides.Load()
	if sides == nil {
		return ""
	}
	return (*sides)[addr]
}

// startLoss is the step that makes the network lossy.
func (d *demo) startLoss(context.Context) error {
	d.network.lossy.Store(true)
	d.view.event("the network drops %d%% of packets and %d%% of connections", packetLoss, connectionLoss)
	return nil
}

// stopLoss is the step that ends the loss.
func (d *demo) stopLoss(context.Context) error {
	d.network.lossy.Store(false)
	d.view.event("the network is reliable again")
	return nil
}

// partition is the step that cuts two fifths of the members off from the rest. Both sides keep
// accepting writes.
func (d *demo) partition(context.Context) error {
	sizeA := max(1, len(d.members)*2/5)
	sides := make(map[string]string)
	for _, m := range d.members[:sizeA] {
		sides[m.addr] = stateSideA
	}
	for _, m := range d.members[sizeA:] {
		sides[m.addr] = stateSideB
	}

	d.network.sides.Store(&sides)
	d.view.event("the network splits the nodes, %d against %d", sizeA, len(d.members)-sizeA)
	return nil
}

// heal is the step that ends the partition, and waits until the cluster has recovered.
func (d *demo) heal(ctx context.Context) error {
	d.network.sides.Store(nil)
	d.view.event("the partition heals")

	recovered := func() bool { return d.connected() && d.converged() }
	took, err := d.await(ctx, "the sides to reunite", recovered)
	if err != nil {
		return err
	}
	d.view.event("all nodes see each other and agree, %d ms after the partition healed", took.Milliseconds())
	return nil
}
