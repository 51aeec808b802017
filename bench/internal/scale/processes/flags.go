package processes

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
)

const (
	minNodes, maxNodes = 2, 1000
	minRate, maxRate   = 0.1, 10_000
	minWait, maxWait   = time.Second, 24 * time.Hour

	defaultStarvation = 30 * time.Second
)

const help = `scale runs each node of a large cluster in its own process, and compares the cost of
membership with plain memberlist's. It needs Linux and a git clone of the repository. For example:

  bench scale -processes 100 -tags -key on -phases start,idle,restart,starve
  bench scale -processes 100 -tags -key on -phases deploy,deletes,silence

usage: bench scale -processes NODES [flags]

`

// options holds the validated flags.
type options struct {
	nodes    int
	against  string
	systems  []string
	keys     []string
	phases   []string
	rate     float64
	window   time.Duration
	load     time.Duration
	hold     time.Duration
	timeout  time.Duration
	settle   time.Duration // pause before the idle phase
	rest     time.Duration // length of the idle phase
	overload time.Duration // length of the starvation
	tags     bool
	json     bool
}

// parseFlags parses and validates the flags, and fills in the defaults.
func parseFlags(args []string, stdout io.Writer) (options, error) {
	var o options
	fs := flag.NewFlagSet("scale", flag.ContinueOnError)
	fs.IntVar(&o.nodes, "processes", 0, "number of `nodes`, each in its own process (required)")
	fs.StringVar(&o.against, "against", "", "also measure the release at this `commit`")
	fs.Func("systems", "comma-separated `systems`: tree, release, memberlist (default: all, but release only with -against)",
		listOf(&o.systems, "tree", "release", "memberlist"))
	fs.Func("key", "comma-separated encryption `settings`: on, off (default: both)",
		listOf(&o.keys, "on", "off"))
	fs.Func("phases", "comma-separated `phases`: start, idle, restart, tail, starve, deploy, rollout, deletes, silence (default: start and idle; -tags adds restart, and -overload adds starve)",
		listOf(&o.phases, "start", "idle", "restart", "tail", "starve", "deploy", "rollout", "deletes", "silence"))
	fs.Float64Var(&o.rate, "rate", 10, "`nodes` to start per second")
	fs.DurationVar(&o.window, "window", 20*time.Second, "how long to keep counting costs after the scheduled end of the starts, restarts, CPU shortage, or deploy, and after the collection that ends a tail or rollout")
	fs.DurationVar(&o.load, "load", time.Minute, "how long the deletes and silence phases are measured")
	fs.DurationVar(&o.hold, "hold", 10*time.Second, "how long every node's member list must stay complete for the cluster to count as settled")
	fs.DurationVar(&o.timeout, "timeout", 2*time.Minute, "how long to wait until every node's member list is complete, writes have arrived, or tombstones are collected")
	fs.DurationVar(&o.rest, "rest", 10*time.Second, "length of the idle phase")
	fs.DurationVar(&o.settle, "settle", 15*time.Second, "unmeasured time before the idle, deploy, rollout, deletes, and silence phases; after a start, nodes ping their silent peers for a while")
	fs.DurationVar(&o.overload, "overload", 0, "`duration` of the CPU shortage in the starve phase (0 means 30s)")
	fs.BoolVar(&o.tags, "tags", false, "start each node with a tag; discovery then lasts until all nodes show all tags")
	fs.BoolVar(&o.json, "json", false, "print one JSON object per result instead of tables")
	if err := cli.Parse(fs, args, help, stdout); err != nil {
		return o, err
	}
	if !cli.Given(fs, "processes") {
		return o, cli.Usagef("scale: -processes is required, as in: bench scale -processes 100")
	}

	o.setDefaults()
	if err := o.validate(); err != nil {
		return o, cli.Usagef("scale: %w", err)
	}
	return o, nil
}

// listOf returns a function that parses a comma-separated list of choices into list.
func listOf(list *[]string, choices ...string) func(string) error {
	return func(value string) error {
		*list = strings.Split(value, ",")
		for _, item := range *list {
			if !slices.Contains(choices, item) {
				return fmt.Errorf("%q is not one of %s", item, strings.Join(choices, ", "))
			}
		}
		return nil
	}
}

func (o *options) setDefaults() {
	if o.keys == nil {
		o.keys = []string{"on", "off"}
	}

	if o.systems == nil {
		o.systems = []string{"tree", "memberlist"}
		if o.against != "" {
			o.systems = []string{"tree", "release", "memberlist"}
		}
	}

	if o.phases == nil {
		o.phases = []string{"start", "idle"}
		if o.tags {
			o.phases = append(o.phases, "restart")
		}
		if o.overload > 0 {
			o.phases = append(o.phases, "starve")
		}
	}
}

func (o options) validate() error {
	validRate := o.rate >= minRate && o.rate <= maxRate // false for NaN
	hasRelease := slices.Contains(o.systems, "release")
	awaitsCollection := o.selected("tail") || o.selected("rollout")
	switch {
	case o.nodes < minNodes || o.nodes > maxNodes:
		return fmt.Errorf("-processes: %d, want %d to %d", o.nodes, minNodes, maxNodes)
	case !validRate:
		return fmt.Errorf("-rate: %v, want %v to %v", o.rate, minRate, maxRate)
	case o.settle < 0:
		return fmt.Errorf("-settle: %v, want 0 or more", o.settle)
	case o.rest <= 0:
		return fmt.Errorf("-rest: %v, want more than 0", o.rest)
	case o.overload < 0:
		return fmt.Errorf("-overload: %v, want 0 or more", o.overload)
	case hasRelease && o.against == "":
		return errors.New("-systems: release needs -against")
	case !hasRelease && o.against != "":
		return errors.New("-against needs release in -systems")
	case o.selected("restart") && !o.tags:
		return errors.New("-phases: restart needs -tags, because only its tag shows that a node has restarted")
	case o.selected("tail") && !o.selected("restart"):
		return errors.New("-phases: tail needs restart")
	case awaitsCollection && !o.selected("idle"):
		return errors.New("-phases: tail and rollout need idle, whose cost they subtract")
	case awaitsCollection && !o.tags:
		return errors.New("-phases: rollout needs -tags, because a node that never wrote leaves nothing to collect")
	case !o.selected("starve") && o.overload > 0:
		return errors.New("-overload needs starve in -phases")
	case o.selected("deletes") && o.load < deleteInterval:
		return fmt.Errorf("-load: %v, want at least %v for deletes", o.load, deleteInterval)
	}
	return cmp.Or(checkWait("window", o.window), checkWait("load", o.load), checkWait("hold", o.hold), checkWait("timeout", o.timeout))
}

func checkWait(name string, d time.Duration) error {
	if d < minWait || d > maxWait {
		return fmt.Errorf("-%s: %v, want %v to %v", name, d, minWait, maxWait)
	}
	return nil
}

func (o options) selected(phase string) bool { return slices.Contains(o.phases, phase) }
