//go:build long

package random

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// A cluster starts processes and causes faults. It makes no random choices, so a test can script it.
// One goroutine calls its methods.
type cluster struct {
	history *history
	net     *network

	removeAfter time.Duration
	security    string // "none", "key", or "TLS"
	processes   []*process

	gossipInterval, pushPullInterval time.Duration // the longest of any process
}

var authority = gossiptest.NewAuthority()

var detectors = map[string]gossip.Detector{"fast": gossip.DetectorFast(), "LAN": gossip.DetectorLAN(), "WAN": gossip.DetectorWAN()}

func newCluster(seed uint64, security string, removeAfter time.Duration) *cluster {
	c := &cluster{history: &history{begin: time.Now()}, net: newNetwork(seed), security: security, removeAfter: removeAfter}
	c.history.notef("security: %s; RemoveAfter: %v", security, removeAfter)
	return c
}

// close ends all processes, and checks the history.
func (c *cluster) close() {
	c.net.change(func() {
		for _, p := range c.processes {
			p.host.killed = true
		}
	})
	for _, p := range c.processes {
		p.host.onClose()
	}
	for _, p := range c.processes {
		if p.node != nil {
			_ = p.node.Close()
			p.observers.Wait()
		}
	}
	c.history.check(c.gossipInterval, c.pushPullInterval)
}

// running returns the processes that have started and not ended, including suspended ones.
func (c *cluster) running() []*process { return filter(c.processes, (*process).isRunning) }

func (c *cluster) awake() []*process {
	return filter(c.running(), func(p *process) bool { return !p.host.suspended })
}

func filter(all []*process, keep func(*process) bool) []*process {
	return slices.DeleteFunc(slices.Clone(all), func(p *process) bool { return !keep(p) })
}

func named(all []*process, name string) []*process {
	return filter(all, func(p *process) bool { return p.name == name })
}

// A launch describes a process to start.
type launch struct {
	name, detector string
	addr           netip.AddrPort // a new one if zero
	seeds          []*process     // only their addresses count, and they may have ended
	dir            string
	disk           *fixture.Disk // if not nil, it holds dir
	clockOffset    time.Duration // of the wall clock
}

// start starts processes at the same time, and waits until each Start has returned.
func (c *cluster) start(launches ...launch) (started []*process) {
	var starts sync.WaitGroup
	running := c.running()
	for _, l := range launches {
		time.Sleep(time.Millisecond) // start times order the processes of one name, so they must differ
		p, joins := c.newProcess(l, running), false
		for _, seed := range running {
			joins = joins || slices.Contains(p.seeds, seed.record) && seed.isJoined()
		}
		started = append(started, p)
		starts.Go(func() {
			if p.start() == nil && joins {
				c.history.edit(func(now moment) {
					if p.ended == never {
						p.joined.open(now)
					}
				})
			}
		})
	}
	starts.Wait()
	return started
}

func (c *cluster) newProcess(l launch, running []*process) *process {
	if !l.addr.IsValid() {
		l.addr = c.net.newAddr()
	}
	d := detectors[l.detector]
	c.gossipInterval = max(c.gossipInterval, d.GossipInterval)
	c.pushPullInterval = max(c.pushPullInterval, d.PushPullInterval)
	p := &process{
		record: &record{
			id: fmt.Sprint(l.name, len(named(c.processes, l.name))+1), name: l.name, addr: l.addr,
			started: c.history.now(), ready: never, leaving: never, ended: never,
		},
		history: c.history, dir: l.dir, disk: l.disk, clock: offsetClock(l.clockOffset), host: &host{net: c.net, name: l.name},
		cfg: swim.Config{
			ProbeInterval: d.ProbeInterval, ProbeTimeout: d.ProbeTimeout, SuspicionMult: d.SuspicionMult,
			GossipInterval: d.GossipInterval, PushPullInterval: d.PushPullInterval, RemoveAfter: c.removeAfter,
		},
	}
	testhook.HooksOf(&p.cfg).ClockOffset = l.clockOffset
	switch c.security {
	case "key":
		p.cfg.Key = bytes.Repeat([]byte{7}, 32)
	case "TLS":
		p.cfg.TLS = authority.Config(l.name)
	}
	var seeds []string
	for _, seed := range l.seeds {
		p.cfg.Join, seeds = append(p.cfg.Join, seed.addr.String()), append(seeds, fmt.Sprint(seed.id, " at ", seed.addr))
	}
	for _, q := range running {
		if slices.Contains(p.cfg.Join, q.addr.String()) {
			p.seeds = append(p.seeds, q.record)
		}
	}
	c.processes = append(c.processes, p)
	c.history.edit(func(moment) { c.history.processes = append(c.history.processes, p.record) })
	c.history.notef("%s starts at %v with the %s detector and the seeds %q", p.id, p.addr, l.detector, seeds)
	return p
}

