//go:build long

package aging

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

const (
	// crashEvery sets the crash rate: one in this many processes crashes. It is prime, so all nodes take turns.
	crashEvery = 11
	// countingStarts is the age after which deploys no longer add to the permanent counter. Each crash leaves
	// a total behind, whose cost would hide other growth.
	countingStarts = 100
	// spreadTime is enough for a write to reach all nodes. The oracles assume that no writes are concurrent.
	spreadTime = time.Second
	// deployGap is the time between the replacements of two nodes.
	deployGap = 10 * time.Second
	// callTimeout turns a call that hangs into a failure.
	callTimeout = 15 * time.Minute
)

// A scenario describes the program that a cluster runs.
type scenario struct {
	stable    bool // processes keep their names and directories
	parts     bool // processes have groups and a blob store
	workloads []namedWorkload
}

// A cluster is a set of processes, and the workloads that run on them.
type cluster struct {
	t        *testing.T
	scenario scenario
	dir      string
	rand     *rand.Rand
	network  *network
	warnings *warnings

	live      []*process // oldest first
	starts    int
	fewRounds bool // new processes gossip less often than by default
}

// newCluster starts a cluster, and fills it with as much live data as it will ever have.
func newCluster(t *testing.T, s scenario) *cluster {
	c := &cluster{
		t:        t,
		scenario: s,
		dir:      t.TempDir(),
		rand:     rand.New(rand.NewPCG(*seed, 0)),
		network:  newNetwork(),
		warnings: newWarnings(),
	}
	t.Cleanup(c.close)
	for range *nodes {
		c.start(c.newName())
	}
	time.Sleep(deployGap)
	for range settingKeys {
		c.write(c.anyProcess())
	}
	return c
}

func (c *cluster) close() {
	for _, p := range c.live {
		fixture.Crash(p.node)
	}
	time.Sleep(time.Minute) // groups and blob stores stop after their nodes
	if c.t.Failed() {
		c.t.Logf("replay: go test -tags long ./gossip/internal/tests/aging -run %s -starts %d -nodes %d -seed %d", c.t.Name(), *starts, *nodes, *seed)
	}
}

// must stops the test if err is not nil.
func (c *cluster) must(what string, err error) {
	if err != nil {
		c.t.Helper()
		c.t.Fatalf("after %d starts: %s: %v", c.starts, what, err)
	}
}

// call stops the test if f fails or hangs.
func (c *cluster) call(what string, f func(context.Context) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), callTimeout)
	defer cancel()
	c.must(what, f(ctx))
}

// newName returns a name like that of a pod.
func (c *cluster) newName() string {
	return fmt.Sprintf("web-%010x-%05x", c.rand.Int64N(1<<40), c.rand.IntN(1<<20))
}

func (c *cluster) anyProcess() *process { return c.live[c.rand.IntN(len(c.live))] }

// write makes p write once for each workload, and waits until the writes have spread.
func (c *cluster) write(p *process) {
	for _, w := range c.scenario.workloads {
		if _, permanent := w.workload.(*totalLoad); permanent && c.starts > countingStarts {
			continue
		}
		c.writeOne(w, p)
	}
	time.Sleep(spreadTime)
}

func (c *cluster) writeOne(w namedWorkload, p *process) {
	c.call("write to "+w.name, func(ctx context.Context) error { return w.write(ctx, p) })
}

// check compares the data of the processes with the oracles.
func (c *cluster) check(processes ...*process) {
	c.t.Helper()
	for _, p := range processes {
		for _, w := range c.scenario.workloads {
			c.must(w.name+" on "+p.name, w.check(p, c.live))
		}
	}
}

// age deploys until the cluster is old. Most of the test's time goes into gossip rounds, so only the processes of the
// last deploy, which are measured, have the default intervals.
func (c *cluster) age() {
	for c.starts < *starts {
		c.fewRounds = c.starts+len(c.live) < *starts
		c.deploy(withCrashes)
	}
}

// baseConfig returns the settings that a new process shares with its groups.
func (c *cluster) baseConfig() (cfg gossip.Config) {
	if c.fewRounds {
		cfg.MinInterval = 500 * time.Millisecond
		cfg.Interval = 2 * time.Second
	}

	// A process that crashes under a new name stays away. The reserve would grow up to its own
	// limit, and hide other growth.
	if !c.scenario.stable {
		fixture.NoReserve(&cfg)
	}
	return cfg
}

type deployKind int

const (
	orderly deployKind = iota
	withCrashes
)

// deploy replaces all processes, one at a time. Each new process writes to every workload.
func (c *cluster) deploy(kind deployKind) {
	for _, old := range slices.Clone(c.live) {
		crashes := kind == withCrashes && c.starts%crashEvery == 0
		p := c.replace(old, crashes)
		time.Sleep(deployGap)
		c.check(p)
		c.write(p)
	}
	if c.scenario.parts {
		c.runJob()
	}
	c.check(c.live...)
}

// replace stops a process, and returns its successor. A successor with a new name starts first.
func (c *cluster) replace(old *process, crashes bool) *process {
	if c.scenario.stable {
		if crashes {
			c.crash(old)
		} else {
			c.stop(old, old.node.Leave)
		}
		time.Sleep(3 * time.Second)
		return c.start(old.name)
	}
	p := c.start(c.newName())
	time.Sleep(spreadTime)
	if crashes {
		c.crash(old)
	} else {
		c.stop(old, old.node.Decommission)
	}
	c.erase(old)
	return p
}

// writeAndDeleteBulk briefly gives the cluster far more data than usual, half of which expires.
func (c *cluster) writeAndDeleteBulk() {
	const keys = 100
	p := c.anyProcess()
	value := strings.Repeat("x", 16<<10)
	for i := range keys {
		c.must("Set", p.settings.Set(c.t.Context(), fmt.Sprint("deleted/", i), value))
		c.must("SetTTL", p.settings.SetTTL(c.t.Context(), fmt.Sprint("expired/", i), value, 5*time.Minute))
	}
	time.Sleep(5 * time.Minute) // the stores write snapshots
	for i := range keys {
		c.must("Delete", p.settings.Delete(c.t.Context(), fmt.Sprint("deleted/", i)))
	}
	time.Sleep(spreadTime)
}
