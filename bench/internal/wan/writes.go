package wan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const (
	writeValue = 1000                  // size of each value, in bytes
	writeTick  = 10 * time.Millisecond // the writer sends a burst this often

	minJitterPercent = 80 // target for accepted writes, relative to a path without jitter
	minSlowPercent   = 95 // target for accepted writes, relative to those offered
)

// A writeCase is one writer in a cluster whose last node is behind a path.
type writeCase struct {
	name     string // "jitter" or "slow"
	path     path
	nodes    int
	offered  int // writes per second
	duration time.Duration
}

// offer returns the number of writes per second whose values take the given share of a path's rate.
func offer(p path, share float64) int { return max(1, int(share*float64(p.rate)/8/writeValue)) }

// jitterCases returns pairs of cases, without and with jitter, for a light load and for one that
// fills the path.
func (o options) jitterCases() (list []writeCase) {
	if !o.runs("jitter") {
		return nil
	}
	for _, share := range []float64{0.16, 1} {
		for _, p := range []path{o.jitter.steady(), o.jitter} {
			list = append(list, writeCase{"jitter", p, 2, offer(p, share), o.duration})
		}
	}
	return list
}

// slowCases returns cases that offer four times what the remote node can receive.
func (o options) slowCases() (list []writeCase) {
	if !o.runs("slow") {
		return nil
	}
	for _, nodes := range []int{3, 4} {
		list = append(list, writeCase{"slow", o.thin, nodes, offer(o.thin, 4), o.duration})
	}
	return list
}

func (c writeCase) String() string {
	return fmt.Sprintf("%s, %d nodes, %s writes/s, path %v", c.name, c.nodes, report.Fixed(c.offered, 0), c.path)
}

// offeredBy returns the number of writes that are offered in the first d.
func (c writeCase) offeredBy(d time.Duration) int {
	return int(int64(c.offered) * d.Milliseconds() / 1000)
}

// writes returns the number of writes that are offered in all.
func (c writeCase) writes() int { return c.offeredBy(c.duration) }

// A writeResult holds rates in records per second.
type writeResult struct {
	Case      string        `json:"case"`
	Path      string        `json:"path"`
	Nodes     int           `json:"nodes"`
	Offered   int           `json:"offered_per_s"`
	Accepted  report.Number `json:"accepted_per_s"`
	Delivered report.Number `json:"delivered_per_s"` // to all nodes, by the end of the writes
	TCP       report.Number `json:"tcp_per_s"`       // if all offered records are sent at once

	// Latency runs from when a write was due until all nodes show it. It is infinite for a skipped write.
	Latency latency `json:"latency"`
	// TCPDelivered and TCPLatency are measured like Delivered and Latency, with the same writer.
	TCPDelivered report.Number `json:"tcp_delivered_per_s"`
	TCPLatency   latency       `json:"tcp_latency"`
}

var writeTable = report.Table{
	Title: "One node writes values of 1 kB, and one node is behind the path\n" +
		"Delivered writes reached all nodes while the writer ran. Latency runs from when a write was due until all nodes show it.\n" +
		"A blocked writer skips writes, which count as infinitely late. TCP accepts all writes. A dash means that the backlog did not drain.",
	Header: []string{"path", "nodes", "writes/s: offered", "accepted", "delivered", "TCP delivered", "latency (ms): median", "p99", "TCP latency (ms): median", "p99"},
}

func (r writeResult) row() []string {
	return []string{
		r.Path, report.Fixed(r.Nodes, 0), report.Fixed(r.Offered, 0), report.Fixed(r.Accepted, 0), report.Fixed(r.Delivered, 0), report.Fixed(r.TCPDelivered, 0),
		report.Fixed(r.Latency.P50, 0), report.Fixed(r.Latency.P99, 0), report.Fixed(r.TCPLatency.P50, 0), report.Fixed(r.TCPLatency.P99, 0),
	}
}

// jitterTargets takes results in the order of jitterCases.
func jitterTargets(results []writeResult) (targets []report.Target) {
	for pair := range slices.Chunk(results, 2) {
		steady, varying := pair[0], pair[1]
		name := fmt.Sprintf("jitter, %s writes/s offered, accepted with ÷ without jitter", report.Fixed(steady.Offered, 0))
		targets = append(targets, report.AtLeast(name, float64(100*varying.Accepted/steady.Accepted), minJitterPercent, 0, " %"))
	}
	return targets
}

