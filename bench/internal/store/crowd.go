package store

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/pace"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const crowdHelp = `crowd measures how long a node takes to show its peer's writes while many goroutines call it.
As a control, the same goroutines call an unrelated node in the same process.

usage: bench crowd [flags]

`

const (
	peerRate     = 500    // writes per second
	peerKey      = "peer" // its value is the number of writes that the peer has made
	crowdKey     = "crowd"
	pollInterval = time.Millisecond
)

// A crowdCall is the call that each goroutine of a crowd repeats.
type crowdCall func(ctx context.Context, n *nodeBackend) error

func setKey(ctx context.Context, n *nodeBackend) error { return n.put(ctx, crowdKey, valueOf(0)) }

func setAndConfirm(ctx context.Context, n *nodeBackend) error {
	if err := setKey(ctx, n); err != nil {
		return err
	}
	return n.node.Confirm(ctx, gossip.All)
}

func openWatch(ctx context.Context, n *nodeBackend) error {
	for range n.keys.Watch(ctx, model.WatchConfig{State: true, Prefix: crowdKey}) {
		return nil
	}
	return errors.New("the watch ended without a value")
}

// crowdOptions holds the validated flags of the crowd subcommand.
type crowdOptions struct {
	callers  int
	duration time.Duration // of the peer's schedule
}

// RunCrowd runs the crowd subcommand.
func RunCrowd(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	var o crowdOptions
	fs := flag.NewFlagSet("crowd", flag.ContinueOnError)
	fs.IntVar(&o.callers, "callers", 2000, "number of `goroutines` in the crowd")
	fs.DurationVar(&o.duration, "duration", 3*time.Second, "time for which the peer writes in each run")
	if err := cli.Parse(fs, args, crowdHelp, stdout); err != nil {
		return err
	}
	if o.callers < 1 || o.duration <= 0 {
		return cli.Usagef("crowd: -callers and -duration must be positive")
	}

	t := report.Table{
		Title: fmt.Sprintf("Time from when a peer's write was due until the measured node shows it, at %d writes/s, with %s callers\n",
			peerRate, report.Fixed(o.callers, 0)) + "Writes that have not arrived count with their age at the end, which is a lower bound.",
		Header:      []string{"call", "node called", "calls/s", "staleness (ms): median", "p99", "max", "not arrived"},
		TextColumns: 1,
	}
	for _, c := range []struct {
		name string
		call crowdCall
	}{{"Set", setKey}, {"Set and Confirm", setAndConfirm}, {"Watch", openWatch}} {
		for pair, called := range []string{"measured", "control"} {
			fmt.Fprintf(stderr, "crowd: %s, %s node\n", c.name, called)
			r, err := o.measure(ctx, c.call, pair)
			if err != nil {
				return fmt.Errorf("crowd: %s, %s node: %w", c.name, called, err)
			}
			t.Add(append([]string{c.name, called}, r.cells()...)...)
		}
	}

	t.Print(stdout)
	return nil
}

// A crowdResult is one run of the crowd subcommand.
type crowdResult struct {
	staleness []float64 // for each write that was due, in milliseconds
	missing   int       // writes that had not arrived at the end
	callRate  float64   // completed calls per second
}

func (r crowdResult) cells() []string {
	quantile := func(q float64) string { return report.Fixed(report.Quantile(r.staleness, q), 1) }
	return []string{report.Fixed(r.callRate, 0), quantile(.5), quantile(.99), quantile(1), report.Fixed(r.missing, 0)}
}

// measure starts two unrelated pairs of nodes, and measures the staleness in pair 0 while the crowd
// calls the first node of the given pair.
func (o crowdOptions) measure(ctx context.Context, call crowdCall, pair int) (r crowdResult, err error) {
	var pairs [2][2]*nodeBackend
	for p := range pairs {
		var cfg gossip.Config
		for i := range pairs[p] {
			n, startErr := startNode(fmt.Sprintf("n%d-%d", p, i), cfg)
			if startErr != nil {
				return r, startErr
			}
			defer func() { err = errors.Join(err, n.close()) }()
			pairs[p][i] = n
			cfg.Join = []string{n.node.Status().Addr}
		}
		if err := awaitPeers(ctx, pairs[p][:]); err != nil {
			return r, err
		}
		if err := setAndConfirm(ctx, pairs[p][0]); err != nil { // gives the watches a first value
			return r, err
		}
	}
	measured, peer, called := pairs[0][0], pairs[0][1], pairs[pair][0]

	// The first error ends the run. Those that follow the cancellation are ignored.
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var calls atomic.Int64
	start := make(chan struct{})
	for range o.callers {
		running.Go(func() {
			<-start
			for ctx.Err() == nil {
				if err := call(ctx, called); err != nil {
					cancel(err)
					return
				}
				calls.Add(1)
			}
		})
	}

	s := schedule{began: time.Now(), writes: max(1, int(o.duration.Seconds()*peerRate))}
	close(start)
	running.Go(func() {
		if err := s.write(ctx, peer); err != nil {
			cancel(err)
		}
	})

	r, err = s.observe(ctx, func() int {
		value, ok := measured.keys.Get(peerKey)
		if !ok {
			return 0
		}
		return int(binary.LittleEndian.Uint64(value))
	})
	r.callRate = float64(calls.Load()) / time.Since(s.began).Seconds()
	return r, err
}

// A schedule says when the peer's writes are due. A late write does not move it.
type schedule struct {
	began  time.Time
	writes int
}

func (s schedule) due(i int) time.Time { return s.began.Add(time.Duration(i) * time.Second / peerRate) }

// write makes each write when it is due, or as soon as possible after that.
func (s schedule) write(ctx context.Context, peer backend) error {
	for i := range s.writes {
		if err := pace.Until(ctx, s.due(i)); err != nil {
			return err
		}
		if err := peer.put(ctx, peerKey, valueOf(i+1)); err != nil {
			return err
		}
	}
	return nil
}

// observe polls the number of writes that have arrived, until all have, or until catchUpTime after
// the end of the schedule. The remaining writes count with their age at that time.
func (s schedule) observe(ctx context.Context, arrived func() int) (r crowdResult, err error) {
	deadline := s.due(s.writes).Add(catchUpTime)
	record := func(writes int) {
		now := time.Now()
		for i := len(r.staleness); i < writes; i++ {
			r.staleness = append(r.staleness, report.Milliseconds(now.Sub(s.due(i))))
		}
	}

	for len(r.staleness) < s.writes && time.Now().Before(deadline) {
		if err := pace.Until(ctx, time.Now().Add(pollInterval)); err != nil {
			return r, err
		}
		record(arrived())
	}

	r.missing = s.writes - len(r.staleness)
	record(s.writes)
	return r, nil
}
