package scale

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	settleTimeout = 2 * time.Minute
	// settledRatio is how far above its idle footprint a cluster may be, and still count as settled.
	settledRatio = 1.25
	sampleEvery  = 250 * time.Millisecond
)

// An overloadResult describes how a real cluster recovers from one disturbance. The counts are per
// node. Both ends of each connection are in this process.
type overloadResult struct {
	Case            string        `json:"case"` // "overload"
	Disturbance     string        `json:"disturbance"`
	Nodes           int           `json:"nodes"`
	Settle          report.Number `json:"settle_s"` // from the end of the disturbance; missing after settleTimeout
	PeakDescriptors report.Number `json:"peak_descriptors_per_node"`
	PeakGoroutines  report.Number `json:"peak_goroutines_per_node"`
	Descriptors     report.Number `json:"descriptors_per_node"`
	Goroutines      report.Number `json:"goroutines_per_node"`
}

var overloadTable = report.Table{
	Title: "Recovery of real nodes in one process, after a disturbance ends\n" +
		"The cluster has settled when every node is synced, has all peers, and shows a new write, and file descriptors and goroutines\n" +
		fmt.Sprintf("are near their idle counts. This is checked every %v. A dash means that it did not settle within %v.", sampleEvery, settleTimeout),
	Header: []string{"nodes", "disturbance", "settled after (s)", "peak per node: descriptors", "goroutines", "final per node: descriptors", "goroutines"},
}

func (r overloadResult) row() []string {
	return []string{
		report.Fixed(r.Nodes, 0), r.Disturbance, report.Fixed(r.Settle, 1), report.Fixed(r.PeakDescriptors, 1), report.Fixed(r.PeakGoroutines, 1),
		report.Fixed(r.Descriptors, 1), report.Fixed(r.Goroutines, 1),
	}
}

// A footprint is what this process holds, per node.
type footprint struct{ descriptors, goroutines report.Number }

// A fleet is a cluster of nodes with the default configuration. The first node is the seed.
type fleet []*member

// A member is a node of a fleet.
type member struct {
	node   *gossip.Node
	probes model.Map[bool] // has a key for each recovery
}

// startMember starts the i-th node. The caller must close a non-nil member, even after an error.
func startMember(ctx context.Context, i int, seeds []string) (*member, error) {
	node, err := gossip.Start(ctx, gossip.Config{Name: fmt.Sprintf("node-%03d", i), Bind: "127.0.0.1:0", Join: seeds})
	if err != nil {
		return nil, err
	}
	m := &member{node: node}
	return m, node.Attach("probes", &m.probes)
}

func (f fleet) footprint() footprint {
	open, _ := os.ReadDir("/dev/fd") // empty if the process has run out of descriptors
	return footprint{report.Number(len(open)) / report.Number(len(f)), report.Number(runtime.NumGoroutine()) / report.Number(len(f))}
}

// restart crashes the nodes from the given index on, if they run, and starts them at once on new ports.
func (f fleet) restart(ctx context.Context, from int) error {
	f[from:].close()
	errs := make([]error, len(f))
	start := func(i int, seeds ...string) {
		f[i], errs[i] = startMember(ctx, i, seeds)
	}
	if from == 0 {
		start(0)
		if errs[0] != nil {
			return errs[0]
		}
	}
	var all sync.WaitGroup
	for i := max(from, 1); i < len(f); i++ {
		all.Go(func() { start(i, f[0].node.Status().Addr) })
	}
	all.Wait()
	return errors.Join(errs...)
}

func (f fleet) close() {
	for i, n := range f {
		if n != nil {
			_ = n.node.Close() // the nodes store nothing
			f[i] = nil
		}
	}
}

// isComplete reports whether every node is synced, has all others as peers, and shows the probe.
// The status alone is not enough, because it may date from before the disturbance.
func (f fleet) isComplete(probe string) bool {
	return !slices.ContainsFunc(f, func(m *member) bool {
		s := m.node.Status()
		_, shown := m.probes.Get(probe)
		return !s.Synced || s.Peers != len(f)-1 || !shown
	})
}

// measureOverload disturbs a real cluster in several ways, one after another.
func (o options) measureOverload(ctx context.Context, progress io.Writer) ([]overloadResult, error) {
	f := make(fleet, o.real)
	defer f.close()
	var results []overloadResult
	var idle footprint
	for _, c := range []struct {
		name    string
		disturb func() error
	}{
		{"none", func() error {
			if err := f.restart(ctx, 0); err != nil {
				return err
			}
			err := cluster.Sleep(ctx, o.duration)
			idle = f.footprint()
			return err
		}},
		{"CPU shortage", func() error { return cluster.Starve(ctx, o.overload) }},
		{"pause", func() error { return suspend(o.overload) }},
		{"half crash and restart", func() error { return f.restart(ctx, len(f)/2) }},
		{"start during a CPU shortage", func() error {
			f.close()
			starved := make(chan error, 1)
			go func() { starved <- cluster.Starve(ctx, o.overload) }()
			return errors.Join(f.restart(ctx, 0), <-starved)
		}},
	} {
		fmt.Fprintf(progress, "scale: %d real nodes, disturbance: %s\n", len(f), c.name)
		r, err := f.measureRecovery(ctx, c.disturb, &idle)
		if err != nil {
			return nil, fmt.Errorf("scale: %s: %w", c.name, err)
		}
		r.Disturbance = c.name
		results = append(results, r)
	}
	return results, nil
}

// measureRecovery runs disturb, and waits until the cluster is complete and close to its idle footprint.
func (f fleet) measureRecovery(ctx context.Context, disturb func() error, idle *footprint) (overloadResult, error) {
	r := overloadResult{Case: "overload", Nodes: len(f), Settle: report.Missing}
	sample := func() {
		now := f.footprint()
		r.Descriptors, r.Goroutines = now.descriptors, now.goroutines
		r.PeakDescriptors, r.PeakGoroutines = max(r.PeakDescriptors, now.descriptors), max(r.PeakGoroutines, now.goroutines)
	}
	ended := make(chan error, 1)
	go func() { ended <- disturb() }()
	for running := true; running; sample() {
		select {
		case err := <-ended:
			running = false
			if err != nil {
				return r, err
			}
		case <-time.After(sampleEvery):
		}
	}
	begin := time.Now()
	probe := begin.String()
	writing, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	if err := f[0].probes.Set(writing, probe, true); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return r, err
	}
	for time.Since(begin) < settleTimeout {
		if err := cluster.Sleep(ctx, sampleEvery); err != nil {
			return r, err
		}
		sample()
		nearIdle := r.Descriptors <= settledRatio*idle.descriptors && r.Goroutines <= settledRatio*idle.goroutines
		if nearIdle && f.isComplete(probe) {
			r.Settle = report.Number(time.Since(begin).Seconds())
			break
		}
	}
	return r, nil
}

// suspend stops this process for d, as when a virtual machine is paused.
func suspend(d time.Duration) error {
	script := fmt.Sprintf("trap '' INT TERM; kill -STOP $PPID; sleep %.3f; kill -CONT $PPID", d.Seconds())
	return exec.CommandContext(context.Background(), "sh", "-c", script).Run() // only the script can resume this process
}
