//go:build long || race

package outages

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	tick           = 500 * time.Millisecond // the time between batches of requests
	ticksPerSecond = int(time.Second / tick)
	callTimeout    = 2 * time.Minute
)

// A client sends requests to all nodes that are serving, even if they are cut off. It works only during calls of
// serve and await.
type client struct {
	t         *testing.T
	rand      *rand.Rand
	cluster   *cluster
	oracle    *oracle
	workloads []workload

	creating bool // it creates new keys
	ticks    int
	keys     int
	due      map[int][]task // by tick
}

// A task is the rest of the plan for one key.
type task struct {
	key      string
	workload *workload
	plan     []request
}

func newClient(t *testing.T, c *cluster, o *oracle, workloads []workload, seed uint64) *client {
	return &client{
		t:         t,
		rand:      rand.New(rand.NewPCG(seed, 1)),
		cluster:   c,
		oracle:    o,
		workloads: workloads,
		due:       map[int][]task{},
	}
}

// serve sends requests for the given time.
func (c *client) serve(d time.Duration) {
	end := time.Now().Add(d)
	for time.Now().Before(end) {
		c.step()
	}
}

// await sends requests until a blocking call returns, and stops the test if the call fails.
func (c *client) await(n *node, name string, call func(context.Context) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), callTimeout)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- call(ctx) }()
	for len(result) == 0 {
		c.step()
	}
	if err := <-result; err != nil {
		c.t.Fatalf("%s %s: %s: %v", timestamp(time.Now()), n, name, err)
	}
}

// step sends the requests of one tick, and waits for the next.
func (c *client) step() {
	if c.creating {
		c.createKeys()
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), callTimeout)
	defer cancel()
	nodes := c.cluster.serving()
	for _, next := range c.due[c.ticks] {
		c.send(ctx, c.route(nodes, next), next)
		next.plan = next.plan[1:]
		c.schedule(next)
	}
	delete(c.due, c.ticks)
	c.ticks++
	time.Sleep(tick)
}

func (c *client) createKeys() {
	for i := range c.workloads {
		w := &c.workloads[i]
		if w.isStock && c.oracle.hasHadOutage() {
			continue
		}

		for range w.rate / ticksPerSecond {
			c.keys++
			key := fmt.Sprintf("%s/%036d", w.name, c.keys) // as long as a UUID
			key += strings.Repeat(" ", w.keyPadding)
			c.schedule(task{key: key, workload: w, plan: w.plan(c.rand)})
		}
	}
}

func (c *client) schedule(next task) {
	if len(next.plan) == 0 {
		return
	}
	at := c.ticks + int(next.plan[0].delay/tick)
	c.due[at] = append(c.due[at], next)
}

// route chooses a node for a request.
func (c *client) route(nodes []*node, next task) *node {
	nodes = next.plan[0].side.choose(nodes)
	offset := c.rand.IntN(len(nodes))
	if c.rand.Float64() >= next.workload.affinity {
		return nodes[offset]
	}
	for i := range nodes {
		n := nodes[(offset+i)%len(nodes)]
		if read(n, next.key) != absent {
			return n
		}
	}
	return nodes[offset]
}

// choose returns the nodes that are on this side, or all nodes if there are none.
func (s side) choose(nodes []*node) []*node {
	if s == anySide {
		return nodes
	}

	isElsewhere := func(n *node) bool { return n.cutOff != (s == minoritySide) }
	chosen := slices.DeleteFunc(slices.Clone(nodes), isElsewhere)
	if len(chosen) == 0 {
		return nodes
	}
	return chosen
}

// send sends the first request of a task, and tells the oracle.
func (c *client) send(ctx context.Context, n *node, next task) {
	req := next.plan[0]
	op := operation{
		label:  c.oracle.nextLabel(next.key),
		at:     time.Now(),
		node:   n.name,
		cutOff: n.cutOff,
		delete: req.delete,
		ttl:    req.ttl,
	}
	if op.ttl > 0 {
		op = c.oracle.keepPromised(next.key, op, read(n, next.key))
	}

	var err error
	switch m := n.mapOf(next.key); {
	case op.delete:
		err = m.Delete(ctx, next.key)
	case op.ttl > 0:
		err = m.SetTTL(ctx, next.key, pad(op.label, next.workload.size), op.ttl)
	default:
		err = m.Set(ctx, next.key, pad(op.label, next.workload.size))
	}
	if err != nil {
		c.t.Fatalf("%s %s: request %+v for %s: %v", timestamp(time.Now()), n, req, next.key, err)
	}

	op.at = time.Now() // the call may have waited
	c.oracle.record(next.key, op)
}

// pad returns a value of the given size that starts with a label.
func pad(label string, size int) string { return label + strings.Repeat(" ", size-len(label)) }

// read returns the label of the value that a node shows, or absent.
func read(n *node, key string) string {
	value, ok := n.mapOf(key).Get(key)
	if !ok {
		return absent
	}
	label, _, _ := strings.Cut(value, " ")
	return label
}