// beginFault records that from now on, any process may miss news or be accused.
func (c *cluster) beginFault() {
	c.history.edit(func(now moment) {
		c.history.faults.open(now)
		for _, p := range c.processes {
			p.joined.close(now)
		}
	})
}

// partition separates the processes with the given names from the others.
func (c *cluster) partition(names ...string) {
	c.history.notef("%v are cut off", names)
	c.beginFault()
	side := map[string]bool{}
	for _, name := range names {
		side[name] = true
	}
	c.net.change(func() { c.net.cutOff = side })
}

func (c *cluster) setNoise(n noise) {
	c.history.notef("packets: %.0f%% lost, %.0f%% duplicated, %.0f%% late by up to %v", 100*n.loss, 100*n.duplicate, 100*n.late, n.maxDelay)
	c.beginFault()
	c.net.change(func() { c.net.noise = n })
}

// heal ends all faults.
func (c *cluster) heal() {
	for _, p := range c.processes {
		if p.host.suspended {
			c.beginFault() // its probes have timed out, so it may accuse anyone
			p.resume()
		}
	}
	if c.history.faults.isOpen() {
		c.history.notef("all faults end")
		c.net.change(func() { c.net.cutOff, c.net.noise = nil, noise{} })
		c.history.edit(c.history.faults.close)
	}
}

const (
	settleTimeout = 10 * time.Minute // several times the longest suspicion of the WAN detector
	joinAfter     = 45 * time.Second // three times the interval at which nodes redial
)

// settle ends all faults, and reports whether the nodes then come to agree with the facts.
func (c *cluster) settle() bool {
	c.heal()
	begin := time.Now()
	for lastJoin := begin; ; time.Sleep(250 * time.Millisecond) {
		name, problem := c.disagreement()
		switch {
		case problem == "":
			c.history.notef("all nodes agree")
			c.history.edit(func(now moment) {
				for _, p := range c.processes {
					if p.ended == never {
						p.joined.open(now)
					}
				}
			})
			return true
		case time.Since(begin) > settleTimeout:
			c.history.failf(noAgreement, c.history.now(), name, "%s, %v after the last fault", problem, settleTimeout)
			return false
		case time.Since(lastJoin) > joinAfter:
			c.mergeClusters()
			lastJoin = time.Now()
		}
	}
}

// disagreement describes one difference between a node's list and the running processes, if any.
func (c *cluster) disagreement() (name, problem string) {
	running := c.running()
	for _, o := range running {
		live := map[string]gossip.Member{}
		for _, m := range o.node.Members() {
			if isLive(m) {
				live[m.Name] = m
			}
		}
		for _, p := range running {
			m := live[p.name]
			if m.Incarnation != p.incarnation || m.State != transport.Alive || p.metadata != "" && string(m.Metadata) != p.metadata {
				return p.name, fmt.Sprintf("%s does not list %s as alive with metadata %q", o.id, p.id, p.metadata)
			}
			delete(live, p.name)
		}
		if extra := slices.Sorted(maps.Keys(live)); len(extra) > 0 {
			return extra[0], fmt.Sprintf("%s lists %v as live", o.id, extra)
		}
	}
	return "", ""
}

// mergeClusters calls Join if the processes form separate clusters. Nodes that have forgotten each
// other, and whose seeds have moved, cannot meet in any other way.
func (c *cluster) mergeClusters() {
	running := c.running()
	var reached []*process
	for _, first := range running {
		if slices.Contains(reached, first) {
			continue
		}
		if len(reached) > 0 {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			_, err := first.node.Join(ctx, reached[0].addr.String())
			cancel()
			c.history.notef("%s is in a separate cluster, and calls Join with %s: %v", first.id, reached[0].id, err)
		}
		reached = append(reached, first)
		for i := 0; i < len(reached); i++ {
			reached = append(reached, filter(running, func(p *process) bool {
				return !slices.Contains(reached, p) && (p.lists(reached[i]) || reached[i].lists(p))
			})...)
		}
	}
}
