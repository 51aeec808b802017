//go:build long

package sizing

import (
	"maps"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1) // in virtual time, more threads mostly spin
	fixture.SkipSyncs()
	fixture.Main(m)
}

// A cluster is a set of nodes that are alone on the heap of a process. Unlike the other
// fixtures, it keeps no reference to a node that has stopped.
type cluster struct {
	t      *testing.T
	rule   Rule
	ledger Ledger
	net    *memnet.Network
	nodes  map[string]*node

	newModel func() model.Handle
	workload func() // makes the writes of one second
	seconds  int    // for which the workload has run

	// exempt names a sick node to which the rule does not apply. While it is
	// set, the heap of the process says nothing about the healthy nodes.
	exempt string

	emptyHeap    int // before any node started
	peakHeap     int // the mean of all nodes
	peakRetained int
}

type node struct {
	*gossip.Node
	model    model.Handle // nil if the node only relays
	endpoint *lossyEndpoint
}

// A lossyEndpoint drops its messages to some peers without an error, as a stalled connection does.
type lossyEndpoint struct {
	*memnet.Endpoint
	muted sync.Map // the keys are names of peers
}

func (e *lossyEndpoint) Send(to string, ch transport.Channel, msg []byte) error {
	if _, ok := e.muted.Load(to); ok {
		return nil
	}
	return e.Endpoint.Send(to, ch, msg)
}

// runCluster calls f in virtual time, in a process of its own.
func runCluster(t *testing.T, name string, f func(c *cluster)) {
	t.Run(name, func(t *testing.T) {
		testutil.Subprocess(t, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &cluster{t: t, rule: ReadRule(t), nodes: map[string]*node{}}
				c.net = memnet.New(memnet.Config{DetectAfter: 5 * time.Second, Faults: memnet.Faults{MinDelay: time.Millisecond}})
				c.emptyHeap = liveHeap()
				defer func() {
					for name := range c.nodes {
						c.crash(name)
					}
				}()
				f(c)
			})
		})
	})
}

func liveHeap() int {
	synctest.Wait()
	return int(fixture.LiveHeap())
}

func mib(bytes int) float64 { return float64(bytes) / (1 << 20) }

// startBare starts a node without a model.
func (c *cluster) startBare(net *memnet.Network, name string, opts ...fixture.Option) {
	endpoint, err := net.Join(name)
	fixture.Must(c.t, err)
	lossy := &lossyEndpoint{Endpoint: endpoint}
	cfg := gossip.Config{Name: name, Transport: lossy}
	for _, opt := range opts {
		opt(&cfg)
	}
	n, err := gossip.Start(c.t.Context(), cfg)
	fixture.Must(c.t, err)
	c.nodes[name] = &node{Node: n, endpoint: lossy}
}

func (c *cluster) attach(name string) {
	n := c.nodes[name]
	n.model = c.newModel()
	fixture.Must(c.t, n.Attach("data", n.model))
}

func (c *cluster) start(name string, opts ...fixture.Option) {
	c.startBare(c.net, name, opts...)
	c.attach(name)
}

func (c *cluster) crash(name string) {
	c.net.Crash(name)
	c.nodes[name].Close()
	delete(c.nodes, name)
}

// checkEvery is the number of seconds between measurements of the heap. It is prime, so
// that they fall in every phase of the library's timers.
const checkEvery = 23

// run runs the workload, and checks the rule as it goes.
func (c *cluster) run(d time.Duration) {
	for range d / time.Second {
		c.workload()
		time.Sleep(time.Second)
		c.seconds++
		c.checkRetained()
		if c.seconds%checkEvery == 0 {
			c.checkMeanHeap()
		}
	}
}

// checkRetained checks the updates that each node reports. One large node could hide in the mean heap.
func (c *cluster) checkRetained() {
	for name, n := range c.nodes {
		if name != c.exempt {
			size := c.rule.Retained(n.Status())
			c.peakRetained = max(c.peakRetained, size)
			c.check("the retained data of "+name, size)
		}
	}
}

func (c *cluster) checkMeanHeap() {
	if c.exempt == "" {
		size := (liveHeap() - c.emptyHeap) / len(c.nodes)
		c.peakHeap = max(c.peakHeap, size)
		c.check("the mean heap of the nodes", size)
	}
}

// checkEachHeap stops the nodes one by one, and checks the memory that each one frees. The
// exempt node keeps running, so that the others don't first release what they hold for it.
func (c *cluster) checkEachHeap() {
	largest := 0
	for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
		if name == c.exempt {
			continue
		}
		retained := c.rule.Retained(c.nodes[name].Status())
		size := c.weigh(name)
		if size < retained/2 {
			c.t.Errorf("stopping %s freed %.1f MiB, but it retained %.1f MiB, so the measurement is wrong", name, mib(size), mib(retained))
		}
		c.check("the heap of "+name, size)
		largest = max(largest, size)
	}
	c.t.Logf("MiB: data %.1f, writes %.1f, limit %.1f; peak retained %.1f, peak mean heap %.1f, largest final heap %.1f",
		mib(c.ledger.data.peak), mib(c.ledger.writes.peak), mib(c.rule.Limit(&c.ledger)), mib(c.peakRetained), mib(c.peakHeap), mib(largest))
}

// weigh stops a node, and returns the number of bytes that this frees.
func (c *cluster) weigh(name string) int {
	before := liveHeap()
	c.crash(name)
	dropStoppedTimers()
	return before - liveHeap()
}

// dropStoppedTimers makes the runtime release stopped timers, whose functions can keep a closed node in
// memory. The runtime does so when a timer fires that was moved to an earlier time.
func dropStoppedTimers() {
	time.AfterFunc(time.Hour, func() {}).Reset(time.Nanosecond)
	time.Sleep(time.Microsecond)
}

func (c *cluster) check(subject string, size int) {
	limit := c.rule.Limit(&c.ledger)
	if size <= limit {
		return
	}
	for name, n := range c.nodes {
		s := n.Status()
		c.t.Logf("%s retains %.1f MiB, and waits for %v: %v", name, mib(c.rule.Retained(s)), s.WaitingFor, s.Waiting)
	}
	c.t.Fatalf("after %d s, %s is %.1f MiB, want at most %.1f MiB for %.1f MiB of data and %.1f MiB of writes",
		c.seconds, subject, mib(size), mib(limit), mib(c.ledger.data.peak), mib(c.ledger.writes.peak))
}
