//go:build long && unix

package cost

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testenv"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// maxWait limits each wait. A cluster may postpone the collection of leftovers for ten minutes.
const maxWait = 15 * time.Minute

// A process is one run of a node.
type process struct {
	node       *gossip.Node
	transport  *swim.Transport
	name, addr string
	data       model.Map[string]
}

// A cluster holds the running processes. New ones join the first, which is the seed.
type cluster struct {
	t       *testing.T
	network countingNetwork
	running []*process
	starts  int
}

func newCluster(t *testing.T, network *testenv.Network) *cluster {
	c := &cluster{t: t, network: countingNetwork{network: network}}
	t.Cleanup(func() {
		for _, p := range c.running {
			p.kill()
		}
	})
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// start starts a process with a new tag, and adds it to the end of c.running.
func (c *cluster) start(name, addr string) {
	c.starts++
	quiet := slog.New(slog.DiscardHandler)
	cfg := swim.Config{Name: name, Bind: addr, Key: []byte(strings.Repeat("k", 32)), Logger: quiet}
	if len(c.running) > 0 {
		cfg.Join = []string{c.running[0].addr}
	}
	hooks := testhook.HooksOf(&cfg)
	hooks.Dial = c.network.dial
	hooks.Listen = c.network.listen

	p := &process{name: name, addr: addr}
	var err error
	p.transport, err = swim.Start(c.t.Context(), cfg)
	c.must(err)

	tags := map[string]string{"generation": strconv.Itoa(c.starts)}
	p.node, err = gossip.Start(c.t.Context(), gossip.Config{Name: name, Transport: p.transport, Tags: tags, Logger: quiet})
	c.must(err)
	c.running = append(c.running, p)
	c.must(p.node.Attach("data", &p.data))
}

// add starts a node with a new name and address.
func (c *cluster) add() { c.start(fmt.Sprint("node-", c.starts), c.network.network.NewAddr().String()) }

// take removes a process from c.running, and returns it.
func (c *cluster) take(i int) *process {
	p := c.running[i]
	c.running = slices.Delete(c.running, i, i+1)
	return p
}

// restart kills a process, and starts one with the same name and address.
func (c *cluster) restart(i int) {
	p := c.take(i)
	p.kill()
	time.Sleep(10 * time.Millisecond) // a process takes time to start
	c.start(p.name, p.addr)
}

// replace lets a node leave, and adds a new one. The seed's successor becomes the seed.
func (c *cluster) replace(i int) {
	p := c.take(i)
	defer p.kill()
	c.must(p.node.Leave(c.t.Context()))
	c.must(p.transport.Close(c.t.Context()))
	c.add()

	if i == 0 {
		successor := c.take(len(c.running) - 1)
		c.running = slices.Insert(c.running, 0, successor)
	}
}

// kill ends a process without telling its peers.
func (p *process) kill() {
	done, cancel := context.WithCancel(context.Background())
	cancel()
	_ = p.transport.Close(done) // it always returns nil
	_ = p.node.Close()          // the node may have stopped with its transport
}

// awaitCollection waits until no node has a tombstone, or a vector entry of an ended process. Each
// running process has one entry, for its tag.
func (c *cluster) awaitCollection() {
	c.t.Helper()
	deadline := time.Now().Add(maxWait)
	for _, p := range c.running {
		for {
			s := p.node.Status()
			if s.Oldest.IsZero() && s.Vector.Len() == len(c.running) {
				break
			}
			if time.Now().After(deadline) {
				c.t.Fatalf("after %v, %s has %d vector entries for %d nodes, and waits for %q", maxWait, p.name, s.Vector.Len(), len(c.running), s.Waiting)
			}
			time.Sleep(time.Second)
		}
	}
}
