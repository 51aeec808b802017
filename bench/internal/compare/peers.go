package compare

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const ratiosHelp = `ratios compares this library with other systems on five axes: the time and the memory for a
new node to fetch all data, and the bytes, CPU time, and latency of a steady write load.

usage: peers ratios [flags]

Each ratio is the median over the runs, and is printed with its target.

`

const workloadsHelp = `workloads repeats the measurements of ratios with overwrites in random order, in a cluster
that has collected deletes, with struct values, and with a watch on every node.

usage: peers workloads [flags]

`

const (
	ourSystem = "scuttlebutt"
	// fetchPeer is the system that fetches are compared with. It is not measured under load, where
	// it loses writes.
	fetchPeer = "memberlist-tuned"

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
		defaults: options{n: 100_000, nodes: 8, rate: 4000, duration: 3 * time.Second, runs: 5},
		measure: func(ctx context.Context, o options, s cluster.System, emit func(result)) error {
			return o.measureVariant(ctx, s, "", emit)
		},
		summarize: func(w io.Writer, results []result) {
			printPeers(w, results)
			report.PrintTargets(w, ratioTargets(results))
		},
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
	return Command{
		name: "workloads", help: workloadsHelp, systems: withPeers(peers),
		defaults: options{n: 100_000, nodes: 8, rate: 4000, duration: 3 * time.Second},
		measure: func(ctx context.Context, o options, s cluster.System, emit func(result)) error {
			for _, w := range workloads {
				s.Variant = w.variant
				if err := o.measureVariant(ctx, s, w.name, emit); err != nil {
					return err
				}
			}
			return nil
		},
		summarize: printPeers,
	}
}

func withPeers(peers []cluster.System) cluster.Systems {
	chosen := slices.DeleteFunc(cluster.Builtin(), func(s cluster.System) bool { return s.Name != ourSystem && s.Name != fetchPeer })
	return append(chosen, peers...)
}

// measureVariant measures a fetch and a write load, as far as they apply to the system and its
// variant. The suffix ends the names of the cases.
func (o options) measureVariant(ctx context.Context, s cluster.System, suffix string, emit func(result)) error {
	if !s.NeedsQuorum && !s.Variant.Random {
		pair := o
		pair.nodes = 2
		r, err := measureCatchup(ctx, pair, s)
		if err != nil {
			return fmt.Errorf("%s: fetch%s: %w", s.Name, suffix, err)
		}
		r.Case = "fetch" + suffix
		emit(r)
	}
	if s.Name == fetchPeer {
		return nil
	}
	keys := loadKeys
	if s.Variant.Random {
		keys = randomKeys
	}
	r, err := o.measureLoad(ctx, s, min(keys, o.n), o.rate)
	if err != nil {
		return fmt.Errorf("%s: load%s: %w", s.Name, suffix, err)
	}
	r.Case = "load" + suffix
	emit(r)
	return nil
}

// printPeers prints one table for fetches and one for loads, each ordered by case.
func printPeers(w io.Writer, results []result) {
	table := func(kind, title string, columns ...column) {
		var rows []result
		for _, load := range workloads {
			for _, r := range results {
				if r.Case == kind+load.name {
					rows = append(rows, r)
				}
			}
		}
		if len(rows) > 0 {
			printResults(w, title, columns, rows)
		}
	}
	table("fetch", "a new node fetches all keys (medians)", columnSeconds, columnPerRecord, columnCPU, columnHeap, columnPeakHeap)
	table("load", "every node writes (medians)", columnRate, columnP50, columnP99, columnWriteBytes, columnWriteCPU)
}

// ratioTargets compares this library with fetchPeer for the fetch, and with the best other system on
// each axis for the load.
func ratioTargets(results []result) []report.Target {
	target := func(name, kind, peer string, c column, limit float64) report.Target {
		return report.AtMost(name+" ÷ "+peer, medianRatio(results, kind, peer, c), limit, 2, "")
	}
	underLoad := func(name string, c column, limit float64) report.Target {
		best, worstRatio := "the best peer", math.Inf(-1)
		for _, r := range results {
			if q := medianRatio(results, "load", r.System, c); r.System != ourSystem && q > worstRatio {
				best, worstRatio = r.System, q
			}
		}
		return target(name, "load", best, c, limit)
	}
	return []report.Target{
		target("time to fetch", "fetch", fetchPeer, columnSeconds, 0.8),
		target("peak heap during the fetch", "fetch", fetchPeer, columnPeakHeap, 1),
		underLoad("bytes per write", columnWriteBytes, 1),
		underLoad("CPU time per write", columnWriteCPU, 0.7),
		underLoad("p99 until visible everywhere", columnP99, 0.6),
	}
}

// medianRatio returns the median ratio of this library's value to the peer's in the same run. It
// returns NaN if there is no run in which both converged.
func medianRatio(results []result, name, peer string, c column) float64 {
	var ratios []float64
	for _, ours := range results {
		if ours.Case != name || ours.System != ourSystem || !ours.Converged {
			continue
		}
		for _, r := range results {
			if r.Case == name && r.System == peer && r.Run == ours.Run && r.Converged {
				ratios = append(ratios, float64(c.value(ours)/c.value(r)))
			}
		}
	}
	return report.Quantile(ratios, 0.5)
}
