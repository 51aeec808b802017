//go:build system

package upgrade

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// These types mirror the JSON protocol of the command in ./engine.
type (
	request struct {
		Do         string
		Now        int64
		Name       string
		Up         bool
		Message    []byte
		Key, Value string
		More       int
		MaxUpdate  int
		Keys       []string
	}
	response struct {
		Send   []envelope
		Error  string
		State  state
		Values map[string][]byte
	}
	envelope struct {
		To      string
		Message []byte
	}
	state struct {
		Vector     string
		Hash       string
		Keys       int
		Tombstones int
		Clean      bool
		InDebt     bool
		Repaired   uint64
		Live       uint64
	}
)

// An engineProcess is a running engine of some release.
type engineProcess struct {
	name      string
	release   release
	maxUpdate int // 0 means the default
	in        *json.Encoder
	out       *json.Decoder
	stop      func()
	state     state
	values    map[string][]byte // from the latest response, if the request was "values"
}

// A random write goes to one of writtenKeys keys, and to at most maxMore keys derived from it.
const (
	writtenKeys = 300
	maxMore     = 5
)

// A cluster runs engines of both releases on a virtual clock and network.
type cluster struct {
	t        *testing.T
	rng      *rand.Rand
	now      int64
	nodes    []*engineProcess
	packets  []envelope
	loss     float64
	multiKey bool // some writes have several keys

	delivers func(envelope) bool // decides about each packet that is due; nil delivers all
}

func (c *cluster) node(name string) *engineProcess {
	return c.nodes[slices.IndexFunc(c.nodes, func(n *engineProcess) bool { return n.name == name })]
}

