// Package wan implements the subcommands that run real nodes on modeled paths. The wan subcommand
// compares them with plain TCP, and reconcile measures the return of a node that was away.
//
// Each measurement runs in a world of its own (world.go): an in-memory network and a virtual clock.
// The baselines in tcp.go use the same network as the nodes.
//
// # Two zones on one line
//
// In the case named shared, two zones of four nodes share a line of 2 Mbit/s, with a round trip of
// 40 ms. The nodes of one zone take turns inserting records of 10 kB, which use 40% of the line.
// After 10 s, either the line is down for 20 s, or the load rises to twice the line's rate for
// 30 s. The steady load continues for another 90 s or 160 s, respectively. The nodes have the
// default configuration, apart from Config.Zone. The scenario is fixed: -quick, -nodes, and
// -duration do not change it. These are its figures:
//
//   - Staleness is the age of the oldest record that some far node lacks, found by calling Get and
//     comparing values every 100 ms. Age runs from when the write was due, so it includes any wait
//     for flow control.
//   - The time to recover runs from the end of the event until staleness stays within 1 s for the
//     rest of the run.
//   - Copies are all bytes sent to the far zone, divided by the bytes of the records that reached
//     all of its nodes. Both count from the end of the outage, or the start of the overload, until
//     recovery or the end of the run.
//   - Goodput is the bytes of the records that reached all far nodes during the overload, as a
//     share of the line's capacity.
//   - The ideal queue is the line's limit: a computed queue that sends each record once, in order,
//     at the line's rate, without overhead.
//
// The modeled network notices the end of an outage at once. TestZoneRecovers runs a similar
// scenario with real kv processes on shaped kernel sockets. It needs Linux, iproute2, and either
// root or unprivileged user namespaces:
//
//	go test -count=1 -tags system,soak ./examples/kv/e2e/faults -run '^TestZoneRecovers$' -v
package wan

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const help = `wan compares real nodes with plain TCP on modeled wide-area paths. It has six cases:

  far     A new node catches up over a long, fast path.
  thin    A new node catches up over a slow line.
  jitter  A node writes to a peer over a path whose round-trip time varies.
  slow    A node writes to a cluster in which one node is behind the slow line.
  zones   Nodes in three zones write, with and without Config.Zone.
  shared  Two zones share a line, and recover from an outage and an overload while writes continue.

A path is a round-trip time, or a range of them, and a rate in kbit, Mbit, or Gbit per second:
150ms,100Mbit or 80ms-120ms,1Gbit. Round-trip times range from 2ms to 10s. Above 5s, the nodes'
exchanges time out, so a case may not finish.

` + caveat + `
usage: bench wan [flags]

`

const caveat = `All times are virtual: they include the network and the timers, but no processor time.
Neither the nodes nor plain TCP pay for handshakes, slow start, or packet headers.
`

var allCases = []string{"far", "thin", "jitter", "slow", "zones", "shared"}

// options holds the validated flags.
type options struct {
	cases             []string
	far, thin, jitter path
	farMB, thinMB     float64
	nodes             int              // in all zones together
	zoneRTTs          [3]time.Duration // between zones a and b, a and c, and b and c
	duration          time.Duration    // of the measured writes
	seed              int64
	profile           string // file for a CPU profile, or empty
	chart             string // file for the chart of the shared case, or empty
	json              bool
	targets           bool
}

const (
	minMB, maxMB             = 0.001, 1000
	minNodes, maxNodes       = 6, 300
	minDuration, maxDuration = time.Second, 10 * time.Minute
)

