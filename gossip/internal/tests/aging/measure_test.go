//go:build long

package aging

import (
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

const (
	// A past process may leave one record in the cluster, and one in the group. These are the sizes of both
	// together, in a message or file, and in memory. The heap also holds the network's state for each past name.
	recordBytes     = 2 * 100
	recordHeapBytes = 2*1250 + 600
	// In an old cluster, each key has its own writer, and so its own entry in the version vector. These are the
	// costs of all such entries in a start, which sends the vector many times, and in memory. They depend on the amount of
	// live data.
	writersBytes     = settingKeys * 2000
	writersHeapBytes = settingKeys * 4000
	// positionBytes is the length up to which a position in a List or Text grows with each new writer.
	positionBytes = 256
	// bufferBytes covers the decode buffers that a node keeps after it has fetched data. The first nodes fetch none.
	bufferBytes = 768 << 10
	// logBytes is how much the logs of a node's two stores vary between snapshots.
	logBytes = 2 * 128 << 10
)

// measure returns the cluster's costs. It replaces all processes meanwhile.
func (c *cluster) measure() costs {
	m := costs{starts: c.starts}
	c.settle()
	c.measureIdle(&m)
	c.measureObjects(&m)
	c.measureDisk(&m)
	c.measureWrites(&m)
	time.Sleep(ttl + time.Minute)
	c.measureJoin(&m)
	c.measureDeploy(&m)
	return m
}

// settle waits until crashed nodes have been removed, and deleted and expired data has been collected.
func (c *cluster) settle() {
	time.Sleep(12 * time.Minute)
	for _, p := range c.live {
		c.write(p) // also truncates the events of the removed nodes
	}
	time.Sleep(ttl + 2*time.Minute)
	c.check(c.live...)
}

func (c *cluster) measureIdle(m *costs) {
	const minutes = 5
	bytes := c.network.traffic(func() { time.Sleep(minutes * time.Minute) })
	m.add("Idle bytes per node and minute", bytes/minutes/len(c.live))
}

// measureWrites takes the lower quartile of several writes, because gossip rounds coincide with some.
func (c *cluster) measureWrites(m *costs) {
	for _, w := range c.scenario.workloads {
		samples := make([]int, windowSize+15)
		for i := range samples {
			samples[i] = c.network.traffic(func() {
				c.writeOne(w, c.live[i%len(c.live)])
				time.Sleep(5 * time.Millisecond)
			})
			time.Sleep(137 * time.Millisecond) // out of step with the rounds
		}
		samples = samples[windowSize:] // until then, some writers have no events to truncate
		slices.Sort(samples)
		typical := samples[len(samples)/4]
		if typical == 0 {
			c.t.Errorf("the writes to %s were not counted: %v", w.name, samples)
		}
		allowance := 0
		if w.name == "List" || w.name == "Text" { // each peer receives an insert and a removal
			allowance = 2 * positionBytes * (len(c.live) - 1)
		}
		m.addWithAllowance("Bytes per change: "+w.name, typical, allowance)
	}
}

func (c *cluster) measureJoin(m *costs) {
	var p *process
	bytes := c.network.traffic(func() {
		p = c.start(c.newName())
		time.Sleep(deployGap)
	})
	c.check(p)
	c.stop(p, p.node.Decommission)
	c.erase(p)
	time.Sleep(time.Minute)
	m.addWithAllowance("Bytes for a join", bytes, writersBytes+c.starts*recordBytes)
}

func (c *cluster) measureDeploy(m *costs) {
	bytes := c.network.traffic(func() { c.deploy(orderly) })
	allowance := writersBytes
	if !c.scenario.stable { // each process joins
		allowance += c.starts * recordBytes
	}
	m.addWithAllowance("Bytes for a deploy, per node", bytes/len(c.live), allowance)
}

func (c *cluster) measureObjects(m *costs) {
	synctest.Wait()
	m.add("Goroutines per node", runtime.NumGoroutine()/len(c.live))
	m.addWithAllowance("Heap bytes per node", int(fixture.LiveHeap())/len(c.live), bufferBytes+writersHeapBytes+c.starts*recordHeapBytes)
	m.add("Retained updates", c.largest(func(p *process) int { return retained(p.node) }))
	vector := c.largest(func(p *process) int { return p.node.Status().Vector.Len() })
	unpruned := c.starts / crashEvery // a crashed process stays until its name is reused or retired
	if c.scenario.stable {
		unpruned = countingStarts / crashEvery
	}
	m.addWithAllowance("Version vector entries", vector, settingKeys+unpruned)
	m.add("Members", c.largest(func(p *process) int { return len(p.node.Members()) }))
	m.add("Metric series", c.largest(func(p *process) int { return len(fixture.Scrape(c.t, p.registry)) }))
	if c.scenario.parts {
		m.add("Retained updates in the group", c.largest(func(p *process) int { return retained(p.group.Node) }))
		m.add("Members of the group", c.largest(func(p *process) int { return len(p.group.Members()) }))
	}
}

// largest returns the largest count of any process.
func (c *cluster) largest(count func(*process) int) (n int) {
	for _, p := range c.live {
		n = max(n, count(p))
	}
	return n
}

// retained returns the number of a node's updates, including tombstones and those of internal spaces.
func retained(node *gossip.Node) (updates int) {
	testhook.ReadEngine(node, func(e *engine.Engine) {
		for _, s := range e.Spaces() {
			if s.Space != totalsSpace {
				updates += s.Updates
			}
		}
	})
	return updates
}

func (c *cluster) measureDisk(m *costs) {
	var files, bytes int
	synctest.Wait()
	err := filepath.Walk(c.dir, func(_ string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		files++
		if !info.IsDir() {
			bytes += int(info.Size())
		}
		return nil
	})
	c.must("measure the disk", err)
	m.add("Files and directories per node", files/len(c.live))
	if c.scenario.stable {
		m.addWithAllowance("Disk bytes per node", bytes/len(c.live), logBytes+c.starts*recordBytes)
	}
}
