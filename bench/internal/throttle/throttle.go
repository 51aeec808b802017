// Package throttle implements the throttle subcommand, which overloads a real cluster with and
// without flow control.
//
// The command turns off live updates, and makes exchanges so small that they are the bottleneck.
// Every write has its own key. With flow control, every node writes as fast as it may. Without it,
// each writes at -rate, by default three times the capacity. Flow control makes writers wait, so
// staleness is reported both since a write was accepted, and since it was due at -rate.
package throttle

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const help = `throttle overloads a real cluster on loopback sockets that has a small exchange budget. It
runs twice: with flow control, where every node writes as fast as it is allowed, and without.

usage: bench throttle [flags]

Without flow control, unrestricted writers would exhaust memory, so each node writes -rate
times per second. By default that is still more than the cluster can replicate.

Every second it prints the write rate, its fairness (Jain's index), the number of updates
that nodes are missing, and the age of the oldest missing update. A final table compares the
runs, and also counts the time that writes wait for flow control.

`

// options holds the validated flags.
type options struct {
	nodes    int
	duration time.Duration // of each run
	budget   int           // in bytes
	interval time.Duration
	value    int     // size in bytes
	rate     float64 // writes per second per node in the run without flow control
	targets  bool
}

const (
	minDuration = 3 * time.Second // each third of a run needs at least one sample
	maxNodes    = 100
	maxValue    = 1 << 16
	// overloadFactor is the default -rate as a multiple of the capacity.
	overloadFactor = 3
)

func parseFlags(args []string, stdout io.Writer) (options, error) {
	var o options
	fs := flag.NewFlagSet("throttle", flag.ContinueOnError)
	fs.IntVar(&o.nodes, "nodes", 8, "number of `nodes`")
	fs.DurationVar(&o.duration, "duration", 30*time.Second, "length of each of the two runs")
	fs.IntVar(&o.budget, "budget", 4096, "`bytes` of updates that an exchange may carry in each direction")
	fs.DurationVar(&o.interval, "interval", 250*time.Millisecond, "time between a node's gossip rounds")
	fs.IntVar(&o.value, "value", 64, "size of each value in `bytes`")
	fs.Float64Var(&o.rate, "rate", 0, "`writes` per second per node in the run without flow control (default: three times the exchange capacity)")
	cli.TargetsFlag(fs, &o.targets)
	if err := cli.Parse(fs, args, help, stdout); err != nil {
		return o, err
	}
	invalid := func(format string, args ...any) (options, error) {
		return o, cli.Usagef("throttle: "+format, args...)
	}
	switch {
	case o.nodes < 2 || o.nodes > maxNodes:
		return invalid("-nodes: %d, want 2 to %d", o.nodes, maxNodes)
	case o.duration < minDuration:
		return invalid("-duration: %v, want at least %v", o.duration, minDuration)
	case o.budget < 1:
		return invalid("-budget: %d bytes, want at least 1", o.budget)
	case o.interval < time.Millisecond || o.interval > o.duration/minRounds:
		return invalid("-interval: %v, want 1ms to a %dth of -duration", o.interval, minRounds)
	case o.value < 0 || o.value > maxValue:
		return invalid("-value: %d bytes, want 0 to %d", o.value, maxValue)
	case o.rate < 0 || o.rate != o.rate || o.rate > 1e6:
		return invalid("-rate: %v, want 0 to 1,000,000 writes per second", o.rate)
	}
	if o.rate == 0 {
		o.rate = overloadFactor * o.capacity()
	}
	return o, nil
}

// minRounds is the minimum number of gossip rounds in a run.
const minRounds = 10

// capacity returns the highest write rate per node that exchanges can carry: 2·budget / ((N−1)·T),
// where the budget is in updates and T is the gossip interval.
func (o options) capacity() float64 {
	perExchange := max(float64(o.budget)/float64(o.updateSize()), 1) // an exchange always carries at least one update
	return 2 * perExchange / (float64(o.nodes-1) * o.interval.Seconds())
}

