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
