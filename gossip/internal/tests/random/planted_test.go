//go:build long

package random

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// hooks let a test plant a bug between a run and the library. The zero value plants none.
type hooks struct {
	confirm    func(*gossip.Node, context.Context, gossip.Copies) error
	await      func(*gossip.Node, context.Context, ...string) error
	leave      func(*gossip.Node, context.Context) error
	close      func(*gossip.Node) error
	synced     func(*gossip.Node, context.Context) error
	drain      func(*gossip.Node, context.Context) error
	join       func(*gossip.Node, context.Context, ...string) (int, error)
	transport  func(joiner) transport.Transport
	afterWrite func(context.Context, *write) // may change the model behind the oracle's back
	skipChange func() bool                   // reports whether a watch misses a change
}

func (h hooks) withDefaults() hooks {
	if h.confirm == nil {
		h.confirm = (*gossip.Node).Confirm
	}
	if h.await == nil {
		h.await = (*gossip.Node).Await
	}
	if h.leave == nil {
		h.leave = (*gossip.Node).Leave
	}
	if h.close == nil {
		h.close = (*gossip.Node).Close
	}
	if h.synced == nil {
		h.synced = (*gossip.Node).Synced
	}
	if h.drain == nil {
		h.drain = (*gossip.Node).Drain
	}
	if h.join == nil {
		h.join = (*gossip.Node).Join
	}
	if h.transport == nil {
		h.transport = func(j joiner) transport.Transport { return j }
	}
	if h.afterWrite == nil {
		h.afterWrite = func(context.Context, *write) {}
	}
	return h
}

// mute is a transport that discards the messages that its node sends.
type mute struct{ joiner }

func (mute) Send(string, transport.Channel, []byte) error { return nil }

// tamper returns hooks that call f with the handle and the effect of each write.
func tamper[H model.Handle](f func(context.Context, H, effect)) hooks {
	return hooks{afterWrite: func(ctx context.Context, w *write) { f(ctx, w.through.workload.handle().(H), w.effect) }}
}

// The check of an overloaded line reports a single reader that gets a quarter of its share.
func TestPlantedStarvation(t *testing.T) {
	const readers, bitsPerSecond = 3, 256_000
	found, dir := newReport(*traceFlag), t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, profile{dirs: noDirs, space: spaceNamed(t, "map")}, *firstFlag, dir, hooks{}, found)
		defer c.close()
		c.pace = time.Hour // only the uploads use the lines
		c.path.bitsPerSecond = bitsPerSecond
		for range 1 + readers {
			c.start(c.newMachine("", 0))
		}
		c.settle(notConverged, c.difference)

		writer, victim := c.running[0], c.running[1]
		c.net.SetBandwidth(victim.machine.name, bitsPerSecond/readers/4)
		c.checkUploads(writer, 30_000)
		if got := found.failures[starved]; !strings.Contains(got, victim.String()+" got") {
			t.Errorf("the finding is %q, want one about %v", got, victim)
		}
	})
}

