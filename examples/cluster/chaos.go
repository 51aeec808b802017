package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// The loss rates of -chaos.
const (
	packetLoss     = 0.20
	connectionLoss = 0.05
)

// conditions describe the faults of the network. The zero value has none.
type conditions struct {
	packets, connections float64           // fractions that are lost
	side                 map[string]string // side of the partition, by address; nil without a partition
}

// blocks reports whether the partition separates two addresses.
func (c *conditions) blocks(from, to string) bool { return c.side[from] != c.side[to] }

// loses reports whether a packet or connection is lost, given a random number in [0, 1).
func (c *conditions) loses(ch transport.Channel, chance float64) bool {
	if ch == transport.Datagram {
		return chance < c.packets
	}
	return chance < c.connections
}

func (c *conditions) String() string {
	var parts []string
	if c.side != nil {
		parts = append(parts, "partitioned")
	}
	if c.packets > 0 || c.connections > 0 {
		parts = append(parts, fmt.Sprintf("%.0f %% of packets and %.0f %% of connections are lost", c.packets*100, c.connections*100))
	}
	if parts == nil {
		return "no faults"
	}
	return strings.Join(parts, ", ")
}

// faults injects network faults into both replication and membership traffic. All transports in the
// process share it. It is safe for concurrent use.
type faults struct {
	current       atomic.Pointer[conditions]
	lost, blocked atomic.Uint64 // counts of packets and connections
}

func newFaults() *faults {
	f := new(faults)
	f.current.Store(new(conditions))
	return f
}

// drops reports whether to drop a packet or connection. It implements swim.Config.Cut.
func (f *faults) drops(from, to string, ch transport.Channel) bool {
	now := f.current.Load()
	switch {
	case now.blocks(from, to):
		f.blocked.Add(1)
		return true
	case now.loses(ch, rand.Float64()):
		f.lost.Add(1)
		return true
	}
	return false
}

// listen starts a transport that is subject to the faults, and joins the other nodes. A run lasts
// less than half a minute, so the intervals are short enough to detect failures and recoveries
// within seconds.
func (f *faults) listen(ctx context.Context, m *member, join []string) (transport.Transport, error) {
	return swim.Start(ctx, swim.Config{
		Name: m.name, Cluster: cluster, Bind: m.addr, Join: join, Cut: f.drops,
		ProbeInterval: 400 * time.Millisecond, ProbeTimeout: 100 * time.Millisecond, SuspicionMult: 2,
		GossipInterval: 50 * time.Millisecond, PushPullInterval: 5 * time.Second,
		JoinInterval: 250 * time.Millisecond, JoinMax: time.Second, RedialInterval: time.Second,
	})
}

// minPartitionShown is how long a partition lasts after the nodes have detected it. That is enough
// for every view to print two rows per node, which show the sides falling behind.
const minPartitionShown = 2200 * time.Millisecond

// sides assigns two fifths of the nodes to side A, and the rest to side B. The keys are addresses.
func sides(f fleet) map[string]string {
	side := make(map[string]string, len(f))
	for i, m := range f {
		side[m.addr] = "B"
		if i < max(1, len(f)*2/5) {
			side[m.addr] = "A"
		}
	}
	return side
}

// seeOnlyOwnSide reports whether every running node sees as many members as its side has. If side
// is nil, all nodes are on one side.
func (f fleet) seeOnlyOwnSide(side map[string]string) bool {
	size := make(map[string]int)
	for _, m := range f {
		if m.up() {
			size[side[m.addr]]++
		}
	}
	for _, m := range f {
		if m.up() && m.node.Status().Peers+1 != size[side[m.addr]] {
			return false
		}
	}
	return true
}

// lossOn returns the step that starts dropping packets and connections.
func (d *demo) lossOn(c conditions) func(context.Context) error {
	return func(context.Context) error {
		d.faults.current.Store(&c)
		d.logEvent("loss on: %v", &c)
		return nil
	}
}

// lossOff is the step that ends all faults.
func (d *demo) lossOff(context.Context) error {
	d.faults.current.Store(new(conditions))
	d.logEvent("loss off: %d packets and connections were lost", d.faults.lost.Load())
	return nil
}

// partition returns the step that splits the network in two.
func (d *demo) partition(c conditions) func(context.Context) error {
	return func(context.Context) error {
		d.faults.current.Store(&c)
		names := make(map[string][]string)
		for _, m := range d.fleet {
			names[c.side[m.addr]] = append(names[c.side[m.addr]], m.name)
		}
		d.logEvent("partition: A is %s, B is %s", strings.Join(names["A"], " "), strings.Join(names["B"], " "))
		d.monitor.expect(time.Now(), "each side has marked the other as failed", "the partition", func() bool {
			apart := d.fleet.seeOnlyOwnSide(c.side)
			if apart {
				d.detected = time.Now()
			}
			return apart
		})
		return nil
	}
}

// heal returns the step that ends the partition. In a short run, it pauses the plan until the nodes
// have detected the partition and the view has shown that.
func (d *demo) heal(c conditions) func(context.Context) error {
	return func(ctx context.Context) error {
		err := d.pause(ctx, func() bool { return !d.detected.IsZero() && time.Since(d.detected) >= minPartitionShown })
		if err != nil {
			return fmt.Errorf("the nodes did not detect the partition: %w", err)
		}
		d.faults.current.Store(&c)
		now := time.Now()
		d.monitor.addEvent(now, fmt.Sprintf("healed: the partition blocked %d packets and connections", d.faults.blocked.Load()))
		d.monitor.expectWrites(now, "the partition healed")
		d.monitor.expect(now, "all nodes see each other again", "the partition healed", func() bool { return d.fleet.seeOnlyOwnSide(nil) })
		return nil
	}
}
