// Package versus implements the subcommand that compares the working tree with earlier releases.
package versus

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/checkout"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/versus/probe"
)

const help = `versus runs the main benchmarks of earlier releases and of the working tree in alternation.
It prints the working tree's cost divided by each release's, so a ratio below 1 is a gain.

usage: bench versus [flags]

Run it in a git clone of the repository. The benchmarks are catchup, live, hot, struct, edit,
start, attach, and TYPE/insert, TYPE/overwrite, TYPE/read, and TYPE/memory for the types Map,
Set, Register, and Counter. VALUE/write and VALUE/read use a Map of structs: ring has an enum and
a long slice, login has UUIDs, and rules has fields of type any.

The workloads flags, cache, queue, and registry each run a cluster for 20 virtual minutes with
load (NAME/busy), and then for 20 without (NAME/idle). Their sizes and rates grow with -n.

`

const (
	minKeys   = 100
	maxKeys   = 10_000_000
	maxRounds = 1000

	// workloadRounds is the default number of rounds for a workload, each of which takes seconds.
	workloadRounds = 3
)

// options holds the validated flags.
type options struct {
	releases []string     // empty means all
	cases    []probe.Case // each with only the selected benchmarks
	keys     int
	rounds   int // 0 means until [report.Enough], or workloadRounds
	json     bool
}

func parse(args []string, stdout io.Writer) (options, error) {
	var o options
	fs := flag.NewFlagSet("versus", flag.ContinueOnError)
	fs.Func("release", "comma-separated `commits` to compare with (default: the releases in "+releasesFile+")", func(s string) error {
		o.releases = append(o.releases, strings.Split(s, ",")...)
		if slices.Contains(o.releases, "") {
			return errors.New("empty commit")
		}
		return nil
	})
	run := fs.String("run", "", "run only the benchmarks whose names match this `regexp`")
	fs.IntVar(&o.keys, "n", 200_000, "number of `keys`, which must fit in memory")
	fs.IntVar(&o.rounds, "rounds", 0, "number of `times` to run each benchmark (default: "+report.EnoughHelp+"; "+strconv.Itoa(workloadRounds)+" for a workload)")
	fs.BoolVar(&o.json, "json", false, "print one JSON object per release, benchmark, and metric instead of tables")
	if err := cli.Parse(fs, args, help, stdout); err != nil {
		return o, err
	}
	pattern, err := regexp.Compile(*run)
	if err != nil {
		return o, cli.Usagef("versus: -run: %w", err)
	}
	for _, c := range probe.Cases {
		c.Benchmarks = slices.DeleteFunc(slices.Clone(c.Benchmarks), func(name string) bool { return !pattern.MatchString(name) })
		if len(c.Benchmarks) > 0 {
			o.cases = append(o.cases, c)
		}
	}
	switch {
	case len(o.cases) == 0:
		return o, cli.Usagef("versus: -run: no benchmark matches %q (see bench versus -h)", *run)
	case o.keys < minKeys || o.keys > maxKeys:
		return o, cli.Usagef("versus: -n: %d, want %d to %d", o.keys, minKeys, maxKeys)
	case cli.Given(fs, "rounds") && (o.rounds < 1 || o.rounds > maxRounds):
		return o, cli.Usagef("versus: -rounds: %d, want 1 to %d", o.rounds, maxRounds)
	}
	return o, nil
}

// Run runs the versus subcommand.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parse(args, stdout)
	if err != nil {
		return err
	}
	if err := o.run(ctx, stdout, stderr); err != nil {
		return fmt.Errorf("versus: %w", err)
	}
	return nil
}

func (o options) run(ctx context.Context, stdout, stderr io.Writer) (err error) {
	repo, err := checkout.Find(ctx, ".", probeDir)
	if err != nil {
		return err
	}
	releases, err := findReleases(ctx, repo, o.releases, stderr)
	if err != nil {
		return err
	}
	tmp, err := os.MkdirTemp("", "bench-versus-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	if tmp, err = filepath.Abs(tmp); err != nil {
		return err
	}
	sides, err := buildSides(ctx, repo, releases, tmp, stderr)
	if err != nil {
		return err
	}
	if err := o.alternate(sides, stderr); err != nil {
		return err
	}
	return o.print(stdout, sides[0], sides[1:])
}

// A side is the working tree or a release.
type side struct {
	name    string
	measure func(caseName string, keys int) (probe.Results, error)
	rounds  []probe.Results
}

// buildSides builds the probe in tmp, first for the working tree and then for each release.
func buildSides(ctx context.Context, repo checkout.Repository, releases []release, tmp string, progress io.Writer) ([]*side, error) {
	var sides []*side
	for i, r := range slices.Concat([]release{{name: "the working tree"}}, releases) {
		fmt.Fprintf(progress, "versus: building %s\n", r.name)
		tree := string(repo)
		if r.commit != "" {
			tree = filepath.Join(tmp, "source"+strconv.Itoa(i))
			if err := repo.Extract(ctx, r.commit, probeDir, tree); err != nil {
				return nil, fmt.Errorf("extracting %s: %w", r.name, err)
			}
		}
		program, err := build(ctx, tree, tmp, "probe"+strconv.Itoa(i))
		if err != nil {
			return nil, fmt.Errorf("building %s: %w", r.name, err)
		}
		sides = append(sides, &side{name: r.name, measure: func(caseName string, keys int) (probe.Results, error) {
			return runProbe(ctx, program, tmp, caseName, keys)
		}})
	}
	return sides, nil
}

// runProbe runs one case in a new process, with a new directory in tmp.
func runProbe(ctx context.Context, program, tmp, caseName string, keys int) (results probe.Results, err error) {
	dir, err := os.MkdirTemp(tmp, "data")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	out, err := checkout.Output(checkout.Command(ctx, tmp, program, caseName, strconv.Itoa(keys), dir))
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(out, &results)
	return results, err
}

// alternate measures all rounds. The sides take turns at each case, and their order is reversed from
// one round to the next, so that a drift in the machine's speed affects them equally.
// A case drops out when it has had enough rounds.
func (o options) alternate(sides []*side, progress io.Writer) error {
	order := slices.Clone(sides)
	cases := slices.Clone(o.cases)
	spent := map[string]time.Duration{}
	for round := 1; len(cases) > 0; round++ {
		for _, s := range sides {
			s.rounds = append(s.rounds, probe.Results{})
		}
		for _, c := range cases {
			fmt.Fprintf(progress, "versus: round %d, %s\n", round, c.Name)
			begin := time.Now()
			for _, s := range order {
				results, err := s.measure(c.Name, o.keys)
				if err != nil {
					return fmt.Errorf("%s in %s: %w", c.Name, s.name, err)
				}
				maps.Copy(s.rounds[round-1], results)
			}
			spent[c.Name] += time.Since(begin)
		}
		slices.Reverse(order)
		cases = slices.DeleteFunc(cases, func(c probe.Case) bool {
			if o.rounds > 0 {
				return round == o.rounds
			}
			if c.IsWorkload() {
				return round == workloadRounds
			}
			return report.Enough(round, len(sides), spent[c.Name], timeRatios(sides[0], sides[1:], c))
		})
	}
	return nil
}