func slowTargets(results []writeResult) (targets []report.Target) {
	for _, r := range results {
		name := fmt.Sprintf("slow, %d nodes, accepted ÷ offered", r.Nodes)
		targets = append(targets, report.AtLeast(name, 100*float64(r.Accepted)/float64(r.Offered), minSlowPercent, 0, " %"))
	}
	return targets
}

func (c writeCase) measure(ctx context.Context, seed int64) (writeResult, error) {
	r := writeResult{Case: c.name, Path: c.path.String(), Nodes: c.nodes, Offered: c.offered}
	perSecond := func(n int, d time.Duration) report.Number { return report.Number(float64(n) / d.Seconds()) }
	tcp, err := plainTCP(ctx, seed, c.path, c.writes()*(keySize+writeValue))
	if err != nil {
		return r, err
	}
	r.TCP = perSecond(c.writes(), tcp.took)
	limit := drainLimit + 10*tcp.took
	baseline, err := c.run(ctx, seed, c.startTCP, limit)
	if err != nil {
		return r, err
	}
	r.TCPDelivered = perSecond(baseline.delivered, c.duration)
	r.TCPLatency = baseline.latency

	nodes, err := c.run(ctx, seed, c.startNodes, limit)
	r.Accepted = perSecond(nodes.accepted, c.duration)
	r.Delivered = perSecond(nodes.delivered, c.duration)
	r.Latency = nodes.latency
	return r, err
}

// A startFunc starts a system that reports to seen, and whose last node is behind the path.
type startFunc func(ctx context.Context, w *world, seen *arrivals) (writeFunc, error)

func (c writeCase) startNodes(ctx context.Context, w *world, seen *arrivals) (writeFunc, error) {
	if _, err := w.startLocal(ctx, c.nodes-1, c.path); err != nil {
		return nil, err
	}
	if _, err := w.start(ctx, remote, ""); err != nil {
		return nil, err
	}
	w.watch(ctx, seen.arrived)
	return w.set, nil
}

func (c writeCase) startTCP(_ context.Context, w *world, seen *arrivals) (writeFunc, error) {
	var names []string
	for i := range c.nodes - 1 {
		names = append(names, localName(i))
		w.connectRemote(localName(i), c.path)
	}
	mesh, err := startMesh(w, append(names, remote), direct, seen.arrived)
	return mesh.write, err
}

// A writeRun is the outcome of a case for one system.
type writeRun struct {
	accepted, delivered int     // by the end of the writes
	latency             latency // missing if the backlog did not drain
}

// run measures one system. After the last write, it waits up to limit for the backlog to drain.
func (c writeCase) run(ctx context.Context, seed int64, start startFunc, limit time.Duration) (writeRun, error) {
	return simulate(ctx, seed, func(ctx context.Context, w *world) (r writeRun, err error) {
		seen := newArrivals(c.nodes)
		write, err := start(ctx, w, seen)
		if err != nil {
			return r, err
		}
		if err := sleep(ctx, settleTime); err != nil {
			return r, err
		}
		spreads, err := c.write(ctx, write, seen)
		if err != nil {
			return r, err
		}
		r.accepted = len(spreads)
		r.delivered = r.accepted - seen.incomplete()
		if seen.await(ctx, limit) != nil {
			r.latency = latency{report.Missing, report.Missing, report.Missing}
			return r, ctx.Err()
		}
		var times []float64
		for _, s := range spreads {
			times = append(times, report.Milliseconds(s.everywhere))
		}
		r.latency = summarize(times, c.writes())
		return r, w.verify(r.accepted, writeValue)
	})
}

// write writes distinct keys for c.duration, and returns the accepted writes. It skips the ticks
// that pass while it is blocked. Making up for them later would hide the stall, because virtual time
// lets any number of writes pass in the instant in which flow control allows one.
func (c writeCase) write(ctx context.Context, write writeFunc, seen *arrivals) (accepted []*spread, err error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, c.duration)
	defer cancel()
	for tick := time.Duration(0); tick < c.duration && err == nil; {
		burst := c.offeredBy(min(tick+writeTick, c.duration)) - c.offeredBy(tick)
		for ; burst > 0; burst-- {
			i := len(accepted)
			s := seen.expect(0, key(i), began.Add(tick))
			err = write(ctx, 0, key(i), value(i, writeValue))
			if err != nil {
				seen.forget(key(i))
				break
			}
			accepted = append(accepted, s)
		}
		if err == nil {
			tick = time.Since(began).Truncate(writeTick) + writeTick
			err = sleep(ctx, tick-time.Since(began))
		}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = nil
	}
	return accepted, err
}
