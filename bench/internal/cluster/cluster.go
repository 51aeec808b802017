// Package cluster runs clusters of this library, or of a map built on memberlist, on loopback
// sockets. It also generates their write load and samples its latency.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"
)

const (
	// Name is the cluster name of all nodes and engines in the benchmarks.
	Name = "bench"
	// JoinTimeout limits the wait for nodes to discover each other.
	JoinTimeout = 30 * time.Second
)

// System makes members of clusters that replicate a map from strings to bytes, in
// which the last write wins.
type System struct {
	Name string
	// open starts a member that has joined the given addresses and replicates nothing
	// yet.
	open func(ctx context.Context, name string, join []string) (Node, error)
}

// Node is one member of a cluster under test.
type Node interface {
	Addr() string
	Peers() int // others that it takes for alive
	// Start starts replicating: it fetches what others have, and passes on what is new.
	Start(ctx context.Context) error
	// StartTime is when its first message left or its first fetch began; zero before.
	StartTime() time.Time
	// Put writes here, and keeps no reference to value. It may wait when the system says that
	// writers must.
	Put(ctx context.Context, key string, value []byte) error
	Get(key string) ([]byte, bool)
	Len() int // number of keys
	Traffic() Traffic
	Close() error
}

// Traffic is what a member has sent so far, in bytes.
type Traffic struct {
	Wire     uint64 // on its sockets
	Payload  uint64 // of the application, before the transport's overhead
	Messages uint64 // how many that were; 0: nobody counts them
}

// systems are all that are compared, in the order in which they run.
var systems = []System{
	Network{}.Scuttlebutt(),
	{"memberlist", openMemberlist},
	{"memberlist-tuned", openTuned},
}

// ParseSystems returns the systems that a list names, separated by commas.
func ParseSystems(list string) ([]System, error) {
	var chosen []System
	for name := range strings.SplitSeq(list, ",") {
		found := false
		for _, s := range systems {
			if s.Name == name {
				chosen, found = append(chosen, s), true
			}
		}
		if !found {
			return nil, fmt.Errorf("unknown system %q: want any of %s", name, SystemNames())
		}
	}
	return chosen, nil
}

func SystemNames() string {
	var names []string
	for _, s := range systems {
		names = append(names, s.Name)
	}
	return strings.Join(names, ",")
}

// Nodes is a running cluster under test.
type Nodes []Node

// Launch starts a cluster whose members know each other and replicate.
func (s System) Launch(ctx context.Context, count int) (Nodes, error) {
	var nodes Nodes
	for i := range count {
		c, err := s.Join(ctx, nodes, i)
		if err != nil {
			return nodes, err
		}
		nodes = append(nodes, c)
	}
	for _, c := range nodes {
		if err := c.Start(ctx); err != nil {
			return nodes, err
		}
	}
	return nodes, nil
}

// Join opens the i-th member of a cluster and waits until it and the others know each
// other.
func (s System) Join(ctx context.Context, nodes Nodes, i int) (Node, error) {
	var join []string
	for _, c := range nodes {
		join = append(join, c.Addr())
	}
	c, err := s.open(ctx, fmt.Sprintf("n%02d", i), join)
	if err != nil {
		return nil, err
	}
	all := append(nodes[:len(nodes):len(nodes)], c)
	err = Await(ctx, JoinTimeout, func() bool {
		for _, c := range all {
			if c.Peers() < len(all)-1 {
				return false
			}
		}
		return true
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %d nodes did not discover each other: %w", s.Name, len(all), err), c.Close())
	}
	return c, nil
}

// Traffic is what all members have sent.
func (nodes Nodes) Traffic() Traffic {
	var sum Traffic
	for _, c := range nodes {
		t := c.Traffic()
		sum.Wire += t.Wire
		sum.Messages += t.Messages
		sum.Payload += t.Payload
	}
	return sum
}

// Close stops all members.
func (nodes Nodes) Close() error {
	errs := make([]error, len(nodes))
	var all sync.WaitGroup
	for i, c := range nodes {
		all.Go(func() { errs[i] = c.Close() })
	}
	all.Wait()
	return errors.Join(errs...)
}

// ErrTimeout is what await returns when it has waited in vain.
var ErrTimeout = errors.New("timed out")

// Await waits until ok says so, looking about every millisecond. It does not nap: that keeps
// one of the runtime's processors for as long, half of what a system has that is measured
// on two.
func Await(ctx context.Context, timeout time.Duration, ok func() bool) error {
	for deadline := time.Now().Add(timeout); !ok(); time.Sleep(pollInterval) {
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case time.Now().After(deadline):
			return ErrTimeout
		}
	}
	return nil
}

// pollInterval is the time between two looks at what is visible.
const pollInterval = 200 * time.Microsecond

// Sleep waits.
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// ProbeGoroutine names a memberlist function that may outlive its node until a probe times out.
// Tests that check for leaked goroutines ignore it.
const ProbeGoroutine = "github.com/hashicorp/memberlist.(*Memberlist).probeNode"
