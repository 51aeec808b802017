package holds

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A suite is a series of cases that share one filled space.
type suite struct {
	subject string // the data type
	layout  string // distinguishes several suites of one type; starts with a comma unless empty
	disk    bool   // whether the node has a directory
	open    func() model.Handle
	// add writes the entry with the given number. If it is nil, the first case fills the space.
	add func(f *fixture, i int) error
	// watch starts a watch with the initial state, and yields whether each change's batch continues.
	// It may be nil.
	watch func(f *fixture) iter.Seq[bool]
	// removeAfter, if set, is Config.RemoveAfter, and puts the node on an in-memory network that peers can join.
	removeAfter time.Duration
	// reattach adds cases for Detach and Attach.
	reattach bool
	cases    []testCase // in order; those that remove most entries come last
}

// A testCase is one measured call.
type testCase struct {
	name     string // a method, or a lowercase description of other work
	detached bool   // whether the case starts with the space detached
	run      func(*fixture) error
}

var (
	detachCase = testCase{name: "Detach", run: (*fixture).detach}
	attachCase = testCase{name: "Attach", detached: true, run: (*fixture).attach}
)

func (s *suite) nameOf(c testCase) string { return s.subject + "." + c.name + s.layout }

// allCases returns the cases that all suites share, followed by those of s. The first one fills the
// space.
func (s *suite) allCases() []testCase {
	var shared []testCase
	if s.add != nil {
		shared = append(shared, testCase{name: "fill", run: fill}, testCase{name: "idle", run: idle})
	}
	if s.watch != nil {
		shared = append(shared, testCase{name: "Watch", run: watchState})
	}
	if s.reattach {
		shared = append(shared, detachCase, attachCase)
	}
	return append(shared, s.cases...)
}

// fill writes the entries while a watch is stalled.
func fill(f *fixture) error {
	for i := range f.size {
		if err := f.suite.add(f, i); err != nil {
			return err
		}
		if i == 0 && f.suite.watch != nil {
			next, stop := iter.Pull(f.suite.watch(f))
			defer stop()
			next()
		}
	}
	return nil
}

// interval is the node's gossip interval and report interval.
const interval = 20 * time.Millisecond

// idle leaves the node to its background work, such as verifying its state.
func idle(f *fixture) error { return f.sleep(5 * interval) }

// watchState reads a watch's initial state.
func watchState(f *fixture) error {
	for more := range f.suite.watch(f) {
		if !more {
			return nil
		}
	}
	return errors.Join(errors.New("the watch ended early"), f.ctx.Err())
}

// lockObserver is implemented by the model.Host of a gossip.Node.
type lockObserver interface {
	ObserveLocks(order, write, read func(held bool))
}

// space is the name of the space that a suite fills.
const space = "measured"

// measuredNode is the name of the measured node. It sorts first, so this node cleans up after others.
const measuredNode = "a"

// A fixture is the node on which a suite runs.
type fixture struct {
	ctx    context.Context
	suite  *suite
	size   int
	rng    *rand.Rand
	dir    string
	node   *gossip.Node
	locks  lockObserver
	handle model.Handle // nil while the space is detached
	meter  *meter       // of the last case that was measured

	network *memnet.Network // nil unless suite.removeAfter is set
	peers   []*gossip.Node
}

func newFixture(ctx context.Context, s *suite, size int) (_ *fixture, err error) {
	f := &fixture{ctx: ctx, suite: s, size: size, rng: rand.New(rand.NewPCG(1, 1)), meter: new(meter)}
	defer func() {
		if err != nil {
			f.close()
		}
	}()
	if s.removeAfter > 0 {
		f.network = memnet.New(memnet.Config{})
	}
	cfg, err := f.config(measuredNode)
	if err != nil {
		return nil, err
	}
	if s.disk {
		if f.dir, err = os.MkdirTemp("", "holds"); err != nil {
			return nil, err
		}
		cfg.Dir, cfg.Sync = f.dir, gossip.SyncNever
	}
	if f.node, err = gossip.Start(ctx, cfg); err != nil {
		return nil, err
	}
	var probe hostedMap
	if err := f.node.Attach("probe", &probe); err != nil {
		return nil, err
	}
	var ok bool
	if f.locks, ok = probe.host.(lockObserver); !ok {
		return nil, fmt.Errorf("%T does not report its locks", probe.host)
	}
	return f, f.attach()
}

// config returns the configuration of the measured node or a peer.
func (f *fixture) config(name string) (cfg gossip.Config, err error) {
	cfg = gossip.Config{Name: name, Interval: interval, ReportInterval: interval, RemoveAfter: f.suite.removeAfter, Logger: slog.New(slog.DiscardHandler)}
	if f.network == nil {
		cfg.Bind = "127.0.0.1:0"
		return cfg, nil
	}
	cfg.Transport, err = f.network.Join(name)
	return cfg, err
}

func (f *fixture) close() {
	for _, peer := range f.peers {
		_ = peer.Close()
	}
	if f.node != nil {
		_ = f.node.Close() // the measurements are valid anyway
	}
	if f.dir != "" {
		_ = os.RemoveAll(f.dir)
	}
}

// attach attaches a new handle, unless one is attached.
func (f *fixture) attach() error {
	if f.handle != nil {
		return nil
	}
	f.handle = f.suite.open()
	return f.node.Attach(space, f.handle)
}

// detach detaches the handle, if there is one.
func (f *fixture) detach() error {
	if f.handle == nil {
		return nil
	}
	f.handle = nil
	return f.node.Detach(space)
}

// key returns the name of entry i. Consecutive entries are far apart in sorted order.
func key(i int) string {
	return "key/" + strconv.FormatUint(1e10+uint64(uint32(i)*2654435761), 10)
}

// anyKey returns the name of a random entry.
func (f *fixture) anyKey() string { return key(f.rng.IntN(f.size)) }

// anyIndex returns a random index in the first half of the entries.
func (f *fixture) anyIndex() int { return f.rng.IntN(f.size / 2) }

func (f *fixture) sleep(d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-f.ctx.Done():
		return f.ctx.Err()
	}
}

// awaitCollection waits until the node has collected everything in the space.
func (f *fixture) awaitCollection() error {
	return f.await("the space to be collected", func() bool {
		return !slices.ContainsFunc(f.node.Status().Spaces, func(s engine.SpaceStatus) bool { return s.Space == space && s.Updates > 0 })
	})
}

// await polls until done returns true.
func (f *fixture) await(what string, done func() bool) error {
	const timeout = 5 * time.Minute
	for start := time.Now(); time.Since(start) < timeout; {
		if done() {
			return nil
		}
		if err := f.sleep(interval); err != nil {
			return err
		}
	}
	return fmt.Errorf("timed out after %v waiting for %s", timeout, what)
}

// hostedMap is a Map that keeps its host.
type hostedMap struct {
	model.Map[string]
	host model.Host
}

func (m *hostedMap) Bind(h model.Host) error {
	m.host = h
	return m.Map.Bind(h)
}
