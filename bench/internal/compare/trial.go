package compare

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
)

// A trial is one fetch or one write load on one system.
//
// Each trial runs in a new process. Otherwise its result would depend on the trials before it: memory
// that closed nodes still hold delays garbage collection, and memory that they freed saves page faults.
type trial struct {
	System      string
	Variant     cluster.Variant
	Network     cluster.Network
	Nodes, Keys int
	Rate        float64 // total writes per second; 0 for a fetch
	Duration    time.Duration
}

// trialFlag is the first argument of a trial's process. The second is the trial as JSON.
const trialFlag = "-internal-trial"

// fetch measures a new node that completes a cluster of the given size.
func (o options) fetch(ctx context.Context, s cluster.System, nodes int) (result, error) {
	return o.isolate(ctx, s, trial{Nodes: nodes, Keys: o.n})
}

// load measures a cluster at one write rate.
func (o options) load(ctx context.Context, s cluster.System, keys int, rate float64) (result, error) {
	return o.isolate(ctx, s, trial{Nodes: o.nodes, Keys: keys, Rate: rate, Duration: o.duration})
}

// isolate runs t on s in a new process, unless this process is being profiled.
func (o options) isolate(ctx context.Context, s cluster.System, t trial) (result, error) {
	if o.profile != "" {
		return t.run(ctx, s, o.progress)
	}
	t.System = s.Name
	t.Variant = s.Variant
	t.Network = o.network
	r := newResult("", s.Name, t.Nodes, t.Keys) // decoding a null leaves the value missing
	self, err := os.Executable()
	if err != nil {
		return r, err
	}
	arg, err := json.Marshal(t)
	if err != nil {
		return r, err
	}
	cmd := exec.CommandContext(ctx, self, trialFlag, string(arg))
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return r, err
	}
	cmd.Stderr = o.progress
	cmd.Cancel = stdin.Close
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.Output()
	if err != nil {
		return r, errors.Join(fmt.Errorf("measuring %s: %w", s.Name, err), context.Cause(ctx))
	}
	err = json.Unmarshal(out, &r)
	return r, err
}

func (t trial) run(ctx context.Context, s cluster.System, progress io.Writer) (result, error) {
	o := options{n: t.Keys, nodes: t.Nodes, duration: t.Duration, progress: progress}
	if s.Variant.OneCore {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	switch {
	case s.Name == machine.Name:
		return measureBaseline(t.Keys)
	case t.Rate > 0:
		return o.measureLoad(ctx, s, t.Keys, t.Rate)
	default:
		return measureCatchup(ctx, o, s)
	}
}

// ServeTrial makes one measurement and exits, if a [Command] started this process for that purpose.
// Otherwise it returns at once. A program or test that runs commands must call it first, with the
// systems that it adds.
func ServeTrial(peers ...cluster.System) {
	if len(os.Args) != 3 || os.Args[1] != trialFlag {
		return
	}
	// The parent handles signals. Standard input ends when the parent is interrupted or dies.
	signal.Ignore(os.Interrupt, syscall.SIGTERM)
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	if err := serveTrial(ctx, os.Args[2], peers); err != nil {
		if ctx.Err() == nil {
			fmt.Fprintln(os.Stderr, err)
		}
		os.Exit(1)
	}
	os.Exit(0)
}

func serveTrial(ctx context.Context, arg string, peers []cluster.System) error {
	var t trial
	if err := json.Unmarshal([]byte(arg), &t); err != nil {
		return err
	}
	for _, s := range append(append(cluster.Builtin(), machine, t.Network.Scuttlebutt()), peers...) {
		if s.Name != t.System {
			continue
		}
		s.Variant = t.Variant
		r, err := t.run(ctx, s, os.Stderr)
		if err != nil {
			return err
		}
		return json.NewEncoder(os.Stdout).Encode(r)
	}
	return fmt.Errorf("unknown system %q", t.System)
}
