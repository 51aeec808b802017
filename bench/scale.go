package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"runtime"
	"strconv"
	"strings"
	"time"
)

const scaleHelp = `scale measures the cost per node in a large cluster, in three steps:

  1. Two simulated nodes that know all members run exchanges: with nothing new, and with one
     of them missing a write from each of 1, 10, 100, or a tenth of the other nodes. Each
     exchange starts with cold CPU caches, as on an idle node.
  2. The whole simulated cluster runs: idle, with one writer, and with a tenth of the nodes
     writing.
  3. Real nodes start simultaneously on loopback sockets and run the same loads.

Each step is measured with sketches (rateless IBLTs) and with full version vectors.

In a simulated cluster of more than 2,000 nodes, only one node in 99 knows all members. The
others know their neighbors and the writers. Each writer takes about 1.4 KB on each node, or
14 GB with -nodes 10000 -writers 1000, so set GOMEMLIMIT for such a run.

usage: bench scale [flags]

`

// scaleOptions are the command line, checked.
type scaleOptions struct {
	sizes        []int  // of simulated clusters
	real         int    // nodes of the real cluster; 0: there is none
	writers      int    // under the heaviest load; 0: see writersOf
	profile      string // a file; "": none
	digests      []digestKind
	json         bool
	exchangeTime time.Duration // how long exchanges of one kind are measured, at least
	duration     time.Duration // how long the real cluster comes to rest, and then is measured
}

const (
	minSimulated, maxSimulated = 3, 20_000
	minReal, maxReal           = 2, 500
)

// parseScale reads the command line; help goes to stdout.
func parseScale(args []string, stdout io.Writer) (scaleOptions, error) {
	o := scaleOptions{exchangeTime: 2 * time.Second}
	fs := flag.NewFlagSet("scale", flag.ContinueOnError)
	sizes := fs.String("nodes", "100,1000", "comma-separated `sizes` of the simulated clusters")
	fs.IntVar(&o.real, "real", 50, "number of real `nodes`; 0 skips them")
	fs.DurationVar(&o.duration, "rest", 10*time.Second, "how long the real nodes settle, and how long each load is then measured")
	digests := fs.String("digests", "sketch,vector", "comma-separated digest `kinds` to measure: sketch, vector, or both")
	fs.IntVar(&o.writers, "writers", 0, "number of `nodes` that write under the heaviest load, capped at the cluster size; 0 means a tenth, or 20 in a cluster of more than 2,000")
	fs.StringVar(&o.profile, "cpuprofile", "", "write a CPU profile of the idle real nodes to this `file`; needs exactly one kind in -digests")
	quick := fs.Bool("quick", false, "run a small version: short measurements, and defaults of -nodes 10,100 -real 8 -rest 500ms")
	fs.BoolVar(&o.json, "json", false, "print one JSON object per result instead of tables")
	if err := parse(fs, args, scaleHelp, stdout); err != nil {
		return o, err
	}
	if *quick {
		given := map[string]bool{}
		fs.Visit(func(f *flag.Flag) { given[f.Name] = true })
		if !given["nodes"] {
			*sizes = "10,100"
		}
		if !given["real"] {
			o.real = 8
		}
		if !given["rest"] {
			o.duration = 500 * time.Millisecond
		}
		o.exchangeTime = 50 * time.Millisecond
	}
	for size := range strings.SplitSeq(*sizes, ",") {
		n, err := strconv.Atoi(size)
		if err != nil || n < minSimulated || n > maxSimulated {
			return o, usagef("scale: -nodes: %q, want a comma-separated list of numbers from %d to %d", size, minSimulated, maxSimulated)
		}
		o.sizes = append(o.sizes, n)
	}
	for name := range strings.SplitSeq(*digests, ",") {
		if d := digestKind(name); d != sketchDigest && d != vectorDigest {
			return o, usagef("scale: -digests: %q, want sketch, vector, or sketch,vector", name)
		}
		o.digests = append(o.digests, digestKind(name))
	}
	if o.real != 0 && (o.real < minReal || o.real > maxReal) {
		return o, usagef("scale: -real: %d, want %d to %d, or 0", o.real, minReal, maxReal)
	}
	if o.writers < 0 {
		return o, usagef("scale: -writers: %d, want 0 or more", o.writers)
	}
	if o.profile != "" && (o.real == 0 || len(o.digests) != 1) {
		return o, usagef("scale: -cpuprofile needs real nodes and exactly one kind in -digests")
	}
	if o.duration <= 0 {
		return o, usagef("scale: -rest: %v, want more than 0", o.duration)
	}
	return o, nil
}

// maxWriters returns how many of so many nodes write under the heaviest load.
func (o scaleOptions) maxWriters(nodes int) int {
	switch {
	case o.writers > 0:
		return min(o.writers, nodes)
	case nodes > maxFullMesh:
		return partialWriters
	}
	return max(1, nodes/10)
}

func runScale(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parseScale(args, stdout)
	if err != nil {
		return err
	}
	if err := o.runSimulated(ctx, stdout, stderr); err != nil || o.real == 0 {
		return err
	}
	var clusters []realResult
	var loads []loadResult
	for _, digest := range o.digests {
		fmt.Fprintf(stderr, "scale: %d real nodes, %s\n", o.real, digest)
		r, err := o.measureReal(ctx, digest)
		if err != nil {
			return err
		}
		clusters, loads = append(clusters, r), append(loads, r.loads...)
	}
	return errors.Join(
		printRows(stdout, o.json, text{title: "a cluster of real nodes in one process", head: realHeader}, clusters),
		printRows(stdout, o.json, text{title: "one of these real nodes, while some write once a second", head: loadHeader}, loads),
	)
}

// runSimulated measures the simulated clusters.
func (o scaleOptions) runSimulated(ctx context.Context, stdout, stderr io.Writer) error {
	var exchanges []exchangeResult
	var loads []loadResult
	for _, n := range o.sizes {
		for _, digest := range o.digests {
			fmt.Fprintf(stderr, "scale: %d simulated nodes, %s\n", n, digest)
			t, err := simulateExchanges(ctx, n, digest, o.exchangeTime)
			if err != nil {
				return err
			}
			l, err := simulateLoads(ctx, meshConfig{n, o.maxWriters(n), digest, n > maxFullMesh})
			if err != nil {
				return err
			}
			exchanges, loads = append(exchanges, t...), append(loads, l...)
		}
	}
	return errors.Join(
		printRows(stdout, o.json, text{title: "an exchange between two nodes of a simulated cluster", head: exchangeHeader}, exchanges),
		printRows(stdout, o.json, text{title: "a node of a whole simulated cluster, while some write once a second", head: loadHeader}, loads),
	)
}

// printRows writes results as a table, or each as a line of JSON.
func printRows[R interface{ row() []string }](w io.Writer, asJSON bool, t text, results []R) error {
	for _, r := range results {
		if !asJSON {
			t.add(r.row()...)
		} else if err := json.NewEncoder(w).Encode(r); err != nil {
			return err
		}
	}
	if !asJSON {
		t.write(w)
	}
	return nil
}

// liveBytes is the size of all objects in use, and of the stacks of goroutines.
func liveBytes() float64 {
	runtime.GC()
	runtime.GC() // what pools hold goes with the second one
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc + m.StackInuse)
}
