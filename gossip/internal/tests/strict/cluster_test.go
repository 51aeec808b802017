package strict

import (
	"context"
	"fmt"
	"io"
	"math/rand"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	steps    = 25
	maxNodes = 7
	maxTTL   = 3 * time.Second

	// settleTime is how long the nodes may take to show the right values after the faults have ended.
	settleTime = 3 * time.Minute
	// holdTime is how long they must then keep showing them. It is long enough to collect and prune.
	holdTime = 5 * time.Second
)

// A cluster is one run.
type cluster struct {
	*sim.Sim
	rng     *rand.Rand
	profile profile
	oracle  *oracle
	delay   sim.Delay
	relays  bool // nodes may start without some of their models

	isCut       bool
	clockWasSet bool
	wrongClock  *sim.Node // the node whose clock is set, or nil

	servers, clients []*sim.Node // empty unless the profile has clients
	streams          []stream

	collectedWhileAway bool
}

func pick[T any](rng *rand.Rand, all ...T) T { return all[rng.Intn(len(all))] }

// chance returns true with probability 1/n.
func chance(rng *rand.Rand, n int) bool { return rng.Intn(n) == 0 }

func between(rng *rand.Rand, lo, hi time.Duration) time.Duration {
	return lo + time.Duration(rng.Int63n(int64(hi-lo)))
}

// newCluster starts a random cluster. Its engines have the given defects.
func newCluster(p profile, seed int64, defects engine.Unsafe, trace io.Writer) (*cluster, error) {
	rng := rand.New(rand.NewSource(seed))
	c := &cluster{
		rng: rng, profile: p, relays: chance(rng, 3),
		delay:  sim.Uniform(0, between(rng, time.Millisecond, 150*time.Millisecond)),
		oracle: &oracle{rng: rng, wrongClocks: p.setsClock},
	}
	for _, i := range rng.Perm(len(dataTypes)) {
		isHidden := p.hasClients && dataTypes[i].perProcess // a node shows only its members' presence
		if !isHidden && len(c.oracle.types) < 3 {
			c.oracle.types = append(c.oracle.types, dataTypes[i])
		}
	}
	cfg := sim.Config{
		Seed: seed, Check: sim.Off, Trace: trace, Models: c.newModels, Spaces: c.chooseSpaces,
		Link:   sim.Link{Delay: c.delay, Loss: 0.15 * rng.Float64(), Duplicate: 0.1 * rng.Float64(), Late: 0.05 * rng.Float64()},
		Disk:   &sim.Disk{Lag: 4}, // a node's own writes are synced immediately
		Detect: 500 * time.Millisecond, InitialSync: chance(rng, 2), Pack: chance(rng, 2),
	}
	if chance(rng, 3) {
		cfg.Live = sim.Uniform(0, 50*time.Millisecond)
	}
	if p.hasClients {
		cfg.Knows = areServers
	}
	base := randomEngine(rng)
	base.Unsafe = defects
	cfg.EngineOf = func(node string) engine.Config {
		e := base
		if p.isOld != nil && p.isOld(node) {
			e.Formats = int(message.Formats) - 1
		}
		return e
	}
	var err error
	c.Sim, err = sim.New(cfg)
	if err != nil {
		return nil, err
	}
	for range 3 + rng.Intn(3) {
		c.join()
	}
	if p.hasClients {
		c.addClients()
	}
	if p.setsClock {
		c.wrongClock = c.randomNode()
	}
	return c, nil
}

// randomEngine returns a configuration that collects within seconds.
func randomEngine(rng *rand.Rand) engine.Config {
	return engine.Config{
		Interval: 200 * time.Millisecond, ReportInterval: 200 * time.Millisecond, RemoveAfter: time.Second, Collect: true,
		ExcludeAfter: pick(rng, 0, 0, time.Second, 3*time.Second),
		DeadMargin:   pick[int64](rng, 0, 1),
		Budget:       pick(rng, 0, 60, 300),
		MaxDrift:     pick(rng, 0, 2*time.Second),
	}
}

