package tests

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// dotSet is a set of updates.
type dotSet map[clock.Dot]bool

// cluster simulates a few nodes that write, restart, and exchange updates at random. It tracks
// which updates each node knows, so that a test can compute the expected value independently.
type cluster struct {
	t     *testing.T
	rng   *rand.Rand
	fresh func() model.Handle
	nodes []*testhost.Host
	epoch uint64
	known map[*testhost.Host]dotSet
	all   map[clock.Replica][]*model.Update
	// seen holds, for each update, the updates that its writer had seen, transitively. A node can
	// know an update without knowing those.
	seen    map[clock.Dot]dotSet
	carries func(clock.Dot) bool // reports whether an update passes on what it has seen; nil means always
}

func newCluster(t *testing.T, seed uint64, fresh func() model.Handle) *cluster {
	c := &cluster{
		t: t, rng: rand.New(rand.NewPCG(seed, 1)), fresh: fresh,
		known: map[*testhost.Host]dotSet{}, all: map[clock.Replica][]*model.Update{}, seen: map[clock.Dot]dotSet{},
	}
	for i := range 3 {
		c.nodes = append(c.nodes, nil)
		c.start(i)
	}
	return c
}

// start starts or restarts node i with empty state.
func (c *cluster) start(i int) {
	c.epoch++
	h := testhost.Attach(c.fresh())
	h.Replica = clock.Replica{Node: string(rune('a' + i)), Epoch: c.epoch}
	c.nodes[i], c.known[h] = h, dotSet{}
}

// step makes a random node restart, receive updates, or write by calling do, and returns that node.
// It calls did for each update written.
func (c *cluster) step(do func(h *testhost.Host) error, did func(u *model.Update)) *testhost.Host {
	i := c.rng.IntN(len(c.nodes))
	switch h := c.nodes[i]; c.rng.IntN(16) {
	case 0:
		c.start(i)
	case 1, 2, 3, 4, 5:
		c.deliver(h)
	default:
		seen := maps.Clone(c.known[h])
		for dot := range c.known[h] {
			if c.carries == nil || c.carries(dot) {
				maps.Copy(seen, c.seen[dot])
			}
		}
		begin := len(h.Log)
		if err := do(h); err != nil {
			c.t.Fatal(err)
		}
		for _, u := range h.Log[begin:] {
			c.all[h.Replica] = append(c.all[h.Replica], u)
			c.known[h][u.Dot], c.seen[u.Dot] = true, seen
			did(u)
		}
	}
	return c.nodes[i]
}

// deliver gives h a random prefix of each replica's updates that it lacks.
func (c *cluster) deliver(h *testhost.Host) {
	for _, r := range slices.SortedFunc(maps.Keys(c.all), clock.Replica.Compare) {
		us, have := c.all[r], 0
		for have < len(us) && c.known[h][us[have].Dot] {
			have++
		}
		for _, u := range us[have : have+c.rng.IntN(len(us)-have+1)] {
			h.Receive(u)
			c.known[h][u.Dot] = true
		}
	}
}

// seenBy returns the union of what h's updates have seen, lockCountingHost only those for which include
// returns true.
func (c *cluster) seenBy(h *testhost.Host, do func(clock.Dot) bool) dotSet {
	gone := dotSet{}
	for dot := range c.known[h] {
		if do(dot) {
			maps.Copy(gone, c.seen[dot])
		}
	}
	return gone
}

// node returns the node that writes as r.
func (c *cluster) node(r clock.Replica) *testhost.Host {
	return c.nodes[slices.IndexFunc(c.nodes, func(h *testhost.Host) bool { return h.Replica == r })]
}