// start starts a new incarnation of a node with the given release.
func (c *cluster) start(n *engineProcess, r release, joins bool) {
	c.t.Helper()
	cmd := exec.Command(r.engine)
	in, err := cmd.StdinPipe()
	if err != nil {
		c.t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		c.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	if n.stop != nil {
		n.stop()
	}
	n.release, n.in, n.out = r, json.NewEncoder(in), json.NewDecoder(out)
	n.stop = func() {
		in.Close()
		cmd.Wait()
	}
	c.call(n, request{Do: "start", Name: n.name, Up: joins, MaxUpdate: n.maxUpdate})
}

// call sends a request to an engine, and fails the test on an error.
func (c *cluster) call(n *engineProcess, r request) {
	c.t.Helper()
	if err := c.try(n, r); err != nil {
		c.t.Fatalf("%s (%s): %s: %v", n.name, n.release.name, r.Do, err)
	}
}

func (c *cluster) try(n *engineProcess, r request) error {
	r.Now = c.now
	if err := n.in.Encode(r); err != nil {
		return err
	}
	var a response
	if err := n.out.Decode(&a); err != nil {
		return fmt.Errorf("the process exited: %w", err)
	}
	if a.Error != "" {
		return fmt.Errorf("%s", a.Error)
	}
	for _, e := range a.Send {
		if c.rng.Float64() >= c.loss {
			c.packets = append(c.packets, e)
		}
	}
	if a.State.Vector != "" {
		n.state = a.State
	}
	n.values = a.Values
	return nil
}

// introduce makes n and every other node peers, and links them.
func (c *cluster) introduce(n *engineProcess) {
	for _, other := range c.nodes {
		if other == n {
			continue
		}
		for _, do := range []string{"peer", "link"} {
			c.call(n, request{Do: do, Name: other.name, Up: true})
			c.call(other, request{Do: do, Name: n.name, Up: true})
		}
	}
}

// advance runs steps of 20 ms. On average, one in writeEvery steps has a write; none has if
// writeEvery is 0.
func (c *cluster) advance(steps, writeEvery int) {
	c.t.Helper()
	for range steps {
		c.now += 20
		due := c.packets
		c.packets = nil
		for _, p := range due {
			if c.delivers != nil && !c.delivers(p) {
				continue
			}
			n := c.node(p.To)
			if err := c.try(n, request{Do: "step", Message: p.Message}); err != nil {
				c.t.Fatalf("%s (%s): %v", n.name, n.release.name, err)
			}
		}
		for _, n := range c.nodes {
			c.call(n, request{Do: "tick"})
		}
		if writeEvery > 0 && c.rng.Intn(writeEvery) == 0 {
			r := request{Do: "write", Key: fmt.Sprint("key ", c.rng.Intn(writtenKeys)), Value: strings.Repeat("v", c.rng.Intn(300))}
			if c.multiKey {
				r.More = max(0, c.rng.Intn(2*maxMore+2)-maxMore-1)
			}
			if err := c.try(c.nodes[c.rng.Intn(len(c.nodes))], r); err != nil && !strings.Contains(err.Error(), "not a member yet") {
				c.t.Fatal(err)
			}
		}
	}
}

// converge advances time until all nodes are clean, have the same state, and have no tombstones.
func (c *cluster) converge(when string) {
	c.t.Helper()
	for range 200 {
		c.advance(20, 0)
		if !slices.ContainsFunc(c.nodes, func(n *engineProcess) bool {
			a, b := c.nodes[0].state, n.state
			return a.Vector != b.Vector || a.Hash != b.Hash || a.Keys != b.Keys || !b.Clean || b.Tombstones > 0
		}) {
			return
		}
	}
	for _, n := range c.nodes {
		c.t.Errorf("%s (%s): %+v", n.name, n.release.name, n.state)
	}
	c.t.Fatalf("the nodes did not converge %s", when)
}

// values returns the keys and values in n's model, which must all have been written by advance.
func (c *cluster) values(n *engineProcess) map[string][]byte {
	c.t.Helper()
	r := request{Do: "values"}
	for i := range writtenKeys {
		r.Keys = append(r.Keys, fmt.Sprint("key ", i))
		for more := 1; more <= maxMore; more++ {
			r.Keys = append(r.Keys, fmt.Sprint("key ", i, " ", more))
		}
	}
	if c.call(n, r); len(n.values) != n.state.Keys {
		c.t.Fatalf("%s (%s) returned %d values, want all %d", n.name, n.release.name, len(n.values), n.state.Keys)
	}
	return n.values
}

// checkRepair flips a bit of one update at n, and checks that n gets the update back from its
// peers. The cluster must have converged.
func (c *cluster) checkRepair(n *engineProcess) {
	c.t.Helper()
	want, before := c.values(n), n.state.Repaired
	c.call(n, request{Do: "flip"})
	if maps.EqualFunc(c.values(n), want, bytes.Equal) {
		c.t.Fatalf("a flip at %s (%s) changed no value, want one", n.name, n.release.name)
	}
	// A flipped bit changes no state hash, so the nodes look converged until a scrub finds it.
	for range 1000 {
		if len(c.packets) == 0 {
			c.now += 500 // skip idle time, because every step checks all invariants
		}
		if c.advance(1, 0); n.state.Repaired > before {
			break
		}
	}
	when := fmt.Sprintf("after a flip at %s (%s)", n.name, n.release.name)
	c.converge(when)
	if n.state.Repaired == before {
		c.t.Errorf("%s repaired no updates %s, want some", n.name, when)
	}
	for _, other := range c.nodes {
		if got := c.values(other); !maps.EqualFunc(got, want, bytes.Equal) {
			c.t.Errorf("%s has %d keys %s, want the same %d keys and values as before", other.name, len(got), when, len(want))
		}
	}
}

// Engines of two releases replicate over a lossy network. This covers exchanges, live updates,
// catch-up, tombstone collection, and the repair of damaged state.
func TestEnginesOfTwoReleases(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, rng: rand.New(rand.NewSource(1)), now: 1_700_000_000_000, multiKey: true}
	for i, r := range []release{previous, current, previous, current} {
		n := &engineProcess{name: fmt.Sprint("n", i)}
		c.nodes = append(c.nodes, n)
		c.start(n, r, false)
		t.Cleanup(func() { n.stop() })
		c.introduce(n)
	}
	c.loss = 0.2
	c.advance(2000, 2)
	c.loss = 0
	c.converge("after writes")
	for _, n := range c.nodes {
		if n.state.Live == 0 {
			t.Errorf("%s (%s) applied no live updates, want some", n.name, n.release.name)
		}
		c.checkRepair(n)
	}
	for i, n := range c.nodes { // restart each node, empty, with the other release
		r := previous
		if i%2 == 0 {
			r = current
		}
		c.start(n, r, true)
		c.introduce(n)
		c.advance(300, 2)
		c.converge("after a restart of " + n.name)
	}
}

// Nodes of both releases may differ in MaxUpdate. Every node accepts the larger updates of the
// others.
func TestMaxUpdateOfTwoReleases(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, rng: rand.New(rand.NewSource(1)), now: 1_700_000_000_000}
	for i, n := range []*engineProcess{{release: previous}, {release: current, maxUpdate: 2000}, {release: previous, maxUpdate: 2000}, {release: current, maxUpdate: 8 << 20}} {
		n.name = fmt.Sprint("n", i)
		c.nodes = append(c.nodes, n)
		c.start(n, n.release, false)
		t.Cleanup(func() { n.stop() })
		c.introduce(n)
	}
	c.advance(300, 2)
	c.converge("after writes")
	write := func(n *engineProcess, key string, size int) {
		c.call(n, request{Do: "write", Key: key, Value: strings.Repeat("v", size)})
	}
	large := c.nodes[3]
	write(large, "large", 1<<20)
	write(c.nodes[0], "large from the previous release", 1<<19)
	c.converge("after a value that exceeds the MaxUpdate of some nodes")
	write(large, "large", 5<<20)
	for i, n := range c.nodes[:3] {
		write(n, fmt.Sprint("small ", i), 100)
	}
	c.converge("after a value that exceeds the default MaxUpdate")
}