// updateSize returns the number of bytes that one more update adds to a message.
func (o options) updateSize() int {
	r := clock.Replica{Node: "n0", Epoch: 1}
	var updates []*model.Update
	for i := range 2 {
		updates = append(updates, &model.Update{
			Replica: r, Version: clock.Version(i + 1),
			Time: clock.TimestampOf(time.Unix(1, 0).Add(time.Duration(i) * o.interval)), Space: space,
			Key: []byte(keyOf(0, 1000)), Value: make([]byte, o.value),
		})
	}
	size := func(n int) int {
		b := message.Batch{Replica: r, Through: clock.Version(n), Updates: updates[:n]}
		return wire.New(cluster.Name).Size(&message.Message{Kind: message.Push, From: r, Batches: []message.Batch{b}})
	}
	return size(2) - size(1)
}

// Run runs the throttle subcommand.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parseFlags(args, stdout)
	if err != nil {
		return err
	}
	fmt.Fprintf(stdout, "%d nodes, a round every %v, %d bytes per direction: capacity for about %s writes per second per node\n\n",
		o.nodes, o.interval, o.budget, report.Fixed(o.capacity(), 1))
	fmt.Fprint(stdout, legend)
	var runs []*runResult
	for _, flow := range []bool{true, false} {
		if flow {
			fmt.Fprintln(stdout, "With flow control: every node writes as fast as it is allowed")
		} else {
			fmt.Fprintf(stdout, "Without flow control: every node writes %s times per second\n", report.Fixed(o.rate, 1))
		}
		run, err := o.run(ctx, flow, stdout)
		if err != nil {
			return err
		}
		fmt.Fprint(stdout, "writes/s of each node in the last third:")
		for _, rate := range run.accepted() {
			fmt.Fprintf(stdout, " %s", report.Fixed(rate, 1))
		}
		fmt.Fprint(stdout, "\n\n")
		runs = append(runs, run)
	}
	o.summary(runs[0], runs[1]).Print(stdout)
	if o.targets {
		report.PrintTargets(stdout, targets(runs[0], runs[1]))
	}
	return nil
}

// A runResult holds one run, with one value per second.
type runResult struct {
	writes [][]float64 // by second and node
	p99    []float64   // staleness in seconds
	last   sample      // at the end of the run
}

// summary compares the runs under the same demand. Flow control moves the backlog from the cluster to
// the writers, which only the time since a write was due can show.
func (o options) summary(with, without *runResult) *report.Table {
	t := &report.Table{
		Title: fmt.Sprintf("Both runs, for an application that has %s writes due per second on each node\n", report.Fixed(o.rate, 1)) +
			"Rates are means per writer over the whole run. Staleness is that of the worst pair of nodes at the end.",
		Header: []string{"flow control", "accepted writes/s", "delivered writes/s", "staleness since accepted (s)", "staleness since due (s)"},
	}
	add := func(name string, r *runResult) {
		seconds := r.last.at.Seconds()
		t.Add(name, report.Fixed(r.last.accepted/seconds, 1), report.Fixed(r.last.delivered/seconds, 1),
			report.Fixed(slices.Max(r.last.stale), 2), report.Fixed(r.last.overdue.Seconds(), 2))
	}
	add("on", with)
	add("off", without)
	return t
}

// thirds returns the mean of p99 in the second and in the last third. The first third of a run is a warm-up.
func (r *runResult) thirds() (second, last float64) {
	n := len(r.p99) / 3
	return report.Mean(r.p99[n : 2*n]), report.Mean(r.p99[len(r.p99)-n:])
}

// accepted returns each node's writes per second in the last third.
func (r *runResult) accepted() []float64 {
	last := r.writes[len(r.writes)-len(r.writes)/3:]
	rates := make([]float64, len(r.writes[0]))
	for _, writes := range last {
		for i, n := range writes {
			rates[i] += n / float64(len(last))
		}
	}
	return rates
}

// Staleness is noisy, because it is the maximum of only a few values. It counts as growing only if
// it exceeds noiseFactor times its earlier value plus noiseFloor.
const (
	noiseFactor = 1.25
	noiseFloor  = 0.25 // in seconds
)

// targets evaluates the runs with and without flow control.
func targets(with, without *runResult) []report.Target {
	second, last := with.thirds()
	before, after := without.thirds()
	return []report.Target{
		report.AtMost("with flow control: p99 staleness in the last third", last, noiseFactor*second+noiseFloor, 2, " s"),
		report.AtLeast("with flow control: Jain's index in the last third", report.Jain(with.accepted()), 0.95, 3, ""),
		{
			Name: "without: p99 staleness grows", Got: report.Fixed(before, 2) + " s in the second third, " + report.Fixed(after, 2) + " s in the last",
			Want: "more than noise", Met: after > noiseFactor*before+noiseFloor,
		},
	}
}

