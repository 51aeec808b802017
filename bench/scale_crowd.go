package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// realResult is what a cluster showed whose nodes all started at once.
type realResult struct {
	Case      string     `json:"case"` // "real"
	Nodes     int        `json:"nodes"`
	Digest    digestKind `json:"digest"`
	Discovery number     `json:"known_s"` // from the first start until each node knows all others
	Links     [3]int     `json:"links"`   // of a node: fewest, median, most
	P50       number     `json:"p50_ms"`  // from a write until all nodes show it
	Max       number     `json:"max_ms"`
	Memory    number     `json:"memory_bytes_per_node"` // objects in use and stacks, at rest
	CPU       number     `json:"cpu_per_node"`          // seconds per second, at rest
	Bytes     number     `json:"bytes_per_s_per_node"`  // sent on sockets, at rest

	loads []loadResult
}

var realHeader = []string{
	"nodes", "digest", "all know all (s)", "links: fewest", "median", "most", "a write everywhere: p50 (ms)", "longest",
	"at rest: MB/node", "CPU % of a core/node", "bytes/s/node",
}

func (r realResult) row() []string {
	row := []string{fixed(float64(r.Nodes), 0), string(r.Digest), fixed(float64(r.Discovery), 2)}
	for _, links := range r.Links {
		row = append(row, fixed(float64(links), 0))
	}
	return append(row, fixed(float64(r.P50), 1), fixed(float64(r.Max), 1),
		fixed(float64(r.Memory)/1e6, 2), fixed(100*float64(r.CPU), 3), fixed(float64(r.Bytes), 0))
}

// timedWrites is how many writes are timed, by as many nodes as there are.
const timedWrites = 20

// measureReal starts real nodes, lets each of them write, and measures them: at rest, and then at work.
func (o scaleOptions) measureReal(ctx context.Context, digest digestKind) (r realResult, err error) {
	nodes, d := o.real, o.duration
	r = realResult{Case: "real", Nodes: nodes, Digest: digest}
	before, begin := liveBytes(), time.Now()
	f, err := gather(ctx, nodes, digest)
	defer func() { err = errors.Join(err, f.close()) }()
	if err != nil {
		return r, err
	}
	if err := f.all(ctx, "know all others", func(c competitor) bool { return c.peers() == nodes-1 }); err != nil {
		return r, err
	}
	r.Discovery = number(time.Since(begin).Seconds())
	if _, err := f.spread(ctx, nodes, 0); err != nil {
		return r, err
	}
	if err := rest(ctx, d); err != nil {
		return r, err
	}
	for _, writers := range writerCounts(o.maxWriters(nodes)) {
		stop := func() error { return nil }
		if writers == 0 {
			if stop, err = startProfile(o.profile); err != nil {
				return r, err
			}
		}
		l, err := f.load(ctx, writers, d)
		if err = errors.Join(err, stop()); err != nil {
			return r, err
		}
		l.Digest, l.Memory = digest, number((liveBytes()-before)/float64(nodes))
		r.loads = append(r.loads, l)
	}
	r.CPU, r.Bytes, r.Memory = r.loads[0].CPU, r.loads[0].Bytes, r.loads[0].Memory
	times, err := f.spread(ctx, timedWrites, d/100)
	if err != nil {
		return r, err
	}
	r.P50, r.Max = number(quantile(times, .5)), number(slices.Max(times))
	var links []int
	for _, c := range f {
		links = append(links, c.(*scuttlebuttNode).node.Status().Links)
	}
	slices.Sort(links)
	r.Links = [3]int{links[0], links[nodes/2], links[nodes-1]}
	return r, nil
}

// load measures the cluster for a while, in which so many nodes write once a second. It does not time the
// writes: to look for them would take more processor time than they do.
func (f fleet) load(ctx context.Context, writers int, d time.Duration) (loadResult, error) {
	r := loadResult{Case: "real load", Nodes: len(f), Writers: writers, P50: none, P99: none, Max: none}
	keys := f[0].size()
	cpu, sent, begin := cpuSeconds(), f.traffic(), time.Now()
	for at, node := range writeSchedule(writers, len(f), d) {
		if err := rest(ctx, at-time.Since(begin)); err != nil {
			return r, err
		}
		if err := f[node].put(ctx, fmt.Sprint(keys), make([]byte, 100)); err != nil {
			return r, err
		}
		keys++
	}
	if err := rest(ctx, d-time.Since(begin)); err != nil {
		return r, err
	}
	err := f.all(ctx, "have all writes", func(c competitor) bool { return c.size() == keys })
	r.setCosts(len(f), time.Since(begin), cpuSeconds()-cpu, sent, f.traffic())
	return r, err
}

// gather starts nodes: the first one, and then all others at once, which join it.
func gather(ctx context.Context, nodes int, digest digestKind) (fleet, error) {
	f, errs := make(fleet, nodes), make([]error, nodes)
	start := func(i int, join ...string) {
		if f[i], errs[i] = (network{}).open(ctx, fmt.Sprintf("node-%03d", i), join); errs[i] == nil {
			o := f[i].(*scuttlebuttNode)
			o.configure = func(c *gossip.Config) { c.Transport, c.WholeVectors = o.tr.Transport, digest == vectorDigest }
			errs[i] = o.begin(ctx)
		}
	}
	start(0)
	var all sync.WaitGroup
	for i := 1; i < nodes && errs[0] == nil; i++ {
		all.Go(func() { start(i, f[0].addr()) })
	}
	all.Wait()
	return slices.DeleteFunc(f, func(c competitor) bool { return c == nil }), errors.Join(errs...)
}

// all waits until something holds for all nodes.
func (f fleet) all(ctx context.Context, what string, ok func(c competitor) bool) error {
	for i, c := range f {
		if err := await(ctx, time.Minute, func() bool { return ok(c) }); err != nil {
			return fmt.Errorf("only the first %d of %d nodes %s: %w", i, len(f), what, err)
		}
	}
	return nil
}

// spread lets nodes write in turn, each after a pause, and returns how many milliseconds each write
// took until all nodes showed it.
func (f fleet) spread(ctx context.Context, writes int, pause time.Duration) (times []float64, err error) {
	for i := range writes {
		if err := rest(ctx, pause); err != nil {
			return nil, err
		}
		writer := f[i*len(f)/writes]
		key, begin := fmt.Sprint(writer.size()), time.Now() // a new key: it has all that there are
		if err := writer.put(ctx, key, make([]byte, 100)); err != nil {
			return nil, err
		}
		if err := f.all(ctx, "have a write", func(c competitor) bool { _, ok := c.get(key); return ok }); err != nil {
			return nil, err
		}
		times = append(times, float64(time.Since(begin))/float64(time.Millisecond))
	}
	return times, nil
}
