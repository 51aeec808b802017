package random

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// TestRandomGroups joins and leaves groups during partitions and restarts. No copy is ever destroyed except
// by a Leave, so there are no exceptions: every write must survive, and every delete must last.
func TestRandomGroups(t *testing.T) {
	begin := time.Now()
	for seed := *firstFlag; seed < *firstFlag+*seedsFlag && (*limitFlag == 0 || time.Since(begin) < *limitFlag); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			found, dir := newReport(*traceFlag), t.TempDir()
			bubble.Test(t, func(t *testing.T) { playGroups(t, seed, dir, found) })
			for _, k := range slices.Sorted(maps.Keys(found.failures)) {
				t.Errorf("%s: %s", k, found.failures[k])
			}
			if t.Failed() {
				t.Logf("replay: go test ./gossip/internal/tests/random -run TestRandomGroups/^%d$ -rounds %d -first %[1]d -args -trace", seed, *roundsFlag)
			}
		})
	}
}

// A groupRun is the state of one run of TestRandomGroups.
type groupRun struct {
	t      *testing.T
	dir    string
	net    *memnet.Network
	driver *driver
	dice   dice
	report *report
	hosts  []*groupHost
	groups []*groupOracle
	keys   int // the number of keys written, each of them once
}

// A groupOracle tracks the keys that a group must hold.
type groupOracle struct {
	name    string
	stored  bool
	exists  map[string]bool // by key; false once it is deleted
	settled []string        // the keys that all copies had when the cluster last converged
}

// A groupHost is a machine.
type groupHost struct {
	name   string
	node   *gossip.Node // nil while it is down
	host   *group.Host
	copies map[*groupOracle]*groupCopy // those that are running
}

// A groupCopy is a running copy of a group.
type groupCopy struct {
	*group.Group
	data    model.Map[string]
	leaving bool // a call of Leave is in progress
}

func playGroups(t *testing.T, seed int64, dir string, found *report) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	found.begin = time.Now()
	r := &groupRun{
		t: t, dir: dir, net: memnet.New(memnet.Config{}), report: found,
		driver: &driver{ctx: ctx, posted: make(chan func())}, dice: dice{rand.New(rand.NewPCG(uint64(seed), 0))},
	}
	for _, name := range []string{"stored", "memory"} {
		r.groups = append(r.groups, &groupOracle{name: name, stored: name == "stored", exists: map[string]bool{}})
	}
	for i := range r.dice.between(3, 5) {
		r.hosts = append(r.hosts, &groupHost{name: fmt.Sprint("n", i)})
		r.start(r.hosts[i])
	}
	defer func() {
		for _, h := range r.up() {
			r.stop(h, false)
		}
	}()
	for range *roundsFlag {
		for range r.dice.between(10, 40) {
			r.step()
			r.driver.sleep(r.dice.upTo(oneOf(r.dice, 5*time.Millisecond, 200*time.Millisecond, 8*time.Second)))
		}
		r.converge()
	}
}

func (r *groupRun) up() []*groupHost {
	return filter(r.hosts, func(h *groupHost) bool { return h.node != nil })
}

// step makes one random move.
func (r *groupRun) step() {
	h, g := oneOf(r.dice, r.hosts...), oneOf(r.dice, r.groups...)
	c := h.copies[g]
	switch move := r.dice.IntN(10); {
	case h.node == nil:
		r.start(h)
	case move == 0:
		var side []string
		for _, h := range filter(r.hosts, func(*groupHost) bool { return r.dice.percent(40) }) {
			side = append(side, h.name)
		}
		r.report.tracef("partition %v", side)
		r.net.Partition(side)
	case move == 1 && !slices.ContainsFunc(r.groups, func(g *groupOracle) bool { return !g.stored && h.copies[g] != nil }):
		r.stop(h, r.dice.percent(50))
	case c == nil:
		r.join(h, g)
	case c.leaving:
	case move <= 3:
		r.leave(h, g, c)
	case move == 4 && g.stored:
		r.report.tracef("%s closes %s", h.name, g.name)
		fixture.Must(r.t, r.driver.block(time.Minute, func(context.Context) error { return c.Close() }))
		delete(h.copies, g)
	default:
		r.write(h, g, c)
	}
}

func (r *groupRun) start(h *groupHost) {
	r.report.tracef("start %s", h.name)
	r.driver.sleep(time.Millisecond)
	endpoint, err := r.net.Join(h.name)
	fixture.Must(r.t, err)
	dir := filepath.Join(r.dir, h.name)
	h.node, err = gossip.Start(r.driver.ctx, gossip.Config{Name: h.name, Transport: endpoint, Dir: filepath.Join(dir, "node"), Sync: gossip.SyncNever})
	fixture.Must(r.t, err)
	open := func(ctx context.Context) (err error) {
		h.host, err = group.Open(ctx, h.node, filepath.Join(dir, "groups"))
		return err
	}
	if r.driver.block(20*time.Second, open) != nil { // the parent can be waiting for a member that is cut off
		r.report.tracef("heal, so that %s can start", h.name)
		r.net.Partition()
		fixture.Must(r.t, r.driver.block(15*time.Minute, open))
	}
	h.copies = map[*groupOracle]*groupCopy{}
}

