// Package blobs implements bench blobs, which compares the fetch of a blob with an HTTPS download.
//
// The command transfers 1 GiB of random bytes with mutual TLS, and times a write every 10 ms
// meanwhile. It alternates a blob fetch with an HTTPS download that is hashed, written to a file,
// and synced. Both sources are usually in the page cache. -dir needs room for three times the size.
package blobs

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/pace"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const help = `blobs measures the fetch of a blob between two nodes, on loopback with mutual TLS.

usage: bench blobs [flags]

It alternates with an HTTPS download of the same bytes that is hashed, written to disk,
and synced. It also measures the heap, and the latency of writes during both transfers.

`

const (
	mib    = 1 << 20
	maxMiB = 64 << 10
)

type options struct {
	mebibytes, runs int
	duration        time.Duration
	dir, cpuProfile string
	targets         bool
}

func parse(args []string, stdout io.Writer) (o options, err error) {
	fs := flag.NewFlagSet("blobs", flag.ContinueOnError)
	fs.IntVar(&o.mebibytes, "mib", 1024, "size of the blob in MiB")
	fs.IntVar(&o.runs, "runs", 10, "number of transfers of each kind")
	fs.DurationVar(&o.duration, "duration", time.Second, "time for which writes are measured before the transfers of each run")
	fs.StringVar(&o.dir, "dir", os.TempDir(), "existing `directory` for temporary files of three times the size")
	fs.StringVar(&o.cpuProfile, "cpuprofile", "", "write a CPU profile of the last fetch to this `file`")
	quick := fs.Bool("quick", false, "use small and short defaults")
	cli.TargetsFlag(fs, &o.targets)
	if err := cli.Parse(fs, args, help, stdout); err != nil {
		return o, err
	}
	if *quick {
		o.mebibytes = 8
		o.runs = 1
		o.duration = 50 * time.Millisecond
		_ = fs.Parse(args) // explicit flags win; it has succeeded before
	}
	switch {
	case o.mebibytes < 1 || o.mebibytes > maxMiB:
		return o, cli.Usagef("blobs: -mib %d, want 1 to %d", o.mebibytes, maxMiB)
	case o.runs < 1:
		return o, cli.Usagef("blobs: -runs %d, want at least 1", o.runs)
	case o.duration <= 0:
		return o, cli.Usagef("blobs: -duration %v, want more than 0", o.duration)
	}
	if o.cpuProfile != "" {
		if err := os.WriteFile(o.cpuProfile, nil, 0o666); err != nil {
			return o, cli.Usagef("blobs: -cpuprofile: %v", err)
		}
	}
	return o, nil
}

// Run runs the blobs subcommand.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	o, err := parse(args, stdout)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.dir, "bench-blobs")
	if err != nil {
		return cli.Usagef("blobs: -dir: %v", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	fmt.Fprintf(stderr, "blobs: storing %d MiB\n", o.mebibytes)
	s, err := startSource(ctx, dir, int64(o.mebibytes)*mib)
	defer func() { err = errors.Join(err, s.close()) }()
	if err != nil {
		return fmt.Errorf("blobs: %w", err)
	}
	r := result{mebibytes: o.mebibytes}
	for run := range o.runs {
		fmt.Fprintf(stderr, "blobs: run %d of %d\n", run+1, o.runs)
		if err := o.measure(ctx, s, run, &r); err != nil {
			return fmt.Errorf("blobs: %w", err)
		}
		fmt.Fprintf(stderr, "blobs: download %.2f s, fetch %.2f s\n", r.download.seconds[run], r.fetch.seconds[run])
	}
	r.table().Print(stdout)
	ratio := r.ratio()
	fmt.Fprintf(stdout, "time of a fetch ÷ a download: %s (95%% interval: %s)\n", report.Fixed(ratio.Median, 2), ratio.Interval(2))
	if o.targets {
		report.PrintTargets(stdout, r.targets())
	}
	return nil
}

// measure makes both transfers to a new node, and adds their measurements to r.
func (o options) measure(ctx context.Context, s *source, run int, r *result) (err error) {
	n, err := s.startReceiver(ctx, fmt.Sprint("receiver", run))
	defer func() { err = errors.Join(err, n.close()) }()
	if err != nil {
		return err
	}
	var watch pace.Stopwatch
	if err := errors.Join(s.node.Attach(n.name, &watch.Writer), n.Attach(n.name, &watch.Reader)); err != nil {
		return err
	}
	before, err := watch.During(ctx, func() error { return cluster.Sleep(ctx, o.duration) })
	if err != nil {
		return err
	}
	r.before = append(r.before, before...)

	// Each transfer deletes its copy, so that both find the same free memory and disk space.
	transfers := []func() error{
		func() error {
			path := s.path + ".download"
			if err := r.download.measure(ctx, &watch, func() error { return s.download(ctx, path) }); err != nil {
				return err
			}
			return os.Remove(path)
		},
		func() error {
			if err := n.openStore(ctx); err != nil {
				return err
			}
			stop, err := cli.StartProfile(o.cpuProfile)
			if err != nil {
				return err
			}
			err = r.fetch.measure(ctx, &watch, func() error { return s.fetch(ctx, n.store, io.Discard) })
			if err := errors.Join(err, stop()); err != nil {
				return err
			}
			return errors.Join(s.verify(ctx, n.store), n.removeStore())
		},
	}
	if run%2 == 1 {
		slices.Reverse(transfers)
	}
	for _, transfer := range transfers {
		if err := transfer(); err != nil {
			return err
		}
	}
	return nil
}
