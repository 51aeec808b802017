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

// BenchmarkBesideCatchUp is what others notice of newcomers that fetch a million keys:
// three nodes write 100 times a second each, and what is measured is how old each write is
// when it shows at the other two; in turn for a second in which nothing else happens, for as
// long as a newcomer fetches everything from one of the three, and for as long as another one
// fetches as much in a cluster of its own, which shows what comes of the processors alone.
// The ratios are of the 99th percentiles.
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
			alone = append(alone, c.ages(func() { time.Sleep(time.Second) })...) // a while, not an event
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

// busyCluster are three nodes that write all the time.
type busyCluster struct {
	b        *testing.B
	nodes    []*benchNode
	children int // number of processes started

	mu   sync.Mutex
	seen []time.Duration // ages of writes when they showed
}

// startBusyCluster starts the nodes with so many keys.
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

// runNewcomer starts a node and returns when it has everything. It is a process of its own that
// gets what time the others leave: elsewhere newcomers have processors of their own. Being
// nice is not enough, for then it keeps a processor until its slice ends.
func (c *busyCluster) runNewcomer(keys int, from string) {
	cmd := c.command(keys, from)
	if out, err := cmd.CombinedOutput(); err != nil {
		c.b.Fatalf("newcomer: %v: %s", err, out)
	}
}

// startSource starts a node that knows none of the others and has as many keys, in a process like
// a newcomer's, and returns its address.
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

// command is a node outside: it fetches so many keys from a node, or has them ("-").
func (c *busyCluster) command(keys int, from string) *exec.Cmd {
	c.children++
	cmd := exec.CommandContext(c.b.Context(), "chrt", "-i", "0", os.Args[0])
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=newcomer-%d %s %d", newcomerEnv, c.children, from, keys))
	return cmd
}

// write sets one of ten keys of a node to the present time, again and again.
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

// watch notes how old the others' writes are when they show.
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

// ages returns how old writes are that show while something happens.
func (c *busyCluster) ages(happens func()) []time.Duration {
	c.mu.Lock()
	c.seen = nil
	c.mu.Unlock()
	happens()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.seen) == 0 {
		c.b.Fatal("no write shows")
	}
	return c.seen
}

func p99(ages []time.Duration) time.Duration {
	slices.Sort(ages)
	return ages[len(ages)*99/100]
}

// newcomerEnv names the variable that makes the test binary a node that joins a cluster,
// has fetched a number of keys of the space "map", and ends: "name address keys". With the
// address "-" it is one that has so many keys itself: it prints its address when it has, and
// ends with its input.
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
