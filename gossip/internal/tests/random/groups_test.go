//go:build long

package random

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// TestRandomGroups restarts and replaces nodes that have a map, groups, and blobs, and joins and leaves the
// groups, all during partitions. No copy is destroyed except by a call that hands it off. Every write must
// survive and every delete must last, unless that call reports a loss or the whole cluster leaves.
func TestRandomGroups(t *testing.T) {
	selected := []string{"instant", "slow"}
	if *profileFlag != "" {
		selected = filter(selected, func(name string) bool { return name == *profileFlag })
	}
	begin := time.Now()
	for seed := *firstFlag; seed < *firstFlag+*seedsFlag && (*limitFlag == 0 || time.Since(begin) < *limitFlag); seed++ {
		for _, name := range selected {
			t.Run(fmt.Sprint(name, "-", seed), func(t *testing.T) {
				found, dir := newReport(*traceFlag), t.TempDir()
				bubble.Test(t, func(t *testing.T) { playGroups(t, seed, name == "slow", dir, found) })
				for _, k := range slices.Sorted(maps.Keys(found.failures)) {
					t.Errorf("%s: %s", k, found.failures[k])
				}
				if t.Failed() {
					t.Logf("replay: go test -tags long ./gossip/internal/tests/random -run TestRandomGroups -profile %s -rounds %d -first %d -args -trace", name, *roundsFlag, seed)
				}
			})
		}
	}
}

// A groupRun is the state of one run of TestRandomGroups.
type groupRun struct {
	t      *testing.T
	dir    string
	net    *memnet.Network
	path   slowPath // zero unless the run is slow
	driver *driver
	dice   dice
	report *report
	hosts  []*groupHost
	groups []*groupOracle
	parent *groupOracle // for the map of the nodes themselves
	blobs  []*pinnedBlob
	keys   int      // the number of keys written, each of them once
	split  bool     // the network may be partitioned
	checks []func() // see afterStops

	unannounced []string // decommissioned nodes that could not tell the others
}

// A groupHost is a machine.
type groupHost struct {
	name   string
	node   *gossip.Node // nil while it is down
	host   *group.Host
	store  *blob.Store                 // closed while it is down, and nil until it first starts
	own    *groupCopy                  // the node's own map, without a Group
	copies map[*groupOracle]*groupCopy // those that are running

	stopping bool // an orderly stop is in progress
	last     bool // at some time during that stop, no node was staying
}

// A groupCopy is a running copy of a group.
type groupCopy struct {
	*group.Group
	data    model.Map[string]
	leaving bool // a call of Leave is in progress

	services   model.PresenceMap[int]
	registered map[string]int // the entries that this copy has set
}

func (c *groupCopy) attachTo(n *gossip.Node) error {
	c.registered = map[string]int{}
	return errors.Join(n.Attach("data", &c.data), n.Attach("services", &c.services))
}

func playGroups(t *testing.T, seed int64, slow bool, dir string, found *report) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	found.begin = time.Now()
	r := &groupRun{
		t: t, dir: dir, net: memnet.New(memnet.Config{}), report: found,
		driver: &driver{ctx: ctx, posted: make(chan func())}, dice: dice{rand.New(rand.NewPCG(uint64(seed), 0))},
	}
	for _, name := range []string{"stored", "memory"} {
		r.groups = append(r.groups, newGroupOracle(name, name == "stored"))
	}
	if slow {
		r.groups = append(r.groups, newGroupOracle("second", false), newGroupOracle("third", false))
		r.path = chooseSlowPath(r.dice)
		r.path.bitsPerSecond *= 2 // for the gossip of five nodes on each machine
		r.net.SetFaults(r.path.faults)
		found.tracef("slow path: %+v", r.path)
	}
	r.parent = newGroupOracle("parent", true)
	for i := range r.dice.between(3, 5) {
		r.hosts = append(r.hosts, &groupHost{name: fmt.Sprint("n", i)})
		r.start(r.hosts[i])
	}
	defer func() {
		for _, h := range r.up() {
			r.crash(h)
		}
	}()
	for range *roundsFlag {
		for range r.dice.between(10, 40) {
			r.step()
			r.driver.sleep(r.dice.upTo(oneOf(r.dice, 5*time.Millisecond, 200*time.Millisecond, 8*time.Second)))
		}
		r.converge()
	}
	r.checkCollection()
	r.readBlobs()
}