func (r *groupRun) stop(h *groupHost, crash bool) {
	r.report.tracef("stop %s, crash=%t", h.name, crash)
	_ = r.driver.block(time.Minute, func(ctx context.Context) error { // a handoff may fail, but the data is on disk
		if crash {
			return errors.Join(h.node.Close(), h.host.Close())
		}
		return errors.Join(h.host.Close(), h.node.Leave(ctx))
	})
	h.node, h.copies = nil, nil
}

// join joins a group, and checks that the copy has all settled keys once it is synced.
func (r *groupRun) join(h *groupHost, g *groupOracle) {
	r.report.tracef("%s joins %s", h.name, g.name)
	cfg := group.Config{Stored: g.stored, Node: gossip.Config{ReportInterval: time.Second}}
	if g.stored {
		cfg.Node.Sync = gossip.SyncNever
	}
	knowsHolder := slices.ContainsFunc(h.host.Members(g.name), func(m group.Member) bool { return m.Holder })
	c, settled := new(groupCopy), g.settled
	fixture.Must(r.t, r.driver.block(time.Minute, func(ctx context.Context) (err error) {
		if c.Group, err = h.host.Join(ctx, g.name, cfg); err != nil {
			return err
		}
		return c.Attach("data", &c.data)
	}))
	h.copies[g] = c
	if len(settled) > 0 && !knowsHolder {
		r.report.fail(falseJoin, "%s knows no holder of %s", h.name, g.name)
	}
	r.driver.spawn(time.Hour, c.Synced, func(err error) {
		for _, key := range settled {
			if _, ok := c.data.Get(key); err == nil && !ok && g.exists[key] {
				r.report.fail(falseJoin, "%s is synced in %s without %s", h.name, g.name, key)
			}
		}
	})
}

func (r *groupRun) leave(h *groupHost, g *groupOracle, c *groupCopy) {
	r.report.tracef("%s leaves %s", h.name, g.name)
	c.leaving = true
	r.driver.spawn(r.dice.upTo(20*time.Second), c.Leave, func(err error) {
		r.report.tracef("%s has left %s: %v", h.name, g.name, err)
		if c.leaving = false; err == nil && h.copies[g] == c {
			delete(h.copies, g)
		}
	})
}

// write adds some keys, and deletes some that the copy has.
func (r *groupRun) write(h *groupHost, g *groupOracle, c *groupCopy) {
	for _, key := range filter(slices.Sorted(maps.Keys(maps.Collect(c.data.All()))), func(string) bool { return r.dice.percent(15) }) {
		existed := g.exists[key]
		g.exists[key] = false // before other copies can show the delete
		if r.driver.block(time.Minute, func(ctx context.Context) error { return c.data.Delete(ctx, key) }) != nil {
			g.exists[key] = existed
			return
		}
		r.report.tracef("%s deletes %s", h.name, key)
	}
	for range r.dice.between(1, 4) {
		r.keys++
		key := fmt.Sprint(g.name, "-", r.keys)
		if r.driver.block(time.Minute, func(ctx context.Context) error { return c.data.Set(ctx, key, key) }) != nil {
			return // a copy that has tried to leave refuses writes
		}
		g.exists[key] = true
		r.report.tracef("%s writes %s", h.name, key)
	}
}

// converge ends all faults, and checks that every copy has exactly the keys that exist.
func (r *groupRun) converge() {
	r.report.tracef("heal")
	r.net.Partition()
	r.driver.sleep(30 * time.Second) // longer than any Leave
	for _, h := range r.hosts {
		if h.node == nil {
			r.start(h)
		}
		for _, g := range r.groups {
			if h.copies[g] == nil && slices.Contains(h.host.Stored(), g.name) {
				r.join(h, g)
			}
		}
	}
	r.driver.sleep(90 * time.Second)
	for _, g := range r.groups {
		g.settled = filter(slices.Sorted(maps.Keys(g.exists)), func(key string) bool { return g.exists[key] })
		var want []group.Member
		for _, h := range filter(r.hosts, func(h *groupHost) bool { return h.copies[g] != nil }) {
			r.checkCopy(h, g)
			want = append(want, group.Member{Name: h.name, Live: true, Holder: true})
		}
		if want == nil && len(g.settled) > 0 {
			r.report.fail(falseLeave, "no copy of %s is left", g.name)
		}
		for _, h := range r.hosts {
			if got := h.host.Members(g.name); !slices.Equal(got, want) {
				r.report.fail(membersDiffer, "%s lists %v in %s, want %v", h.name, got, g.name, want)
			}
		}
	}
}

func (r *groupRun) checkCopy(h *groupHost, g *groupOracle) {
	c := h.copies[g]
	if s := c.Status(); !s.Synced || !s.Clean {
		r.report.fail(notConverged, "%s in %s: synced %t, clean %t", h.name, g.name, s.Synced, s.Clean)
	}
	for _, key := range g.settled {
		if _, ok := c.data.Get(key); !ok {
			r.report.fail(lost, "%s lacks %s", h.name, key)
		}
	}
	for key := range c.data.All() {
		switch exists, written := g.exists[key]; {
		case !written:
			r.report.fail(neverWritten, "%s has %s in %s", h.name, key, g.name)
		case !exists:
			r.report.fail(revived, "%s has %s", h.name, key)
		}
	}
}
