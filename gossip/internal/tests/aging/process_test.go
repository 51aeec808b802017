//go:build long

package aging

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A process is one run of a program that uses every data type, a group, and blobs.
type process struct {
	name     string
	dir      string
	node     *gossip.Node
	handler  *handler
	registry *prometheus.Registry
	host     *group.Host
	group    *group.Group
	blobs    *blob.Store

	settings, sessions, grouped model.Map[string]
	rates, totals               model.Counter
	set                         model.Set[string]
	register                    model.Register[string]
	log                         model.Log[string]
	presence                    model.Presence[string]
	services, groupServices     model.PresenceMap[string]
	list                        model.List[string]
	text                        model.Text

	// The oracles of the values that end with the process. Each is empty until it is written.
	wantPresence, wantTag string
	wantServices          string
}

// start starts a process, and waits until it is synced.
func (c *cluster) start(name string) *process {
	c.starts++
	p := &process{name: name, dir: filepath.Join(c.dir, name), registry: prometheus.NewRegistry()}
	p.handler = &handler{warnings: c.warnings}
	logger := slog.New(p.handler)
	c.startNode(p, logger)
	if !c.scenario.parts {
		return p
	}
	c.joinGroup(p, logger)

	var err error
	p.blobs, err = blob.Open(c.t.Context(), p.node, blob.Config{Dir: filepath.Join(p.dir, "blobs"), Logger: logger, KeepUnpinned: time.Minute})
	c.must("blob.Open", err)
	return p
}

func (c *cluster) startNode(p *process, logger *slog.Logger) {
	end, err := c.network.join(p.name)
	c.must("join the network", err)
	cfg := c.baseConfig()
	cfg.Name = p.name
	cfg.Transport = end
	cfg.Logger = logger
	cfg.Metrics = p.registry
	if c.scenario.stable {
		cfg.Dir = filepath.Join(p.dir, "state")
	}
	p.node, err = gossip.Start(c.t.Context(), cfg)
	c.must("Start", err)
	c.live = append(c.live, p)

	for space, m := range map[string]model.Handle{
		"settings": &p.settings, "sessions": &p.sessions, "rates": &p.rates, totalsSpace: &p.totals, "set": &p.set,
		"register": &p.register, "log": &p.log, "presence": &p.presence, "services": &p.services, "list": &p.list, "text": &p.text,
	} {
		c.must("Attach", p.node.Attach(space, m))
	}
	c.call("Synced", p.node.Synced)
}

func (c *cluster) joinGroup(p *process, logger *slog.Logger) {
	cfg := group.HostConfig{Logger: logger, Metrics: p.registry}
	if c.scenario.stable {
		cfg.Dir = filepath.Join(p.dir, "groups")
	}
	var err error
	p.host, err = group.OpenWith(c.t.Context(), p.node, cfg)
	c.must("group.OpenWith", err)
	p.group, err = p.host.Join(c.t.Context(), "all", group.Config{Stored: c.scenario.stable, Node: c.baseConfig()})
	c.must("Join of the group", err)
	c.must("Attach in the group", p.group.Attach("grouped", &p.grouped))
	c.must("Attach in the group", p.group.Attach("services", &p.groupServices))
	c.call("Synced of the group", p.group.Synced)
}

// runJob makes two processes use a group with a new name, and then remove it.
func (c *cluster) runJob() {
	var copies []*group.Group
	for _, p := range c.live[:2] {
		g, err := p.host.Join(c.t.Context(), fmt.Sprintf("job-%06d", c.starts), group.Config{Stored: c.scenario.stable, Node: c.baseConfig()})
		c.must("Join of a job", err)
		var results model.Map[bool]
		c.must("Attach in a job", g.Attach("results", &results))
		c.call("Synced of a job", g.Synced)
		c.must("results of a job", equal(results.Len(), len(copies)))
		c.must("Set in a job", results.Set(c.t.Context(), p.name, true))
		copies = append(copies, g)
		time.Sleep(spreadTime)
	}
	c.call("Leave of a job", copies[0].Leave)
	c.call("Drop of a job", copies[1].Drop)
}

// stop ends a process with its Leave or Decommission method.
func (c *cluster) stop(p *process, leave func(context.Context) error) {
	c.call("stop "+p.name, leave)
	c.remove(p)
}

// crash ends a process without telling the others. A stored one leaves the files that a kill would leave.
func (c *cluster) crash(p *process) {
	killed := p.dir + ".killed"
	synctest.Wait()
	if c.scenario.stable {
		c.must("copy the files", os.CopyFS(killed, os.DirFS(p.dir)))
	}
	p.handler.crashed.Store(true)
	c.network.crash(p.name)
	c.remove(p)
	if c.scenario.stable {
		c.erase(p)
		c.must("restore the files", os.Rename(killed, p.dir))
	}
}

func (c *cluster) remove(p *process) {
	fixture.Crash(p.node)
	c.live = slices.DeleteFunc(c.live, func(other *process) bool { return other == p })
}

func (c *cluster) erase(p *process) { c.must("erase the files", os.RemoveAll(p.dir)) }
