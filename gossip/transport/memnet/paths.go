package memnet

import (
	"fmt"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/pipe"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// paths holds the faults and the bandwidth of the paths between nodes.
type paths struct {
	mu        sync.Mutex           // taken after Network.mu, and after the lock of a call's pipe
	faults    Faults               // the default faults
	overrides map[direction]Faults // set by SetLink
	up, down  map[string]*line     // by node; set by SetBandwidth
	sites     map[string]*site     // by node; set by SetSharedBandwidth
	between   map[direction]*line  // set by SetBandwidthBetween
}

// A site is a set of nodes that share one connection to the rest of the network.
type site struct{ up, down line }

func newPaths(f Faults) *paths {
	return &paths{
		faults:    f,
		overrides: map[direction]Faults{},
		up:        map[string]*line{},
		down:      map[string]*line{},
		sites:     map[string]*site{},
		between:   map[direction]*line{},
	}
}

// SetFaults replaces the default faults, which apply wherever [Network.SetLink] has not overridden
// them. It panics if f is invalid.
func (n *Network) SetFaults(f Faults) {
	if err := f.Validate(); err != nil {
		panic(err)
	}
	n.paths.mu.Lock()
	defer n.paths.mu.Unlock()
	n.paths.faults = f
}

// SetLink overrides the faults for messages from one node to another. The opposite direction is not
// affected. It panics if f is invalid.
func (n *Network) SetLink(from, to string, f Faults) {
	if err := f.Validate(); err != nil {
		panic(err)
	}
	n.paths.mu.Lock()
	defer n.paths.mu.Unlock()
	n.paths.overrides[direction{from, to}] = f
}

// ResetLink removes the override that [Network.SetLink] set for one direction.
func (n *Network) ResetLink(from, to string) {
	n.paths.mu.Lock()
	defer n.paths.mu.Unlock()
	delete(n.paths.overrides, direction{from, to})
}

// SetBandwidth limits the rate at which the named node sends, and the rate at which it receives, in
// bits per second. All of its peers share that rate. Zero removes the limit. The limit also applies
// if the node joins later. SetBandwidth panics if the rate is negative.
//
// Stream messages queue for the line without limit, in the order in which they were sent. A datagram
// uses its share of the line but overtakes that queue, as UDP overtakes the data in a TCP send buffer.
// The limit applies to calls only if [Faults.Calls] is set. They then share the line equally, and
// together get half of it while stream messages are queued.
func (n *Network) SetBandwidth(name string, bitsPerSecond int64) {
	if bitsPerSecond < 0 {
		panic(fmt.Errorf("memnet: bandwidth is negative: %d", bitsPerSecond))
	}
	p := n.paths
	p.mu.Lock()
	defer p.mu.Unlock()
	if bitsPerSecond == 0 {
		delete(p.up, name)
		delete(p.down, name)
		return
	}
	p.up[name] = &line{bitsPerSecond: bitsPerSecond}
	p.down[name] = &line{bitsPerSecond: bitsPerSecond}
}

// SetSharedBandwidth is like [Network.SetBandwidth], but puts the named nodes behind one line, as
// in a remote site. The limit applies to their combined traffic with all other nodes, and not to
// the traffic among them. It replaces their previous shared line. Their own limits still apply.
func (n *Network) SetSharedBandwidth(names []string, bitsPerSecond int64) {
	if bitsPerSecond < 0 {
		panic(fmt.Errorf("memnet: bandwidth is negative: %d", bitsPerSecond))
	}
	var s *site
	if bitsPerSecond > 0 {
		s = &site{up: line{bitsPerSecond: bitsPerSecond}, down: line{bitsPerSecond: bitsPerSecond}}
	}

	p := n.paths
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range names {
		p.sites[name] = s
	}
}

// SetBandwidthBetween is like [Network.SetBandwidth], but connects two sets of nodes with a line of
// their own, as between two sites. The limit applies in each direction to the combined traffic
// between the sets, and replaces any that an earlier call set between the same nodes. The limits of
// SetBandwidth and [Network.SetSharedBandwidth] still apply.
func (n *Network) SetBandwidthBetween(a, b []string, bitsPerSecond int64) {
	if bitsPerSecond < 0 {
		panic(fmt.Errorf("memnet: bandwidth is negative: %d", bitsPerSecond))
	}
	var forward, back *line
	if bitsPerSecond > 0 {
		forward = &line{bitsPerSecond: bitsPerSecond}
		back = &line{bitsPerSecond: bitsPerSecond}
	}

	p := n.paths
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, from := range a {
		for _, to := range b {
			p.between[direction{from, to}] = forward
			p.between[direction{to, from}] = back
		}
	}
}

// linesBetween returns the lines on the path from one node to another. Those without a limit are
// nil. The caller holds p.mu.
func (p *paths) linesBetween(from, to string) [5]*line {
	var out, in *line
	source, target := p.sites[from], p.sites[to]
	if source != nil && source != target {
		out = &source.up
	}
	if target != nil && source != target {
		in = &target.down
	}
	return [5]*line{p.up[from], out, p.between[direction{from, to}], in, p.down[to]}
}

func (p *paths) faultsOf(from, to string) Faults {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f, ok := p.overrides[direction{from, to}]; ok {
		return f
	}
	return p.faults
}

// transmit puts a message on the lines of its path, and returns how long it takes until its last
// byte has passed all of them.
func (p *paths) transmit(from, to string, ch transport.Channel, size int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	var wait time.Duration
	for _, l := range p.linesBetween(from, to) {
		wait = max(wait, l.carry(ch, size))
	}
	return wait
}

// forCall returns the path of one direction of a call. It follows later changes of the faults and bandwidth.
func (p *paths) forCall(from, to string) pipe.Path {
	return func(waiting int) (n int, busy, delay time.Duration) {
		f := p.faultsOf(from, to)
		if !f.Calls {
			return waiting, 0, 0
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		lines := p.linesBetween(from, to)
		n = waiting
		for _, l := range lines {
			n = l.segmentSize(n)
		}
		for _, l := range lines {
			busy = max(busy, l.carrySegment(n))
		}
		return n, busy, f.meanDelay()
	}
}
