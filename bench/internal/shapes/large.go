package shapes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/pace"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// A largeRun is the run with separate processes. A sender loads the keys, and a receiver joins it
// and then restarts. Both have a store.
type largeRun struct {
	keys     int
	dir      string
	progress io.Writer

	sender       *worker
	senderAddr   string
	receiverAddr string // kept across the restart, which would otherwise wait to rule out a name conflict
	writes       int    // the number of timed writes so far
	table        report.Table
}

// runLarge makes the run with separate processes, and prints its results.
func runLarge(ctx context.Context, keys int, dir string, stdout, stderr io.Writer) (err error) {
	r := &largeRun{keys: keys, dir: dir, progress: stderr, receiverAddr: anyPort}
	r.table = report.Table{
		Title:       report.Fixed(keys, 0) + " keys, in separate processes with stores",
		Header:      []string{"phase", "process", "time (s)", "peak\nmemory (MB)", "sender's\nwrites", "p50 (ms)", "p99 (ms)", "max (ms)"},
		TextColumns: 1,
		Notes:       []string{"The sender's peak memory in the last row covers the whole run.", pace.TimerNote},
	}
	if r.sender, err = startWorker(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.sender.close()) }()

	if err := r.load(); err != nil {
		return fmt.Errorf("load: %w", err)
	}
	for _, p := range []path{joinPath, restartPath} {
		if err := r.receive(ctx, p); err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
	}
	if err := r.rest(ctx); err != nil {
		return fmt.Errorf("idle: %w", err)
	}

	r.table.Print(stdout)
	return nil
}

func (w *worker) step(s largeStep) (reply largeReply, err error) {
	err = w.call(request{Large: &s}, &reply)
	return reply, err
}

func (r *largeRun) load() error {
	fmt.Fprintln(r.progress, "shapes: load")
	started, err := r.sender.step(largeStep{Action: startNode, Name: "sender", Bind: anyPort, Dir: filepath.Join(r.dir, "sender")})
	if err != nil {
		return err
	}
	r.senderAddr = started.Addr

	began := time.Now()
	loaded, err := r.sender.step(largeStep{Action: loadKeys, Keys: r.keys})
	if err != nil {
		return err
	}
	r.addRow("load", "sender", time.Since(began), loaded.PeakBytes, nil)
	return nil
}

// receive starts the receiver in a new process, and stops it once it has all data. The first time,
// it joins. The second time, it restarts from its store.
func (r *largeRun) receive(ctx context.Context, p path) (err error) {
	fmt.Fprintln(r.progress, "shapes:", p)
	receiver, err := startWorker(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, receiver.close()) }()

	var started largeReply
	took, writes, err := r.whileWriting(func() (err error) {
		started, err = receiver.step(largeStep{
			Action: startNode,
			Name:   "receiver",
			Dir:    filepath.Join(r.dir, "receiver"),
			Bind:   r.receiverAddr,
			Seeds:  []string{r.senderAddr},
		})
		return err
	})
	if err != nil {
		return err
	}
	r.receiverAddr = started.Addr

	if p == restartPath {
		if started.Loaded != r.keys {
			return fmt.Errorf("the store had %d keys, want %d", started.Loaded, r.keys)
		}
		note := fmt.Sprintf("The restarted node showed all keys after %.1f s, before it was synced.", started.LoadTime.Seconds())
		r.table.Notes = append(r.table.Notes, note)
	}

	checked, err := receiver.step(largeStep{Action: checkKeys, Keys: r.keys, Writes: r.writes})
	if err != nil {
		return err
	}
	r.addRow(string(p), "receiver", took, checked.PeakBytes, writes.Latencies)
	return nil
}

// rest measures the sender's writes while it has nothing else to do, for comparison.
func (r *largeRun) rest(ctx context.Context) error {
	fmt.Fprintln(r.progress, "shapes: idle")
	const timePerKey = time.Microsecond // makes the phase shorter than a join, but grow with it
	took, writes, err := r.whileWriting(func() error { return cluster.Sleep(ctx, time.Duration(r.keys)*timePerKey) })
	if err != nil {
		return err
	}
	r.addRow("idle", "sender", took, writes.PeakBytes, writes.Latencies)
	return nil
}

// whileWriting times f while the sender writes. It also returns the sender's report of those
// writes.
func (r *largeRun) whileWriting(f func() error) (took time.Duration, writes largeReply, err error) {
	if _, err := r.sender.step(largeStep{Action: beginWrites}); err != nil {
		return 0, writes, err
	}

	began := time.Now()
	if err := f(); err != nil {
		return 0, writes, err
	}
	took = time.Since(began)

	writes, err = r.sender.step(largeStep{Action: endWrites})
	r.writes += len(writes.Latencies)
	return took, writes, err
}

func (r *largeRun) addRow(phase, process string, took time.Duration, peakBytes float64, latencies []float64) {
	if peakBytes == 0 {
		peakBytes = math.NaN()
	}
	row := []string{phase, process, report.Fixed(took.Seconds(), 1), report.Fixed(peakBytes/1e6, 0), report.Fixed(len(latencies), 0)}
	for _, q := range []float64{0.5, 0.99, 1} {
		row = append(row, report.Fixed(report.Quantile(latencies, q), 1))
	}
	r.table.Add(row...)
}
