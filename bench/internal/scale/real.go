package scale

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// A realResult holds the measurements of a real cluster whose nodes all started at once.
type realResult struct {
	Case          string        `json:"case"` // "real"
	Nodes         int           `json:"nodes"`
	Digest        digestKind    `json:"digest"`
	Discovery     report.Number `json:"known_s"` // from the first start until all nodes know each other
	Tags          bool          `json:"tags"`
	StartMessages report.Number `json:"start_messages_per_node"` // sent until then, without membership
	Links         [3]int        `json:"links"`                   // per node: minimum, median, and maximum
	P50           report.Number `json:"p50_ms"`                  // from a write until all nodes show it
	Max           report.Number `json:"max_ms"`
	Memory        report.Number `json:"memory_bytes_per_node"` // live objects and stacks, when idle
	CPU           report.Number `json:"cpu_per_node"`          // CPU seconds per second, when idle
	Bytes         report.Number `json:"bytes_per_s_per_node"`  // written to sockets, when idle

	loads []realLoadResult
}

var realTable = report.Table{
	Title: "A cluster of real nodes in one process\n" +
		"Discovery runs from a simultaneous start until every node knows all others. Latency runs until all nodes show a write,\n" +
		fmt.Sprintf("for %d writes, one at a time, in an otherwise idle cluster.", timedWrites),
	Header: []string{"nodes", "digest", "discovery (s)", "messages per node until then", "links per node: min", "median", "max", "write latency (ms): median", "max"},
}

func (r realResult) row() []string {
	row := []string{report.Fixed(r.Nodes, 0), string(r.Digest), report.Fixed(r.Discovery, 2), report.Fixed(r.StartMessages, 0)}
	for _, links := range r.Links {
		row = append(row, report.Fixed(links, 0))
	}
	return append(row, report.Fixed(r.P50, 1), report.Fixed(r.Max, 1))
}

// A realLoadResult is the cost of a load on real nodes, which may be unable to keep up with it.
type realLoadResult struct {
	loadResult
	Overrun report.Number `json:"overrun_s"` // from the end of the schedule until all nodes have all writes
}

func (r realLoadResult) row() []string { return append(r.costs(), report.Fixed(r.Overrun, 2)) }

func (o options) realLoadTable() report.Table {
	title := "Mean cost per real node, while each writer writes once per second\n" +
		"Bytes include membership, but not IP, UDP, or TCP headers. Overrun is the time after the load until all nodes had all writes.\n" +
		"Its costs count toward the load. A long overrun means that the nodes did not keep up."
	if period := pushPullPeriod(o.real); o.duration%period != 0 {
		title += fmt.Sprintf("\nNodes exchange their member lists every %v, which this run may miss. To count that cost, use -rest %[1]v.", period)
	}
	return report.Table{Title: title, Header: slices.Concat(costHeader, []string{"overrun (s)"})}
}

// pushPullPeriod returns the default time between a node's exchanges of the full member list.
// memberlist adds one interval for each doubling of the cluster beyond 32 nodes.
func pushPullPeriod(nodes int) time.Duration {
	doublings := bits.Len(uint(nodes-1) / 32)
	return time.Duration(1+doublings) * 30 * time.Second
}

// timedWrites is the number of writes whose latency is measured.
const timedWrites = 20

// measureReal starts real nodes, makes each write once, and measures the cluster under each load.
func (o options) measureReal(ctx context.Context, digest digestKind) (r realResult, err error) {
	n, d := o.real, o.duration
	r = realResult{Case: "real", Nodes: n, Digest: digest, Tags: o.tags}
	before, begin := liveBytes(), time.Now()
	nodes, err := cluster.StartAll(ctx, n, func(c *gossip.Config) {
		c.WholeVectors = digest == vectorDigest
		if o.tags {
			c.Tags = map[string]string{"host": c.Name}
		}
	})
	defer func() { err = errors.Join(err, nodes.Close()) }()
	if err != nil {
		return r, err
	}
	if err := awaitDiscovery(ctx, n, func(i int) int { return o.knownBy(nodes[i]) }); err != nil {
		return r, err
	}
	r.Discovery = report.Number(time.Since(begin).Seconds())
	r.StartMessages = report.Number(nodes.Traffic().Messages) / report.Number(n)

	if _, err := timeWrites(ctx, nodes, n, 0); err != nil {
		return r, err
	}
	if err := cluster.Sleep(ctx, o.settle); err != nil {
		return r, err
	}
	for _, writers := range writerCounts(o.maxWriters(n)) {
		stop := func() error { return nil }
		if writers == 0 {
			if stop, err = cli.StartProfile(o.profile); err != nil {
				return r, err
			}
		}
		l, err := measureLoad(ctx, nodes, writers, d)
		if err = errors.Join(err, stop()); err != nil {
			return r, err
		}
		l.Digest, l.Memory = digest, report.Number((liveBytes()-before)/float64(n))
		r.loads = append(r.loads, l)
	}
	r.CPU = r.loads[0].CPU
	r.Bytes = r.loads[0].Bytes
	r.Memory = r.loads[0].Memory
	times, err := timeWrites(ctx, nodes, timedWrites, d/100)
	if err != nil {
		return r, err
	}
	r.P50, r.Max = report.Number(report.Quantile(times, .5)), report.Number(slices.Max(times))
	var links []int
	for _, c := range nodes {
		links = append(links, c.(*cluster.ScuttlebuttNode).Links())
	}
	slices.Sort(links)
	r.Links = [3]int{links[0], links[n/2], links[n-1]}
	return r, verify(nodes)
}

