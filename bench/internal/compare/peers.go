package compare

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const ratiosHelp = `ratios compares this library with other systems on five axes: the time and the memory for a
new node to fetch all data, and the bytes, CPU time, and latency of a steady write load.
It also measures the fetch with a watch, and on one core.

usage: peers ratios [flags]

Each ratio is the median over the runs, and is printed with a 95% confidence interval.

`

const workloadsHelp = `workloads repeats the measurements of ratios with overwrites in random order, in a cluster
that has collected deletes, with struct values, and with a watch on every node.

usage: peers workloads [flags]

`

const (
	ourSystem = "scuttlebutt"
	// fetchPeer is the system that fetches are compared with.
	fetchPeer = "memberlist-tuned"
	// directPeer fetches in the same way as fetchPeer, so it is measured only under load.
	directPeer = "memberlist-direct"

	// loadKeys is the number of keys per node under load.
	loadKeys = 1000
	// randomKeys replaces loadKeys for random overwrites, so that the data of all nodes does not fit
	// in the processor's caches.
	randomKeys = 5000
)

// Ratios returns the ratios command, which compares this library with memberlist and the peers.
func Ratios(peers ...cluster.System) Command {
	return Command{
		name: "ratios", help: ratiosHelp, systems: withPeers(peers),
		defaults: options{n: 100_000, nodes: 8, rate: 4000, duration: 3 * time.Second},
		series: []series{
			fetchSeries("", cluster.Variant{}),
			fetchSeries(", watches", cluster.Variant{Watch: true}),
			fetchSeries(", one core", cluster.Variant{OneCore: true}),
			loadSeries("", cluster.Variant{}),
		},
		tables: peerTables,
	}
}

// workloads lists the cases of the workloads command.
var workloads = []struct {
	name    string
	variant cluster.Variant
}{
	{"", cluster.Variant{}},
	{", random order", cluster.Variant{Random: true}},
	{", collected deletes", cluster.Variant{Aged: true}},
	{", structs", cluster.Variant{Structs: true}},
	{", watches", cluster.Variant{Watch: true}},
}

// Workloads returns the workloads command, which compares the same systems as [Ratios].
func Workloads(peers ...cluster.System) Command {
	var all []series
	for _, w := range workloads {
		all = append(all, fetchSeries(w.name, w.variant), loadSeries(w.name, w.variant))
	}
	return Command{
		name: "workloads", help: workloadsHelp, systems: withPeers(peers),
		defaults: options{n: 100_000, nodes: 8, rate: 4000, duration: 3 * time.Second},
		series:   all,
		tables:   peerTables,
	}
}

func withPeers(peers []cluster.System) cluster.Systems {
	chosen := slices.DeleteFunc(cluster.Builtin(), func(s cluster.System) bool { return s.Name == "memberlist" })
	return append(chosen, peers...)
}

// fetchSeries measures what the catchup command does with two nodes. The suffix ends the name of the case.
func fetchSeries(suffix string, v cluster.Variant) series {
	return series{
		ratios: []column{columnSeconds, columnCPU, columnPeakHeap},
		skip:   func(s cluster.System) bool { return s.NeedsQuorum || v.Random || s.Name == directPeer },
		measure: func(ctx context.Context, o options, s cluster.System, emit func(result)) error {
			s.Variant = v
			r, err := o.fetch(ctx, s, 2)
			if err != nil {
				return fmt.Errorf("fetch%s: %w", suffix, err)
			}
			r.Case = "fetch" + suffix
			emit(r)
			return nil
		},
	}
}

// loadSeries measures what the latency command does. The suffix ends the name of the case.
func loadSeries(suffix string, v cluster.Variant) series {
	keys := loadKeys
	if v.Random {
		keys = randomKeys
	}
	return series{
		ratios: []column{columnWriteBytes, columnWriteCPU, columnP99},
		measure: func(ctx context.Context, o options, s cluster.System, emit func(result)) error {
			s.Variant = v
			r, err := o.load(ctx, s, min(keys, o.n), o.rate)
			if err != nil {
				return fmt.Errorf("load%s: %w", suffix, err)
			}
			r.Case = "load" + suffix
			emit(r)
			return nil
		},
	}
}

// ratioTargets compares this library with fetchPeer for the fetch, and with the best other system on
// each axis for the load.
func ratioTargets(ratios []ratio) []report.Target {
	const best = "the best peer"
	target := func(name, peer string, c column, limit float64) report.Target {
		label, worst := peer, math.NaN()
		for _, r := range ratios {
			isPlain := r.caseName == "fetch" || r.caseName == "load"
			if isPlain && r.column == c.header && (peer == best || peer == r.peer) && (math.IsNaN(worst) || r.estimate.Median > worst) {
				label, worst = r.peer, r.estimate.Median
			}
		}
		return report.AtMost(name+" ÷ "+label, worst, limit, 2, "")
	}
	return []report.Target{
		target("time to fetch", fetchPeer, columnSeconds, 0.8),
		target("peak heap during the fetch", fetchPeer, columnPeakHeap, 1),
		target("bytes per write", best, columnWriteBytes, 1),
		target("CPU time per write", best, columnWriteCPU, 0.7),
		target("p99 until visible everywhere", best, columnP99, 0.6),
	}
}
