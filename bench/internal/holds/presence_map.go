package holds

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

type registry = *model.PresenceMap[string]

// prefixWatches is the number of watches that each follow a few keys while a node comes and goes.
const prefixWatches = 1000

func presenceMapSuites() []*suite {
	type M = registry
	open := func() model.Handle { return new(model.PresenceMap[string]) }
	own := &suite{
		subject: "PresenceMap", open: open, reattach: true,
		add:   func(f *fixture, i int) error { return f.handle.(M).Set(f.ctx, key(i), value) },
		watch: watchOf(M.Watch, func(c model.PresenceMapChange[string]) bool { return c.More }),
		cases: []testCase{
			scan2("Get", func(m M) iter.Seq2[string, string] { return m.Get(key(1)) }),
			read("Len", func(_ *fixture, m M) { m.Len() }),
			scan2("Prefix", func(m M) iter.Seq2[model.PresenceKey, string] { return m.Prefix("key/10") }),
			scan2("Node", func(m M) iter.Seq2[string, string] { return m.Node(measuredNode) }),
			scan2("All", M.All),
			scan2("List", M.List),
			write("Set", func(f *fixture, m M) error { return m.Set(f.ctx, f.anyKey(), value) }),
			write("TrySet", func(f *fixture, m M) error { return m.TrySet(f.ctx, f.anyKey(), value) }),
			write("Delete", func(f *fixture, m M) error { return m.Delete(f.ctx, f.anyKey()) }),
			once("Tend", func(f *fixture, m M) error { return m.Tend(f.ctx) }),
		},
	}
	ofPeer := func(name string, removeAfter time.Duration, run func(*watchedPeer) error) *suite {
		return &suite{
			subject: "PresenceMap", layout: ", with watches", open: open, removeAfter: removeAfter,
			cases: []testCase{once(name, func(f *fixture, m M) error { return withWatchedPeer(f, m, run) })},
		}
	}
	return []*suite{
		own,
		ofPeer("hiding a node", time.Hour, (*watchedPeer).hide),
		ofPeer("showing a node", time.Hour, (*watchedPeer).show),
		ofPeer("freeing a node", time.Second, (*watchedPeer).free),
	}
}

// A watchedPeer is a real node that owns all entries, which the measured node watches.
type watchedPeer struct {
	fixture *fixture
	shown   atomic.Int64 // the number of entries, according to a watch of all keys
}

// withWatchedPeer measures run, but not the setup.
func withWatchedPeer(f *fixture, m registry, run func(*watchedPeer) error) error {
	if err := fillOnPeer(f); err != nil {
		return err
	}
	if err := f.await("the entries to arrive", func() bool { return m.Len() == f.size }); err != nil {
		return err
	}
	var watches sync.WaitGroup
	defer watches.Wait()
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	watch := func(prefix string, shown *atomic.Int64) {
		for c := range m.Watch(ctx, model.WatchConfig{State: true, Prefix: prefix}) {
			if c.Gone {
				shown.Add(-1)
			} else if !c.Existed {
				shown.Add(1)
			}
		}
	}
	p := &watchedPeer{fixture: f}
	watches.Go(func() { watch("", &p.shown) })
	// The first watch sorts the keys. Watches that started meanwhile would each repeat that work.
	if err := p.awaitShown(f.size); err != nil {
		return err
	}
	counts := make([]atomic.Int64, prefixWatches)
	for i := range counts {
		watches.Go(func() { watch(key(i % f.size)[:len("key/10000")], &counts[i]) })
	}
	for i := range counts {
		if err := f.await("a watch to start", func() bool { return counts[i].Load() > 0 }); err != nil {
			return err
		}
	}
	f.meter.take()
	return run(p)
}

// fillOnPeer starts the node "owner", which sets the entries, and a third node, which makes a majority without it.
func fillOnPeer(f *fixture) error {
	var entries registry
	for _, name := range []string{"witness", "owner"} {
		cfg, err := f.config(name)
		if err != nil {
			return err
		}
		node, err := gossip.Start(f.ctx, cfg)
		if err != nil {
			return err
		}
		f.peers = append(f.peers, node)
		entries = new(model.PresenceMap[string])
		if err := node.Attach(space, entries); err != nil {
			return err
		}
	}
	for i := range f.size {
		if err := entries.Set(f.ctx, key(i), value); err != nil {
			return err
		}
	}
	return nil
}

func (p *watchedPeer) awaitShown(n int) error {
	return p.fixture.await(fmt.Sprintf("the watch to show %d entries", n), func() bool { return p.shown.Load() == int64(n) })
}

func (p *watchedPeer) hide() error {
	p.fixture.network.Partition([]string{"owner"})
	p.fixture.network.DetectFailures()
	return p.awaitShown(0)
}

func (p *watchedPeer) show() error {
	if err := p.hide(); err != nil {
		return err
	}
	p.fixture.meter.take()
	p.fixture.network.Heal()
	return p.awaitShown(p.fixture.size)
}

// free hides the peer's entries and waits until they are collected. The two steps are measured
// together, because they may overlap.
func (p *watchedPeer) free() error {
	if err := p.hide(); err != nil {
		return err
	}
	return p.fixture.awaitCollection()
}