// knownBy returns the number of members that a node has discovered, including itself.
func (o options) knownBy(c cluster.Node) int {
	if o.tags {
		return min(c.Peers()+1, c.(*cluster.ScuttlebuttNode).Tagged())
	}
	return c.Peers() + 1
}

// discoveryPoll is the time between two polls of a node's members. Each poll copies the member
// list, so faster polling would take CPU time from the starting nodes.
const discoveryPoll = 10 * time.Millisecond

// awaitDiscovery waits until known returns the number of nodes for each of them. Starting many
// nodes on few cores can be arbitrarily slow, so awaitDiscovery gives up only after a period in
// which the total has not grown. That period includes an exchange of member lists.
func awaitDiscovery(ctx context.Context, nodes int, known func(node int) int) error {
	period := 2 * pushPullPeriod(nodes)
	checked := time.Now()
	best := 0
	for complete := 0; complete < nodes; {
		if known(complete) == nodes {
			complete++
			continue
		}
		if err := cluster.Sleep(ctx, discoveryPoll); err != nil {
			return err
		}
		if time.Since(checked) < period {
			continue
		}

		total := 0
		for i := range nodes {
			total += known(i)
		}
		if total <= best {
			return fmt.Errorf("discovery has not advanced for %v: node %d knows %d of %d members", period, complete, known(complete), nodes)
		}
		best = total
		checked = time.Now()
	}
	return nil
}

// valueOf returns the 100-byte value of a key.
func valueOf(key string) []byte { return fmt.Appendf(nil, "%100s", key) }

// verify checks all values on all nodes. The keys are consecutive numbers.
func verify(nodes cluster.Nodes) error {
	for i := range nodes[0].Len() {
		key := fmt.Sprint(i)
		want := valueOf(key)
		for j, c := range nodes {
			if got, _ := c.Get(key); !bytes.Equal(got, want) {
				return fmt.Errorf("node %d has the wrong value for key %s", j, key)
			}
		}
	}
	return nil
}

// measureLoad measures the cluster for the duration d while the given number of nodes write once
// per second. It does not measure latency, because polling would use more CPU time than the writes.
func measureLoad(ctx context.Context, nodes cluster.Nodes, writers int, d time.Duration) (r realLoadResult, err error) {
	r.loadResult = loadResult{Case: "real load", Nodes: len(nodes), Writers: writers, P50: report.Missing, P99: report.Missing, Max: report.Missing}
	keys := nodes[0].Len()
	cpu := cluster.CPUSeconds()
	sent := nodes.Traffic()
	begin := time.Now()
	for at, node := range writeSchedule(writers, len(nodes), d) {
		if err := cluster.Sleep(ctx, at-time.Since(begin)); err != nil {
			return r, err
		}
		if err := nodes[node].Put(ctx, fmt.Sprint(keys), valueOf(fmt.Sprint(keys))); err != nil {
			return r, err
		}
		keys++
	}
	if err := cluster.Sleep(ctx, d-time.Since(begin)); err != nil {
		return r, err
	}
	err = awaitAll(ctx, nodes, "have all writes", func(c cluster.Node) bool { return c.Len() == keys })
	r.Overrun = report.Number((time.Since(begin) - d).Seconds())
	// Dividing by the elapsed time would make a load look cheaper the further the nodes fall behind.
	r.setCosts(len(nodes), d, cluster.CPUSeconds()-cpu, sent, nodes.Traffic())
	return r, err
}

// awaitAll waits until ok returns true for every node.
func awaitAll(ctx context.Context, nodes cluster.Nodes, condition string, ok func(c cluster.Node) bool) error {
	for i, c := range nodes {
		if err := cluster.Await(ctx, time.Minute, func() bool { return ok(c) }); err != nil {
			return fmt.Errorf("only the first %d of %d nodes %s: %w", i, len(nodes), condition, err)
		}
	}
	return nil
}

// timeWrites makes the nodes write in turn, with a pause before each write. It returns the
// milliseconds until each write was visible on all nodes.
func timeWrites(ctx context.Context, nodes cluster.Nodes, writes int, pause time.Duration) (times []float64, err error) {
	for i := range writes {
		if err := cluster.Sleep(ctx, pause); err != nil {
			return nil, err
		}
		writer := nodes[i*len(nodes)/writes]
		key, begin := fmt.Sprint(writer.Len()), time.Now() // a new key, because the writer has all existing ones
		if err := writer.Put(ctx, key, valueOf(key)); err != nil {
			return nil, err
		}
		if err := awaitAll(ctx, nodes, "have a write", func(c cluster.Node) bool { _, ok := c.Get(key); return ok }); err != nil {
			return nil, err
		}
		times = append(times, report.Milliseconds(time.Since(begin)))
	}
	return times, nil
}
