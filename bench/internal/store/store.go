// Package store implements the store, confirm, and crowd subcommands, which measure the wait until
// a write is on disk or on other nodes.
package store

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/pace"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const storeHelp = `store measures the cost of keeping a node's state on disk: the throughput and latency of
acknowledged writes with different numbers of writers, the time until another node has a write,
the effect of snapshots on writers, and the time to load the state. Each write sets a key to a
100-byte value. There are 1,000 keys, except while a store is being filled.

usage: bench store [flags]

The baselines are the raw disk (sequential writes, and 150-byte appends that are each synced),
bbolt with all waiting writes batched into one transaction (with and without syncs), and a
node without a store.

`

// storeOptions holds the validated flags of the store subcommand.
type storeOptions struct {
	dir      string
	duration time.Duration // of each run
	n        int           // keys to load
}

// Run runs the store subcommand.
func Run(ctx context.Context, args []string, stdout, _ io.Writer) (err error) {
	var o storeOptions
	fs := flag.NewFlagSet("store", flag.ContinueOnError)
	fs.StringVar(&o.dir, "dir", "", "`directory` on the disk to measure (default: the system's temporary directory)")
	fs.DurationVar(&o.duration, "duration", 3*time.Second, "length of each run")
	fs.IntVar(&o.n, "n", 1_000_000, "number of `keys` to load, which must fit in memory")
	if err := cli.Parse(fs, args, storeHelp, stdout); err != nil {
		return err
	}
	if o.duration <= 0 || o.n < 1 {
		return cli.Usagef("store: -duration and -n must be positive")
	}
	if o.dir, err = os.MkdirTemp(o.dir, "bench-store-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.dir)) }()
	if err := o.measureDisk(stdout); err != nil {
		return err
	}
	if err := o.measureWrites(ctx, stdout); err != nil {
		return err
	}
	if err := o.measureLive(ctx, stdout); err != nil {
		return err
	}
	return o.measureLoad(ctx, stdout)
}

// saturationNote explains the times of writers that have no schedule.
const saturationNote = "Each writer waits for its previous write, so times exclude queueing."

// measureWrites prints the throughput and latency of acknowledged writes.
func (o storeOptions) measureWrites(ctx context.Context, stdout io.Writer) error {
	t := report.Table{
		Title:  "Acknowledged writes on one node, at saturation\n" + saturationNote + " SyncInterval and NoSync do not wait for the disk.",
		Header: []string{"store", "writers", "total writes/s", "time per call (ms): median", "p99", "max"},
	}
	for _, s := range []struct {
		name    string
		writers []int
		open    func(dir string) (backend, error)
	}{
		{"disk: append and sync", []int{1}, openFile},
		{"node, SyncAlways", []int{1, 16, 256}, openNode(gossip.SyncAlways)},
		{"node, SyncInterval", []int{1, 16, 256}, openNode(gossip.SyncInterval)},
		{"node without a store", []int{1, 16, 256}, func(string) (backend, error) { return startNode("bench", gossip.Config{}) }},
		{"bbolt", []int{1, 16, 256}, openBolt},
		{"bbolt, NoSync", []int{1, 16, 256}, openUnsyncedBolt},
	} {
		for _, writers := range s.writers {
			dir, err := os.MkdirTemp(o.dir, "run-")
			if err != nil {
				return err
			}
			b, err := s.open(dir)
			if err != nil {
				return err
			}
			begin := time.Now()
			times, err := o.writeConcurrently(ctx, b, writers)
			seconds := time.Since(begin).Seconds()
			if err := errors.Join(err, b.close(), os.RemoveAll(dir)); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			t.Add(s.name, fmt.Sprint(writers), report.Fixed(float64(len(times))/seconds, 0),
				report.Fixed(report.Quantile(times, .5), 3), report.Fixed(report.Quantile(times, .99), 3), report.Fixed(slices.Max(times), 1))
		}
	}
	t.Print(stdout)
	return nil
}

// keyCount is the number of keys that the writers overwrite.
const keyCount = 1000

func keyOf(i int) string { return fmt.Sprintf("key/%016d", i) }

// valueOf returns a 100-byte value that starts with i.
func valueOf(i int) []byte {
	value := make([]byte, 100)
	binary.LittleEndian.PutUint64(value, uint64(i))
	return value
}

// verifyLoaded checks the values that fill wrote.
func verifyLoaded(get func(key string) ([]byte, bool), keys int) error {
	for i := range keys {
		if got, _ := get(keyOf(i)); !bytes.Equal(got, valueOf(i)) {
			return fmt.Errorf("load: %s is missing or has the wrong value", keyOf(i))
		}
	}
	return nil
}

// writeConcurrently runs writers that write without pausing, and returns the milliseconds that each
// write took.
func (o storeOptions) writeConcurrently(ctx context.Context, b backend, writers int) ([]float64, error) {
	var done atomic.Bool
	timer := time.AfterFunc(o.duration, func() { done.Store(true) })
	defer timer.Stop()
	took, errs := make([][]float64, writers), make([]error, writers)
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			value := make([]byte, 100)
			mayContinue := func() bool { return !done.Load() && errs[w] == nil }
			for i := w; i == w || mayContinue(); i += writers {
				begin := time.Now()
				errs[w] = b.put(ctx, keyOf(i%keyCount), value)
				took[w] = append(took[w], report.Milliseconds(time.Since(begin)))
			}
		})
	}
	all.Wait()
	return slices.Concat(took...), errors.Join(errs...)
}

// measureLoad fills a store, and prints how long a node takes to start from it.
func (o storeOptions) measureLoad(ctx context.Context, stdout io.Writer) error {
	dir := filepath.Join(o.dir, "load")
	cfg := gossip.Config{Dir: dir}
	n, err := startNode("bench", cfg)
	if err != nil {
		return err
	}
	if err := errors.Join(o.fill(ctx, n, dir, stdout), n.close()); err != nil {
		return err
	}
	begin := time.Now()
	if n, err = startNode("bench", cfg); err != nil {
		return err
	}
	seconds, keys := time.Since(begin).Seconds(), n.keys.Len()
	if err := errors.Join(verifyLoaded(n.keys.Get, o.n), n.close()); err != nil {
		return err
	}
	if keys != o.n {
		return fmt.Errorf("load: found only %d of %d keys", keys, o.n)
	}
	t := report.Table{Title: "Time from the start of a node until its stored keys can be read, with the files in the page cache", Header: []string{"keys", "seconds"}}
	t.Add(fmt.Sprint(keys), report.Fixed(seconds, 2))
	t.Print(stdout)
	return nil
}

// liveRate is the number of writes per second while live updates are timed.
const liveRate = 1000

// measureLive prints how long a write takes to reach another node, for each sync mode of the
// writer.
func (o storeOptions) measureLive(ctx context.Context, stdout io.Writer) error {
	t := report.Table{
		Title:  fmt.Sprintf("Latency from when a write was due until another node has it in memory, at %d writes/s\n", liveRate) + pace.TimerNote,
		Header: []string{"writing node", "writes timed", "latency (ms): median", "p99"},
	}
	for _, s := range []struct {
		name   string
		stored bool
		mode   gossip.Sync
	}{
		{"without a store", false, 0},
		{"SyncInterval", true, gossip.SyncInterval},
		{"SyncAlways", true, gossip.SyncAlways},
	} {
		cfg := gossip.Config{Sync: s.mode}
		if s.stored {
			cfg.Dir = filepath.Join(o.dir, "live "+s.name)
		}
		times, err := o.liveLatencies(ctx, cfg)
		if err != nil {
			return fmt.Errorf("live updates, %s: %w", s.name, err)
		}
		t.Add(s.name, fmt.Sprint(len(times)), report.Fixed(report.Quantile(times, .5), 3), report.Fixed(report.Quantile(times, .99), 3))
	}
	t.Print(stdout)
	return nil
}

// liveLatencies returns the milliseconds from when each write was due until another node had it.
func (o storeOptions) liveLatencies(ctx context.Context, cfg gossip.Config) (_ []float64, err error) {
	a, err := startNode("bench", cfg)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, a.close()) }()
	b, err := startNode("reader", gossip.Config{Join: []string{a.node.Status().Addr}})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	if err := b.node.Synced(ctx); err != nil {
		return nil, err
	}
	if err := awaitPeers(ctx, []*nodeBackend{a, b}); err != nil {
		return nil, err
	}
	var times []float64
	began := time.Now()
	writes := max(1, int(o.duration.Seconds()*liveRate))
	var reader sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer reader.Wait()
	defer cancel()
	watching := make(chan struct{})
	reader.Go(func() {
		for c := range b.keys.Watch(ctx, model.WatchConfig{State: true, StateEnd: true}) {
			if c.StateEnd {
				close(watching)
				continue
			}
			at := time.Duration(binary.LittleEndian.Uint64(c.Value))
			times = append(times, report.Milliseconds(time.Since(began)-at))
			if len(times) == writes {
				return
			}
		}
	})
	select {
	case <-watching:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := writeLive(ctx, a, began, writes); err != nil {
		return nil, err
	}
	reader.Wait()
	return times, ctx.Err()
}

// writeLive writes new keys at liveRate. Each value starts with the time since epoch at which it was due.
func writeLive(ctx context.Context, b backend, epoch time.Time, writes int) error {
	value := make([]byte, 100)
	due := time.Now()
	for i := range writes {
		if err := pace.Until(ctx, due); err != nil {
			return err
		}
		binary.LittleEndian.PutUint64(value, uint64(due.Sub(epoch)))
		if err := b.put(ctx, keyOf(i), value); err != nil {
			return err
		}
		due = due.Add(time.Second / liveRate)
	}
	return nil
}

// fillWriters is the number of concurrent writers in fill.
const fillWriters = 16

// fill writes the keys for measureLoad. It prints the latency of writes that overlapped with a
// snapshot, and of the others.
func (o storeOptions) fill(ctx context.Context, n *nodeBackend, dir string, stdout io.Writer) error {
	var snapshotting, done atomic.Bool
	var all sync.WaitGroup
	var poller sync.WaitGroup
	poller.Go(func() {
		for !done.Load() {
			files, _ := filepath.Glob(filepath.Join(dir, "snap-*.new")) // the pattern is valid
			snapshotting.Store(len(files) > 0)
			time.Sleep(time.Millisecond)
		}
	})
	var times [fillWriters][2][]float64
	var errs [fillWriters]error
	for w := range fillWriters {
		all.Go(func() {
			for i := w; i < o.n && errs[w] == nil; i += fillWriters {
				overlaps, begin := snapshotting.Load(), time.Now()
				errs[w] = n.put(ctx, keyOf(i), valueOf(i))
				took, row := report.Milliseconds(time.Since(begin)), 0
				if overlaps || snapshotting.Load() {
					row = 1
				}
				times[w][row] = append(times[w][row], took)
			}
		})
	}
	all.Wait()
	done.Store(true)
	poller.Wait()
	t := report.Table{
		Title:  fmt.Sprintf("Effect of snapshots on %d writers of new keys, with SyncAlways\n", fillWriters) + saturationNote,
		Header: []string{"phase", "writes timed", "time per call (ms): median", "p99", "max", "calls over 10 ms"},
	}
	for row, name := range []string{"at other times", "during a snapshot"} {
		var durations []float64
		slow := 0
		for w := range times {
			for _, ms := range times[w][row] {
				durations = append(durations, ms)
				if ms > 10 {
					slow++
				}
			}
		}
		t.Add(name, fmt.Sprint(len(durations)), report.Fixed(report.Quantile(durations, .5), 3), report.Fixed(report.Quantile(durations, .99), 3), report.Fixed(report.Quantile(durations, 1), 1), fmt.Sprint(slow))
	}
	t.Print(stdout)
	return errors.Join(errs[:]...)
}

// measureDisk prints the disk's sequential write throughput.
func (o storeOptions) measureDisk(stdout io.Writer) error {
	f, err := os.Create(filepath.Join(o.dir, "sequential"))
	if err != nil {
		return err
	}
	defer f.Close()
	block, written := make([]byte, 1<<20), 0
	begin := time.Now()
	withinLimits := func() bool { return time.Since(begin) < o.duration && written < 1<<30 }
	for written == 0 || withinLimits() {
		n, err := f.Write(block)
		if err != nil {
			return err
		}
		written += n
	}
	if err := f.Sync(); err != nil {
		return err
	}
	t := report.Table{Title: "Raw disk: sequential writes, and one sync at the end", Header: []string{"MB written", "MB/s"}}
	t.Add(report.Fixed(float64(written)/1e6, 0), report.Fixed(float64(written)/1e6/time.Since(begin).Seconds(), 0))
	t.Print(stdout)
	return os.Remove(f.Name())
}
