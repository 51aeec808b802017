package network

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// BenchmarkBesideCatchUp measures how a catch-up of a million keys affects the latency of other
// writes. Three nodes each write 100 times a second, and the benchmark records the age of each
// write when it reaches the other two. It compares the 99th percentiles of three phases: a second
// with nothing else running (alone), a catch-up from one of the three nodes (beside), and an equal
// catch-up in a separate cluster (busy), which shows the effect of the processor load alone.
func BenchmarkBesideCatchUp(b *testing.B) {
	const (
		keys  = 1_000_000
		turns = 5
	)
	c := startBusyCluster(b, keys)
	elsewhere := c.startSource(keys)
	for b.Loop() {
		var alone, beside, busy []time.Duration
		for range turns {
			alone = append(alone, c.ages(func() { time.Sleep(time.Second) })...) // the length of the phase
			beside = append(beside, c.ages(func() { c.runNewcomer(keys, c.nodes[0].Addr()) })...)
			busy = append(busy, c.ages(func() { c.runNewcomer(keys, elsewhere) })...)
		}
		b.ReportMetric(p99(alone).Seconds()*1e3, "ms/p99-alone")
		b.ReportMetric(p99(beside).Seconds()*1e3, "ms/p99-beside")
		b.ReportMetric(p99(busy).Seconds()*1e3, "ms/p99-busy")
		b.ReportMetric(float64(p99(beside))/float64(p99(alone)), "beside/alone")
		b.ReportMetric(float64(p99(beside))/float64(p99(busy)), "beside/busy")
		b.ReportMetric(0, "ns/op")
	}
}

// A busyCluster is three nodes that write constantly.
type busyCluster struct {
	b        *testing.B
	nodes    []*benchNode
	children int // number of processes started

	mu   sync.Mutex
	seen []time.Duration // ages of writes on arrival
}

// startBusyCluster starts the nodes with the given number of keys.
func startBusyCluster(b *testing.B, keys int) *busyCluster {
	c := &busyCluster{b: b}
	opts := []fixture.Option{flowOff}
	for i := range 3 {
		n := attachData(b, fixture.ListenBare(b, fmt.Sprint("node-", i), opts...))
		if i == 0 {
			n.fill(b, keys, prefixedKey("data"))
		}
		poll(5*time.Millisecond, func() bool { return n.data.Len() >= keys })
		c.nodes, opts = append(c.nodes, n), append(opts, fixture.Join(n.Node))
	}
	var loops sync.WaitGroup
	ctx, stop := context.WithCancel(b.Context())
	b.Cleanup(func() { stop(); loops.Wait() })
	for i := range c.nodes {
		loops.Go(func() { c.write(ctx, i) })
		loops.Go(func() { c.watch(ctx, i) })
	}
	return c
}

// runNewcomer starts a node in a child process, and returns when it has fetched all keys from an
// address.
func (c *busyCluster) runNewcomer(keys int, from string) {
	cmd := c.command(keys, from)
	if out, err := cmd.CombinedOutput(); err != nil {
		c.b.Fatalf("newcomer: %v: %s", err, out)
	}
}

// startSource starts a lone node with the given number of keys in a child process, and returns its
// address.
func (c *busyCluster) startSource(keys int) string {
	cmd := c.command(keys, "-")
	in, err1 := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	fixture.Must(c.b, errors.Join(err1, err2, cmd.Start()))
	c.b.Cleanup(func() { in.Close(); cmd.Wait() })
	var addr string
	if _, err := fmt.Fscanln(out, &addr); err != nil {
		c.b.Fatal(err)
	}
	return addr
}

// command returns a command for runNewcomer; see newcomerEnv. The process has the idle scheduling
// policy, because a real new node would have its own processors. A high nice value is not enough:
// the process would keep a processor until its time slice ends.
func (c *busyCluster) command(keys int, from string) *exec.Cmd {
	c.children++
	cmd := exec.CommandContext(c.b.Context(), "chrt", "-i", "0", os.Args[0])
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=newcomer-%d %s %d", newcomerEnv, c.children, from, keys))
	return cmd
}

// write keeps setting one of a node's ten keys to the current time.
func (c *busyCluster) write(ctx context.Context, node int) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for i := 0; ; i++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		at, _ := time.Now().MarshalBinary()
		if err := c.nodes[node].data.Set(ctx, fmt.Sprintf("live/%d/%d", node, i%10), at); err != nil && ctx.Err() == nil {
			c.b.Error(err)
			return
		}
	}
}

// watch records the age of other nodes' writes when they arrive.
func (c *busyCluster) watch(ctx context.Context, node int) {
	own := c.nodes[node].Name
	for change := range c.nodes[node].data.Watch(ctx, model.WatchConfig{Prefix: "live/"}) {
		var at time.Time
		if change.Replica.Node == own || at.UnmarshalBinary(change.Value) != nil {
			continue
		}
		c.mu.Lock()
		c.seen = append(c.seen, time.Since(at))
		c.mu.Unlock()
	}
}

// ages returns the ages of the writes that arrive while a function runs.
func (c *busyCluster) ages(during func()) []time.Duration {
	c.mu.Lock()
	c.seen = nil
	c.mu.Unlock()
	during()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.seen) == 0 {
		c.b.Fatal("no write arrived")
	}
	return c.seen
}

func p99(ages []time.Duration) time.Duration {
	slices.Sort(ages)
	return ages[len(ages)*99/100]
}

// newcomerEnv selects a child process with the arguments "name address keys". It joins the address,
// and exits when it has that many keys in the space "map". If the address is "-", it writes the
// keys itself, prints its own address, and exits at the end of its input.
const newcomerEnv = "GOSSIP_TEST_NEWCOMER"

func runNewcomer(what string) error {
	var name, addr string
	var keys int
	if _, err := fmt.Sscan(what, &name, &addr, &keys); err != nil {
		return fmt.Errorf("%s=%q: %w", newcomerEnv, what, err)
	}
	c := gossip.Config{Name: name, Bind: "127.0.0.1:0", Flow: gossip.FlowOff}
	if addr != "-" {
		c.Join = []string{addr}
	}
	n, err := gossip.Start(context.Background(), c)
	if err != nil {
		return err
	}
	defer n.Close()
	var m model.Map[[]byte]
	if err := n.Attach("map", &m); err != nil {
		return err
	}
	if addr == "-" {
		return runSource(n, &m, keys)
	}
	for m.Len() < keys {
		select {
		case <-n.Done():
			return n.Err()
		case <-time.After(5 * time.Millisecond):
		}
	}
	return nil
}

// runSource fills a map, prints the node's address, and waits for the end of the input.
func runSource(n *gossip.Node, m *model.Map[[]byte], keys int) error {
	for k := range keys {
		if err := m.Set(context.Background(), fmt.Sprintf("data/%015d", k), make([]byte, 100)); err != nil {
			return err
		}
	}
	fmt.Println(n.Status().Addr)
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}