func (c *cluster) newModels() map[string]model.Model {
	all := map[string]model.Model{}
	for _, t := range c.oracle.types {
		all[t.space] = t.new()
	}
	return all
}

// chooseSpaces returns the spaces that a starting node attaches. It relays the others.
func (c *cluster) chooseSpaces(string) (spaces []string) {
	for _, t := range c.oracle.types {
		if !c.relays || !chance(c.rng, 6) {
			spaces = append(spaces, t.space)
		}
	}
	return spaces
}

func (c *cluster) elapsed() time.Duration { return c.Now().Sub(c.Start()) }

// run makes changes under faults, ends the faults, and checks the rule.
func (c *cluster) run() error {
	for range steps {
		if err := c.step(); err != nil {
			return err
		}
	}
	if err := c.endFaults(); err != nil {
		return err
	}
	if err := c.awaitLastChanges(); err != nil {
		return err
	}
	// A call that fails promises nothing, so the rule alone would accept a node that refuses all writes.
	for _, n := range c.Nodes() {
		if err := c.oracle.create(n, c.elapsed()); err != nil {
			return fmt.Errorf("after the faults: %w", err)
		}
	}
	return c.awaitLastChanges()
}

func (c *cluster) step() error {
	for range 1 + c.rng.Intn(5) {
		writer := c.randomUpNode()
		if c.wrongClock != nil && chance(c.rng, 2) {
			writer = c.wrongClock
		}
		if err := c.oracle.change(writer, c.elapsed()); err != nil {
			return err
		}
	}
	c.moveClients()
	isAway := c.isCut || len(c.streams) < len(c.clients) || slices.ContainsFunc(c.Nodes(), func(n *sim.Node) bool { return !n.Up() })
	before := c.collected()
	if err := c.advance(between(c.rng, 0, 3*time.Second)); err != nil {
		return err
	}
	if isAway && c.collected() > before {
		c.collectedWhileAway = true
	}
	if chance(c.rng, 2) {
		pick(c.rng, c.profile.faults...)(c)
	}
	return nil
}

// collected returns how many updates the nodes have collected. It only measures what the runs cover.
func (c *cluster) collected() (total uint64) {
	for _, n := range c.Nodes() {
		total += n.Engine().Stats().Collected
	}
	return total
}

// advance lets the models do their maintenance, as a node does, and then lets d pass.
func (c *cluster) advance(d time.Duration) error {
	type tender interface{ Tend(context.Context) error }
	for _, n := range c.Nodes() {
		for _, t := range c.oracle.types {
			if m, ok := n.Model(t.space).(tender); ok && n.Up() {
				_ = m.Tend(ctx) // the node may be unable to write, and the next call retries
			}
		}
	}
	return c.Run(d)
}

// endFaults makes all nodes run, reach each other, and attach all spaces.
func (c *cluster) endFaults() error {
	c.heal()
	c.resumeAll()
	if c.wrongClock != nil {
		c.wrongClock.SetClock(0)
	}
	if err := c.SetLink(sim.Link{Delay: c.delay}); err != nil {
		return err
	}
	err := c.Until(5*time.Minute, "all handoffs end", func() bool { return !slices.ContainsFunc(c.Nodes(), (*sim.Node).Leaving) })
	if err != nil {
		return err
	}
	for _, n := range c.Nodes() {
		if !n.Up() {
			c.restart(n)
		}
	}
	for _, client := range c.clients {
		c.connect(client)
	}
	c.recallAll()
	c.attachAll()
	return nil
}

// awaitLastChanges returns nil once all nodes have shown the last change of every key for holdTime.
func (c *cluster) awaitLastChanges() error {
	deadline := c.elapsed() + settleTime
	lastWrong := c.elapsed()
	for c.elapsed()-lastWrong < holdTime {
		if err := c.advance(time.Second); err != nil {
			return err
		}
		err := c.oracle.check(c.Nodes())
		if err == nil {
			continue
		}
		lastWrong = c.elapsed()
		if lastWrong > deadline {
			return fmt.Errorf("%v after the last fault: %w", settleTime, err)
		}
	}
	return nil
}