func parseFlags(args []string, stdout io.Writer) (options, error) {
	const ms = time.Millisecond
	o := options{
		far:    path{150 * ms, 150 * ms, 100e6},
		thin:   path{50 * ms, 50 * ms, 1e6},
		jitter: path{80 * ms, 120 * ms, 100e6},
	}
	fs := flag.NewFlagSet("wan", flag.ContinueOnError)
	cases := fs.String("cases", strings.Join(allCases, ","), "comma-separated `names` of the cases to run")
	fs.Var(&o.far, "far", "`path` of the far case")
	fs.Var(&o.thin, "thin", "`path` of the thin and slow cases")
	fs.Var(&o.jitter, "jitter", "`path` of the jitter case, which is compared with a constant path of its longest round-trip time")
	fs.Float64Var(&o.farMB, "far-mb", 100, "`megabytes` of values in the far case, which every node holds in memory")
	fs.Float64Var(&o.thinMB, "thin-mb", 2, "`megabytes` of values in the thin case, which every node holds in memory")
	fs.IntVar(&o.nodes, "nodes", 48, "number of `nodes` in the zones case")
	rtts := fs.String("zone-rtts", "80ms,150ms,250ms", "round-trip `times` between zones a and b, a and c, and b and c")
	fs.DurationVar(&o.duration, "duration", 20*time.Second, "virtual `time` for which writes are measured")
	fs.Int64Var(&o.seed, "seed", 1, "`seed` for the network's delays and the nodes' random choices")
	fs.StringVar(&o.chart, "chart", "", "draw the staleness over time of the shared case in this SVG `file`")
	quick := fs.Bool("quick", false, "run a small version: defaults of -far-mb 10 -thin-mb 0.8 -nodes 18 -duration 2s")
	fs.StringVar(&o.profile, "cpuprofile", "", "write a CPU profile to this `file`")
	fs.BoolVar(&o.json, "json", false, "print one JSON object per result instead of tables")
	cli.TargetsFlag(fs, &o.targets)
	if err := cli.Parse(fs, args, help, stdout); err != nil {
		return o, err
	}
	if *quick {
		given := map[string]bool{}
		fs.Visit(func(f *flag.Flag) { given[f.Name] = true })
		if !given["far-mb"] {
			o.farMB = 10
		}
		if !given["thin-mb"] {
			o.thinMB = 0.8
		}
		if !given["nodes"] {
			o.nodes = 18
		}
		if !given["duration"] {
			o.duration = 2 * time.Second
		}
	}
	var err error
	if o.cases, err = parseNames(*cases, allCases); err != nil {
		return o, cli.Usagef("wan: -cases: %w", err)
	}
	list := strings.Split(*rtts, ",")
	if len(list) != len(o.zoneRTTs) {
		return o, cli.Usagef("wan: -zone-rtts: %q, want three comma-separated times", *rtts)
	}
	for i, s := range list {
		if o.zoneRTTs[i], err = parseRTT(s); err != nil {
			return o, cli.Usagef("wan: -zone-rtts: %w", err)
		}
	}
	switch {
	case o.chart != "" && !o.runs("shared"):
		return o, cli.Usagef("wan: -chart needs shared in -cases")
	case !(o.farMB >= minMB && o.farMB <= maxMB):
		return o, cli.Usagef("wan: -far-mb: %v, want %v to %v", o.farMB, minMB, maxMB)
	case !(o.thinMB >= minMB && o.thinMB <= maxMB):
		return o, cli.Usagef("wan: -thin-mb: %v, want %v to %v", o.thinMB, minMB, maxMB)
	case o.nodes < minNodes || o.nodes > maxNodes:
		return o, cli.Usagef("wan: -nodes: %d, want %d to %d", o.nodes, minNodes, maxNodes)
	case o.duration < minDuration || o.duration > maxDuration:
		return o, cli.Usagef("wan: -duration: %v, want %v to %v", o.duration, minDuration, maxDuration)
	}
	for _, c := range slices.Concat(o.jitterCases(), o.slowCases()) {
		if mb := float64(c.writes()) * writeValue / 1e6; mb > maxMB {
			return o, cli.Usagef("wan: %v on the path %v would write %.0f MB, want at most %d; lower -duration or the rate", o.duration, c.path, mb, maxMB)
		}
	}
	return o, nil
}

// parseNames parses a comma-separated list of known names, and drops repetitions.
func parseNames(list string, known []string) (names []string, err error) {
	for name := range strings.SplitSeq(list, ",") {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("%q, want a comma-separated list of %s", name, strings.Join(known, ", "))
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}

func (o options) runs(name string) bool { return slices.Contains(o.cases, name) }

// Run runs the wan subcommand.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	o, err := parseFlags(args, stdout)
	if err != nil {
		return err
	}
	stop, err := cli.StartProfile(o.profile)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()

	catchUps, err := measureAll(ctx, o.catchUpCases(), o.seed, stderr)
	if err != nil {
		return err
	}
	jitter, err := measureAll(ctx, o.jitterCases(), o.seed, stderr)
	if err != nil {
		return err
	}
	slow, err := measureAll(ctx, o.slowCases(), o.seed, stderr)
	if err != nil {
		return err
	}
	zones, err := measureAll(ctx, o.zoneCases(), o.seed, stderr)
	if err != nil {
		return err
	}
	shared, err := measureAll(ctx, o.sharedCases(), o.seed, stderr)
	if err != nil {
		return err
	}

	writes := slices.Concat(jitter, slow)
	if o.json {
		err = errors.Join(printJSON(stdout, catchUps), printJSON(stdout, writes), printJSON(stdout, zones), printJSON(stdout, shared))
	} else {
		fmt.Fprint(stdout, caveat, "\n")
		printTable(stdout, catchUpTable, catchUps)
		printTable(stdout, writeTable, writes)
		printTable(stdout, zoneTable, zones)
		printTable(stdout, sharedTable, shared)
		if o.targets {
			report.PrintTargets(stdout, slices.Concat(
				catchUpTargets(catchUps), jitterTargets(jitter), slowTargets(slow), o.zoneTargets(zones), sharedTargets(shared)))
		}
	}

	if err != nil || o.chart == "" {
		return err
	}
	return os.WriteFile(o.chart, drawStaleness(shared), 0o644)
}

// A measurement produces one row of a table.
type measurement[R any] interface {
	fmt.Stringer
	measure(ctx context.Context, seed int64) (R, error)
}

// measureAll runs the measurements in order, and names each one on stderr.
func measureAll[R any, M measurement[R]](ctx context.Context, list []M, seed int64, stderr io.Writer) ([]R, error) {
	var results []R
	for _, m := range list {
		fmt.Fprintf(stderr, "wan: %v\n", m)
		r, err := m.measure(ctx, seed)
		if err != nil {
			return nil, fmt.Errorf("wan: %v: %w", m, err)
		}
		results = append(results, r)
	}
	return results, nil
}

// printTable prints the results as rows of t, or nothing if there are none.
func printTable[R interface{ row() []string }](w io.Writer, t report.Table, results []R) {
	if len(results) == 0 {
		return
	}
	for _, r := range results {
		t.Add(r.row()...)
	}
	t.Print(w)
}

// printJSON prints each result as one line of JSON.
func printJSON[R any](w io.Writer, results []R) error {
	for _, r := range results {
		if err := json.NewEncoder(w).Encode(r); err != nil {
			return err
		}
	}
	return nil
}
