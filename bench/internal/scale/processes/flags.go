package processes

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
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

// Shared holds the flags of bench scale that apply both with and without -processes. The caller
// validates them.
type Shared struct {
	Tags     bool
	Settle   time.Duration // pause before the idle phase
	Rest     time.Duration // length of the idle phase
	Overload time.Duration // length of the starvation
	JSON     bool
}

// Options holds the validated flags.
type Options struct {
	Nodes int // 0 without -processes

	shared  Shared
	against string
	systems []string
	keys    []string
	phases  []string
	rate    float64
	window  time.Duration
	load    time.Duration
	hold    time.Duration
	timeout time.Duration
}

// Flags holds -processes and the flags that depend on it.
type Flags struct {
	set     *flag.FlagSet
	options Options
}

// DefineFlags adds the flags to fs.
func DefineFlags(fs *flag.FlagSet) *Flags {
	f := &Flags{set: fs}
	o := &f.options
	fs.IntVar(&o.Nodes, "processes", 0, "run this number of `nodes`, each in its own process, instead of the other measurements")
	fs.StringVar(&o.against, "against", "", "with -processes, also measure the release at this `commit`")
	fs.Func("systems", "with -processes, comma-separated `systems`: tree, release, memberlist (default: all, but release only with -against)",
		listOf(&o.systems, "tree", "release", "memberlist"))
	fs.Func("key", "with -processes, comma-separated encryption `settings`: on, off (default: both)",
		listOf(&o.keys, "on", "off"))
	fs.Func("phases", "with -processes, comma-separated `phases`: start, idle, restart, tail, starve, deploy, rollout, deletes, silence (default: start and idle; -tags adds restart, and -overload adds starve)",
		listOf(&o.phases, "start", "idle", "restart", "tail", "starve", "deploy", "rollout", "deletes", "silence"))
	fs.Float64Var(&o.rate, "rate", 10, "with -processes, `nodes` to start per second")
	fs.DurationVar(&o.window, "window", 20*time.Second, "with -processes, how long to keep counting costs after the scheduled end of the starts, restarts, CPU shortage, or deploy, and after the collection that ends a tail or rollout")
	fs.DurationVar(&o.load, "load", time.Minute, "with -processes, how long the deletes and silence phases are measured")
	fs.DurationVar(&o.hold, "hold", 10*time.Second, "with -processes, how long every node's member list must stay complete for the cluster to count as settled")
	fs.DurationVar(&o.timeout, "timeout", 2*time.Minute, "with -processes, how long to wait until every node's member list is complete, writes have arrived, or tombstones are collected")
	return f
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

// Options validates the parsed flags, and fills in the defaults.
func (f *Flags) Options(shared Shared) (Options, error) {
	if !cli.Given(f.set, "processes") {
		return Options{}, f.reject("needs -processes", "against", "systems", "key", "phases", "rate", "window", "load", "hold", "timeout")
	}
	if err := f.reject("does not apply to -processes", "nodes", "real", "digests", "writers", "cpuprofile", "quick"); err != nil {
		return Options{}, err
	}

	o := f.options
	o.shared = shared
	o.setDefaults()
	return o, o.validate()
}

// reject returns an error if the command line has one of the named flags.
func (f *Flags) reject(reason string, names ...string) error {
	for _, name := range names {
		if cli.Given(f.set, name) {
			return fmt.Errorf("-%s %s", name, reason)
		}
	}
	return nil
}

func (o *Options) setDefaults() {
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
		if o.shared.Tags {
			o.phases = append(o.phases, "restart")
		}
		if o.shared.Overload > 0 {
			o.phases = append(o.phases, "starve")
		}
	}
}

func (o Options) validate() error {
	validRate := o.rate >= minRate && o.rate <= maxRate // false for NaN
	hasRelease := slices.Contains(o.systems, "release")
	awaitsCollection := o.selected("tail") || o.selected("rollout")
	switch {
	case o.Nodes < minNodes || o.Nodes > maxNodes:
		return fmt.Errorf("-processes: %d, want %d to %d", o.Nodes, minNodes, maxNodes)
	case !validRate:
		return fmt.Errorf("-rate: %v, want %v to %v", o.rate, minRate, maxRate)
	case hasRelease && o.against == "":
		return errors.New("-systems: release needs -against")
	case !hasRelease && o.against != "":
		return errors.New("-against needs release in -systems")
	case o.selected("restart") && !o.shared.Tags:
		return errors.New("-phases: restart needs -tags, because only its tag shows that a node has restarted")
	case o.selected("tail") && !o.selected("restart"):
		return errors.New("-phases: tail needs restart")
	case awaitsCollection && !o.selected("idle"):
		return errors.New("-phases: tail and rollout need idle, whose cost they subtract")
	case awaitsCollection && !o.shared.Tags:
		return errors.New("-phases: rollout needs -tags, because a node that never wrote leaves nothing to collect")
	case !o.selected("starve") && o.shared.Overload > 0:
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

func (o Options) selected(phase string) bool { return slices.Contains(o.phases, phase) }
