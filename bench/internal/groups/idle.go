package groups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A footprint is the process's resource usage at one time. Sizes are in bytes, and NaN means unknown.
type footprint struct{ heap, stacks, goroutines, descriptors, disk float64 }

// measureFootprint returns the current footprint, with the disk space below dir.
func measureFootprint(dir string) (f footprint, err error) {
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	f = footprint{heap: float64(m.HeapAlloc), stacks: float64(m.StackInuse), goroutines: float64(runtime.NumGoroutine()), descriptors: math.NaN()}
	if open, err := os.ReadDir("/dev/fd"); err == nil {
		f.descriptors = float64(len(open))
	}
	err = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			f.disk += float64(allocated(info))
		} else if !errors.Is(err, fs.ErrNotExist) { // a store may have removed the file
			return err
		}
		return nil
	})
	return f, err
}

// idleResult is the cost of idle groups.
type idleResult struct {
	groups        int
	stored        bool
	before, after footprint // of all nodes, without and with the groups
	cpu           float64   // percent of a core, per node
	sent          float64   // bytes per second, per node
}

func (o options) measureIdle(ctx context.Context, count int, stored bool) (r idleResult, err error) {
	r = idleResult{groups: count, stored: stored}
	dir, err := os.MkdirTemp("", "bench-groups")
	if err != nil {
		return r, err
	}
	all, err := startNodes(ctx, dir, nil)
	defer func() { err = errors.Join(err, all.close(), os.RemoveAll(dir)) }()
	if err != nil {
		return r, err
	}
	if r.before, err = measureFootprint(dir); err != nil {
		return r, err
	}
	fmt.Fprintf(o.progress, "groups: joining %s\n", r.subject())
	joining := time.Now()
	if err := all.populate(ctx, count, group.Config{Stored: stored}); err != nil {
		return r, err
	}
	fmt.Fprintf(o.progress, "groups: joined in %.1f s; settling for %v, and then measuring for %v\n", time.Since(joining).Seconds(), o.settle, o.duration)
	if err := cluster.Sleep(ctx, o.settle); err != nil {
		return r, err
	}

	stopProfile, err := cli.StartProfile(o.cpuProfile)
	if err != nil {
		return r, err
	}
	begin := time.Now()
	cpu := cluster.CPUSeconds()
	sent := all.sent()
	err = cluster.Sleep(ctx, o.duration)
	nodeSeconds := time.Since(begin).Seconds() * nodeCount
	r.cpu, r.sent = 100*(cluster.CPUSeconds()-cpu)/nodeSeconds, float64(all.sent()-sent)/nodeSeconds
	if err = errors.Join(err, stopProfile()); err != nil {
		return r, err
	}
	r.after, err = measureFootprint(dir)
	if err != nil || o.memProfile == "" {
		return r, err
	}
	var profile bytes.Buffer
	return r, errors.Join(pprof.WriteHeapProfile(&profile), os.WriteFile(o.memProfile, profile.Bytes(), 0o600))
}

// populate makes all nodes holders of count groups with one key each.
func (all nodes) populate(ctx context.Context, count int, cfg group.Config) (err error) {
	data := make([][]model.Map[[]byte], len(all))
	for i, n := range all {
		if data[i], err = n.join(ctx, count, cfg); err != nil {
			return err
		}
		if err := all.awaitHolders(ctx, count, i+1); err != nil {
			return err
		}
	}
	for i := range count {
		if err := data[i%len(all)][i].Set(ctx, "key", []byte("value")); err != nil {
			return err
		}
	}
	for i := range all {
		if err := awaitKeys(ctx, data[i], 1); err != nil {
			return err
		}
	}
	return nil
}

func (r idleResult) subject() string {
	if r.stored {
		return report.Fixed(r.groups, 0) + " stored groups"
	}
	return report.Fixed(r.groups, 0) + " groups in memory"
}

// perGroup returns the resources that one group adds to one node.
func (r idleResult) perGroup() footprint {
	a := r.after
	b := r.before
	copies := float64(r.groups * nodeCount)
	return footprint{
		heap: (a.heap - b.heap) / copies, stacks: (a.stacks - b.stacks) / copies, goroutines: (a.goroutines - b.goroutines) / copies,
		descriptors: (a.descriptors - b.descriptors) / copies, disk: (a.disk - b.disk) / copies,
	}
}

func (r idleResult) table() *report.Table {
	t := &report.Table{
		Title:  r.subject() + ", idle, with three members and one key each\nTraffic excludes IP, UDP, and TCP headers.",
		Header: []string{"resource", "total per node", "added per group and node"},
	}
	all, one := r.after, r.perGroup()
	add := func(name string, all, one float64) { t.Add(name, report.Fixed(all/nodeCount, 0), report.Fixed(one, 1)) }
	add("live heap (KiB)", all.heap/1024, one.heap/1024)
	add("stacks (KiB)", all.stacks/1024, one.stacks/1024)
	add("goroutines", all.goroutines, one.goroutines)
	add("file descriptors", all.descriptors, one.descriptors)
	if r.stored {
		add("disk (KiB)", all.disk/1024, one.disk/1024)
	}
	t.Add("CPU (% of a core)", report.Fixed(r.cpu, 2), "")
	t.Add("traffic sent (KB/s)", report.Fixed(r.sent/1000, 1), "")
	return t
}

// targets returns the targets that this system can measure.
func (r idleResult) targets() (targets []report.Target) {
	add := func(name string, got, limit float64, decimals int, unit string) {
		if !math.IsNaN(got) {
			targets = append(targets, report.AtMost(name, got, limit, decimals, unit))
		}
	}
	// Counts are rounded, because the connections that all groups share add a fraction to each.
	one := r.perGroup()
	if r.stored {
		add("disk per stored group", one.disk/1024, 256, 0, " KiB")
		add("file descriptors per stored group", math.Round(one.descriptors), 3, 0, "")
		return targets
	}
	add("heap and stacks per idle group", (one.heap+one.stacks)/1024, 110, 0, " KiB")
	add("goroutines per idle group", math.Round(one.goroutines), 10, 0, "")
	add("CPU of an idle node with "+r.subject(), r.cpu, 3, 1, " % of a core")
	add("traffic of an idle node with "+r.subject(), r.sent/1000, 15, 1, " KB/s")
	return targets
}