func (r *groupRun) up() []*groupHost {
	return filter(r.hosts, func(h *groupHost) bool { return h.node != nil })
}

func (r *groupRun) staying() []*groupHost {
	return filter(r.up(), func(h *groupHost) bool { return !h.stopping })
}

func (r *groupRun) heal() {
	r.report.tracef("heal")
	r.net.Partition()
	r.split = false
}

// step makes one random move.
func (r *groupRun) step() {
	h, g := oneOf(r.dice, r.hosts...), oneOf(r.dice, r.groups...)
	c := h.copies[g]
	switch move := r.dice.IntN(14); {
	case h.stopping:
	case h.store == nil && (r.split || r.staying() == nil): // a new machine would found its own cluster
		r.heal()
	case h.node == nil:
		r.start(h)
	case move == 0:
		var side []string
		for _, h := range filter(r.hosts, func(*groupHost) bool { return r.dice.percent(40) }) {
			side = append(side, h.name)
		}
		r.report.tracef("partition %v", side)
		r.net.Partition(side)
		r.split = true
	case move == 1 && !slices.ContainsFunc(r.groups, func(g *groupOracle) bool { return !g.stored && h.copies[g] != nil }):
		r.crash(h)
	case move == 10:
		r.stop(h)
		for r.staying() != nil && r.dice.percent(30) {
			r.stop(oneOf(r.dice, r.staying()...))
		}
	case move == 11 && len(r.blobs) < maxBlobs:
		r.put(h)
	case move == 13 && r.isSlow() && r.isCalm():
		r.replace(h)
	case move == 12:
		r.write(h, r.parent, h.own)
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

// join joins a group, and checks that the copy has all settled keys once it is synced.
func (r *groupRun) join(h *groupHost, g *groupOracle) {
	r.report.tracef("%s joins %s", h.name, g.name)
	cfg := group.Config{Stored: g.stored, Node: gossip.Config{ReportInterval: time.Second}}
	if g.stored {
		cfg.Node.Sync = gossip.SyncNever
	}
	knowsHolder := slices.ContainsFunc(h.host.Members(g.name), func(m group.Member) bool { return m.Holder })
	entryMayLag := r.isSlow() && g.hadDeparture // see Host.Members; the check of Synced still applies
	missesHolder := !knowsHolder && !entryMayLag
	c, settled := new(groupCopy), g.settled
	fixture.Must(r.t, r.driver.block(r.limit(time.Minute), func(ctx context.Context) (err error) {
		if c.Group, err = h.host.Join(ctx, g.name, cfg); err != nil {
			return err
		}
		return c.attachTo(c.Node)
	}))
	h.copies[g] = c
	r.afterStops(func() {
		if missesHolder && !g.mayLackHolder && slices.ContainsFunc(settled, g.requires) {
			r.report.fail(falseJoin, "%s knows no holder of %s", h.name, g.name)
		}
	})
	r.driver.spawn(time.Hour, c.Synced, func(err error) {
		missing := filter(settled, func(key string) bool { return err == nil && !anyShows(key, c) })
		r.afterStops(func() {
			if missing := filter(missing, g.requires); missing != nil && !g.mayLackHolder {
				r.report.fail(falseJoin, "%s is synced in %s without %v", h.name, g.name, missing)
			}
		})
	})
}

func (r *groupRun) leave(h *groupHost, g *groupOracle, c *groupCopy) {
	r.report.tracef("%s leaves %s", h.name, g.name)
	c.leaving = true
	g.hadDeparture = true
	r.driver.spawn(r.dice.upTo(20*time.Second), c.Leave, func(err error) {
		r.report.tracef("%s has left %s: %v", h.name, g.name, err)
		c.leaving = false
		switch {
		case h.copies[g] != c:
		case err == nil:
			delete(h.copies, g)
		case c.Err() != nil && !h.stopping:
			r.report.fail(nodeStopped, "%s in %s: Leave returned %q, and Err returns %v", h.name, g.name, err, c.Err())
		}
	})
}

// write adds some keys, and deletes some that the copy has.
func (r *groupRun) write(h *groupHost, g *groupOracle, c *groupCopy) {
	for _, key := range filter(slices.Sorted(maps.Keys(maps.Collect(c.data.All()))), func(string) bool { return r.dice.percent(15) }) {
		g.exists[key] = false // before other copies can show the delete
		if err := r.driver.block(r.limit(time.Minute), func(ctx context.Context) error { return c.data.Delete(ctx, key) }); err != nil {
			r.report.fail(callFailed, "%s cannot delete %s: %v", h.name, key, err)
			return
		}
		g.deleters[key] = c
		r.report.tracef("%s deletes %s", h.name, key)
	}
	for range r.dice.between(1, 4) {
		r.keys++
		key := fmt.Sprint(g.name, "-", r.keys)
		if err := r.driver.block(r.limit(time.Minute), func(ctx context.Context) error { return c.data.Set(ctx, key, r.pad(key, slowValue)) }); err != nil {
			r.report.fail(callFailed, "%s cannot write %s: %v", h.name, key, err)
			return
		}
		if _, isDeleted := g.exists[key]; !isDeleted { // block runs callbacks, which may already have deleted the new key
			g.exists[key] = true
		}
		r.report.tracef("%s writes %s", h.name, key)
	}
	r.register(h, c)
}

// converge ends all faults, and checks that every copy has exactly the keys that exist.
func (r *groupRun) converge() {
	r.heal()
	r.driver.sleep(20 * time.Second) // longer than any Group.Leave
	for deadline := time.Now().Add(r.limit(time.Minute)); len(r.staying()) < len(r.up()); r.driver.sleep(time.Second) {
		if time.Now().After(deadline) {
			r.t.Fatal("a node is still stopping long after its deadline")
		}
	}
	for _, h := range filter(r.hosts, func(h *groupHost) bool { return h.node == nil && h.store != nil }) {
		r.start(h) // before the new machines
	}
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
	r.forgetUnannounced()
	r.acceptLosses() // even without latency, a transfer can take several rounds
	if r.isSlow() {
		r.awaitTransfers()
	}
	r.driver.sleep(90 * time.Second)
	r.checkBlobs()
	r.parent.settle(nil)
	for _, h := range r.hosts {
		r.checkCopy(h, r.parent, h.own, h.node.Status())
	}
	for _, g := range r.groups {
		g.settle(r.stayingCopies(g))
		var want []group.Member
		for _, h := range filter(r.hosts, func(h *groupHost) bool { return h.copies[g] != nil }) {
			r.checkCopy(h, g, h.copies[g], h.copies[g].Status())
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

func (r *groupRun) checkCopy(h *groupHost, g *groupOracle, c *groupCopy, s gossip.Status) {
	if !s.Synced || !s.Clean {
		r.report.fail(notConverged, "%s in %s: synced %t, clean %t", h.name, g.name, s.Synced, s.Clean)
	}
	r.checkServices(h, g, c)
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

// checkCollection checks that no departure keeps a converged cluster from collecting its tombstones.
// A departure that the others missed counts as a failure, which delays collection by Config.RemoveAfter.
func (r *groupRun) checkCollection() {
	for deadline := time.Now().Add(15 * time.Minute); r.uncollected() != nil; r.driver.sleep(5 * time.Second) {
		if time.Now().After(deadline) {
			r.report.fail(notCollected, "%q", r.uncollected())
			return
		}
	}
}

// uncollected describes the copies that have tombstones.
func (r *groupRun) uncollected() (found []string) {
	for _, h := range r.hosts {
		nodes := map[*groupOracle]*gossip.Node{r.parent: h.node}
		for g, c := range h.copies {
			nodes[g] = c.Node
		}
		for g, n := range nodes {
			for _, s := range n.Status().Spaces {
				if s.Tombstones > 0 {
					found = append(found, fmt.Sprintf("%s has %d in %s/%s, waits for %v, and has the reserve %+v",
						h.name, s.Tombstones, g.name, s.Space, n.Status().WaitingFor, n.Status().Reserve))
				}
			}
		}
	}
	return found
}