func TestPlantedBugs(t *testing.T) {
	const maxSeeds = 20 // most bugs need only one
	calm := func(space string) profile {
		return profile{long: true, dirs: noDirs, rounds: 3, space: spaceNamed(t, space)}
	}
	restarts, merge := calm("set"), calm("set")
	restarts.restarts, restarts.rounds, merge.merge = true, 6, true
	slow := restarts
	slow.slow = true
	shutdowns := calm("set")
	shutdowns.shutdowns = true
	shutdowns.dirs = []int{30}
	noDeps := restarts
	noDeps.space = &space{name: "thread", open: newThreadWithoutDeps}

	for _, bug := range []struct {
		name    string
		profile profile
		want    kind
		hooks   hooks
	}{
		{"a write is dropped", calm("set"), lost, tamper(func(ctx context.Context, m *model.Set[int], f effect) {
			for _, it := range f.added {
				m.Remove(ctx, it.key, it.id)
			}
		})},
		{"a removed element returns", calm("set"), revived, tamper(func(ctx context.Context, m *model.Set[int], f effect) {
			for _, it := range f.removed {
				m.Add(ctx, it.key, it.id)
			}
		})},
		{"a delete misses a key in flight", calm("map"), olderWins, tamper(func(ctx context.Context, m *model.Map[int], f effect) {
			for _, it := range f.overwritten {
				m.Set(ctx, it.key, it.id)
			}
		})},
		{"a TTL is ignored", calm("map"), outlivedTTL, tamper(func(ctx context.Context, m *model.Map[int], f effect) {
			for _, it := range f.added {
				m.Set(ctx, it.key, it.id)
			}
		})},
		{"an edit is torn", calm("pair"), tornEdit, tamper(func(ctx context.Context, m *model.Map[int], _ effect) {
			m.Set(ctx, pairSecond, unknownID)
		})},
		{"an addition is doubled", calm("counter"), neverWritten, tamper(func(ctx context.Context, m *model.Counter, f effect) {
			for _, it := range f.added {
				if m.Value(it.key) == 1 {
					m.Add(ctx, it.key, 1)
				}
			}
		})},
		{"an event is appended twice", calm("log"), watchRepeats, tamper(func(ctx context.Context, m *model.Log[int], f effect) {
			for _, it := range f.added {
				m.Append(ctx, it.id)
			}
		})},
		{"a list changes its order", calm("list"), misordered, tamper(func(ctx context.Context, m *model.List[int], _ effect) {
			m.Move(ctx, sequenceName, 0, 1) // fails while the list is short
		})},
		{"dependencies are ignored", noDeps, beforeDependency, hooks{}},
		{"a watch skips events", calm("log"), watchDiffers, hooks{skipChange: func() bool { return true }}},
		{"the transport drops messages", calm("set"), notConverged, hooks{
			transport: func(j joiner) transport.Transport { return mute{j} },
		}},
		{"Confirm returns early", calm("set"), falseConfirm, hooks{
			confirm: func(*gossip.Node, context.Context, gossip.Copies) error { return nil },
		}},
		{"Await returns early", calm("set"), falseAwait, hooks{
			await: func(*gossip.Node, context.Context, ...string) error { return nil },
		}},
		{"Await always fails", calm("set"), callFailed, hooks{
			await: func(*gossip.Node, context.Context, ...string) error { return gossip.ErrLost },
		}},
		{"Leave hands off nothing", restarts, falseLeave, hooks{
			leave: func(n *gossip.Node, _ context.Context) error { return fixture.Crash(n) },
		}},
		{"Close hides a loss", shutdowns, silentLoss, hooks{close: fixture.Crash}},
		{"the last Leave fails", shutdowns, callFailed, hooks{
			leave: func(n *gossip.Node, ctx context.Context) error {
				return errors.Join(n.Leave(ctx), gossip.ErrNotHandedOver)
			},
		}},
		{"Leave reports a false loss", slow, falseLoss, hooks{
			leave: func(n *gossip.Node, ctx context.Context) error {
				return errors.Join(n.Leave(ctx), gossip.ErrNotHandedOver)
			},
		}},
		{"Synced returns early", slow, falseSynced, hooks{
			synced: func(*gossip.Node, context.Context) error { return nil },
		}},
		{"Drain returns early", slow, falseDrain, hooks{
			drain: func(*gossip.Node, context.Context) error { return nil },
		}},
		{"Join returns early", merge, falseJoin, hooks{
			join: func(*gossip.Node, context.Context, ...string) (int, error) { return 1, nil },
		}},
	} {
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			for seed := range int64(maxSeeds) {
				if _, ok := play(t, bug.profile, seed, bug.hooks).failures[bug.want]; ok {
					return
				}
			}
			t.Errorf("none of %d runs reported %q", maxSeeds, bug.want)
		})
	}
}