const legend = `Fairness is Jain's index of the nodes' write rates, where 1 means equal. The backlog is the mean number of
accepted writes that a node lacks. Staleness is the age of the oldest write that one node has accepted and
another lacks, over all pairs of nodes. It excludes the time that a write waits to be accepted.

`

// header labels the columns of printSecond.
const header = "second  writes/s per node: mean   lowest  highest  fairness   backlog  staleness (s): median     p99     max"

// printSecond prints one second of a run.
func printSecond(w io.Writer, second int, writes []float64, missing float64, stale []float64) {
	fmt.Fprintf(w, "%6d  %23s %8s %8s  %8.2f  %8s  %21s %7s %7s\n", second,
		report.Fixed(report.Mean(writes), 1), report.Fixed(slices.Min(writes), 1), report.Fixed(slices.Max(writes), 1), report.Jain(writes), report.Fixed(missing, 0),
		report.Fixed(report.Quantile(stale, 0.5), 2), report.Fixed(report.Quantile(stale, 0.99), 2), report.Fixed(report.Quantile(stale, 1), 2))
}

const (
	space            = "slots"
	sampleInterval   = 100 * time.Millisecond // between samples of the maps
	joinPollInterval = 20 * time.Millisecond  // between checks that all nodes have joined
)

// keyOf returns the key of a node's i-th write. Each write has its own key, so the backlog never
// shrinks by being overwritten.
func keyOf(node, i int) string { return strconv.Itoa(node) + "/" + strconv.Itoa(i) }

// A loadedCluster is a running cluster and the record of its writes.
type loadedCluster struct {
	nodes []*gossip.Node
	maps  []*model.Map[string]
	value string         // of every write
	rate  float64        // writes that are due per second on each node
	shown map[[2]int]int // by reader and writer, the number of consecutive writes that sample has found
	begin time.Time

	mu      sync.Mutex
	written [][]time.Duration // for each node, the times of its writes since begin, in version order
}

// run starts a cluster, and measures it while all nodes write.
func (o options) run(ctx context.Context, flow bool, stdout io.Writer) (*runResult, error) {
	c, err := o.start(ctx, flow)
	if err != nil {
		return nil, errors.Join(err, c.close())
	}
	writing, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	failed := make(chan error, len(c.nodes))
	c.begin = time.Now()
	for i := range c.nodes {
		wg.Go(func() {
			if err := c.write(writing, i, flow); err != nil {
				failed <- err
				stop()
			}
		})
	}
	r := c.measure(writing, int(o.duration/time.Second), stdout)
	stop()
	wg.Wait()
	close(failed)
	return r, errors.Join(<-failed, ctx.Err(), c.close())
}

// start starts the nodes on free ports and waits until they know each other. The caller must close
// the cluster even if there is an error.
func (o options) start(ctx context.Context, flow bool) (*loadedCluster, error) {
	c := &loadedCluster{
		value:   strings.Repeat("v", o.value),
		rate:    o.rate,
		shown:   map[[2]int]int{},
		written: make([][]time.Duration, o.nodes),
	}
	var join []string
	for i := range o.nodes {
		node, err := gossip.Start(ctx, o.config(i, join, flow))
		if err != nil {
			return c, err
		}
		m := new(model.Map[string])
		c.nodes, c.maps = append(c.nodes, node), append(c.maps, m)
		if err := node.Attach(space, m); err != nil {
			return c, err
		}
		join = append(join, node.Status().Addr)
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.JoinTimeout)
	defer cancel()
	// Flow control does not limit a node before its first exchange, so wait for that too.
	notReady := func(n *gossip.Node) bool {
		s := n.Status()
		awaitsExchange := flow && math.IsInf(s.Rates.Maximum, 1)
		return s.Peers < o.nodes-1 || awaitsExchange
	}
	for slices.ContainsFunc(c.nodes, notReady) {
		if err := cluster.Sleep(ctx, joinPollInterval); err != nil {
			return c, fmt.Errorf("throttle: the %d nodes did not all discover each other: %w", o.nodes, err)
		}
	}
	return c, nil
}

// config returns the configuration of the i-th node. The gossip interval is fixed, so that the
// capacity is known.
func (o options) config(i int, join []string, flow bool) gossip.Config {
	control := gossip.FlowOff
	if flow {
		control = gossip.FlowQuota
	}
	return gossip.Config{
		Name: fmt.Sprintf("n%d", i), Cluster: cluster.Name, Bind: "127.0.0.1:0", Join: join, Seed: int64(i + 1), Flow: control,
		Interval: o.interval, MinInterval: o.interval, MaxInterval: o.interval, Budget: o.budget, RoundsOnly: true, // live updates would bypass the budget
	}
}

// due returns the time since c.begin at which a node's n-th write is due.
func (c *loadedCluster) due(n int) time.Duration {
	return time.Duration(float64(n) / c.rate * float64(time.Second))
}

// write makes node i write until ctx is done: as fast as flow control allows, or else at c.rate.
func (c *loadedCluster) write(ctx context.Context, i int, flow bool) error {
	for n := 0; ctx.Err() == nil; n++ {
		if !flow {
			due := c.begin.Add(c.due(n))
			if cluster.Sleep(ctx, time.Until(due)) != nil {
				return nil
			}
		}
		switch err := c.maps[i].Set(ctx, keyOf(i, n), c.value); {
		case err == nil:
			c.mu.Lock()
			c.written[i] = append(c.written[i], time.Since(c.begin))
			c.mu.Unlock()
		case ctx.Err() == nil:
			return fmt.Errorf("throttle: n%d: %w", i, err)
		}
	}
	return nil
}

// measure prints a line for each of the given seconds. It returns early only if ctx is done.
func (c *loadedCluster) measure(ctx context.Context, seconds int, stdout io.Writer) *runResult {
	fmt.Fprintln(stdout, header)
	r := new(runResult)
	before := make([]int, len(c.nodes))
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()
	for second := 1; second <= seconds; second++ {
		var stale []float64
		end := c.begin.Add(time.Duration(second) * time.Second)
		for now := c.begin; now.Before(end); {
			select {
			case now = <-ticker.C:
			case <-ctx.Done():
				return r
			}
			r.last = c.sample(time.Since(c.begin), c.shows)
			stale = append(stale, r.last.stale...)
		}
		writes := make([]float64, len(c.nodes))
		c.mu.Lock()
		for i := range writes {
			n := len(c.written[i])
			writes[i], before[i] = float64(n-before[i]), n
		}
		c.mu.Unlock()
		printSecond(stdout, second, writes, r.last.missing, stale)
		r.writes = append(r.writes, writes)
		r.p99 = append(r.p99, report.Quantile(stale, 0.99))
	}
	return r
}

// A sample is the progress of replication at one time.
type sample struct {
	at        time.Duration // since the run began
	stale     []float64     // for each pair of nodes, the seconds since the oldest missing write was accepted
	overdue   time.Duration // the longest time since a missing write was due, or was accepted if that is earlier
	missing   float64       // mean number of accepted writes that a node lacks
	accepted  float64       // mean number of writes per writer
	delivered float64       // mean number of one writer's writes that another node shows
}

// shows reports whether a reader's map has a writer's n-th write.
func (c *loadedCluster) shows(reader, writer, n int) bool {
	value, ok := c.maps[reader].Get(keyOf(writer, n))
	return ok && value == c.value
}

// sample compares the writes that each node shows with those that the others have accepted.
func (c *loadedCluster) sample(now time.Duration, shows func(reader, writer, n int) bool) sample {
	c.mu.Lock()
	written := slices.Clone(c.written)
	c.mu.Unlock()
	s := sample{at: now}
	nodes := float64(len(written))
	for writer, times := range written {
		s.accepted += float64(len(times)) / nodes
		for reader := range written {
			if reader == writer {
				continue
			}
			pair := [2]int{reader, writer}
			have := c.shown[pair]
			for have < len(times) && shows(reader, writer, have) {
				have++
			}
			c.shown[pair] = have

			var age time.Duration
			if have < len(times) {
				age = max(0, now-times[have])
			}
			s.stale = append(s.stale, age.Seconds())
			s.overdue = max(s.overdue, age, now-c.due(have))
			s.missing += float64(len(times)-have) / nodes
			s.delivered += float64(have) / (nodes * (nodes - 1))
		}
	}
	return s
}

// close stops all nodes.
func (c *loadedCluster) close() error {
	var errs []error
	for _, n := range c.nodes {
		errs = append(errs, cluster.Discard(n))
	}
	return errors.Join(errs...)
}
