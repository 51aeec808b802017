package main

import (
	"context"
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

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const storeHelp = `store measures the cost of keeping a node's state on disk: the throughput and latency of
acknowledged writes with different numbers of writers, the time until another node has a write,
the effect of snapshots on writers, and the time to load the state. Each write sets a key to a
100-byte value. There are 1,000 keys, except while a store is being filled.

usage: bench store [flags]

The baselines are the raw disk (sequential writes, and 150-byte appends that are each synced),
bbolt with all waiting writes batched into one transaction, and a node without a store.

`

// storeOptions are the command line, checked.
type storeOptions struct {
	dir      string
	duration time.Duration // of each run
	n        int           // keys to load
}

func runStore(ctx context.Context, args []string, stdout, _ io.Writer) (err error) {
	var o storeOptions
	fs := flag.NewFlagSet("store", flag.ContinueOnError)
	fs.StringVar(&o.dir, "dir", "", "`directory` on the disk to measure (default: the system's temporary directory)")
	fs.DurationVar(&o.duration, "duration", 3*time.Second, "length of each run")
	fs.IntVar(&o.n, "n", 1_000_000, "number of `keys` to load")
	if err := parse(fs, args, storeHelp, stdout); err != nil {
		return err
	}
	if o.duration <= 0 || o.n < 1 {
		return usagef("store: -duration and -n must be positive")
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

// measureWrites prints how many writes are acknowledged.
func (o storeOptions) measureWrites(ctx context.Context, stdout io.Writer) error {
	t := text{title: "acknowledged writes", head: []string{"", "writers", "per second", "p50 ms", "p99 ms", "longest ms"}}
	for _, s := range []struct {
		name    string
		writers []int
		open    func(dir string) (backend, error)
	}{
		{"disk: append and sync", []int{1}, openFile},
		{"node, SyncAlways", []int{1, 16, 256}, openNode(gossip.SyncAlways)},
		{"node, SyncInterval", []int{1, 16, 256}, openNode(gossip.SyncInterval)},
		{"node without a store", []int{1, 16, 256}, func(string) (backend, error) { return startNode(gossip.Config{}) }},
		{"bbolt", []int{1, 16, 256}, openBolt},
	} {
		for _, writers := range s.writers {
			dir, err := os.MkdirTemp(o.dir, "run-")
			if err != nil {
				return err
			}
			p, err := s.open(dir)
			if err != nil {
				return err
			}
			begin := time.Now()
			times, err := o.writeConcurrently(ctx, p, writers)
			seconds := time.Since(begin).Seconds()
			if err := errors.Join(err, p.close(), os.RemoveAll(dir)); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			t.add(s.name, fmt.Sprint(writers), fixed(float64(len(times))/seconds, 0),
				fixed(quantile(times, .5), 3), fixed(quantile(times, .99), 3), fixed(slices.Max(times), 1))
		}
	}
	t.write(stdout)
	return nil
}

// backend is what takes writes. A write returns when it is acknowledged.
type backend interface {
	put(ctx context.Context, key string, value []byte) error
	close() error
}

// keyCount are as many as are overwritten.
const keyCount = 1000

// writeConcurrently has writers write all the time, and returns how many milliseconds each write took.
func (o storeOptions) writeConcurrently(ctx context.Context, p backend, writers int) ([]float64, error) {
	var done atomic.Bool
	timer := time.AfterFunc(o.duration, func() { done.Store(true) })
	defer timer.Stop()
	took, errs := make([][]float64, writers), make([]error, writers)
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			value := make([]byte, 100)
			for i := w; i == w || !done.Load() && errs[w] == nil; i += writers {
				begin := time.Now()
				errs[w] = p.put(ctx, fmt.Sprintf("key/%016d", i%keyCount), value)
				took[w] = append(took[w], float64(time.Since(begin))/float64(time.Millisecond))
			}
		})
	}
	all.Wait()
	return slices.Concat(took...), errors.Join(errs...)
}

// measureLoad prints how long a node takes that has keys on disk until they can be read.
func (o storeOptions) measureLoad(ctx context.Context, stdout io.Writer) error {
	dir := filepath.Join(o.dir, "load")
	cfg := gossip.Config{Dir: dir}
	n, err := startNode(cfg)
	if err != nil {
		return err
	}
	if err := errors.Join(o.fill(ctx, n, dir, stdout), n.close()); err != nil {
		return err
	}
	begin := time.Now()
	if n, err = startNode(cfg); err != nil {
		return err
	}
	seconds, keys := time.Since(begin).Seconds(), n.keys.Len()
	if err := n.close(); err != nil {
		return err
	}
	if keys != o.n {
		return fmt.Errorf("load: found only %d of %d keys", keys, o.n)
	}
	t := text{title: "from the start of a node until its keys can be read", head: []string{"keys", "seconds"}}
	t.add(fmt.Sprint(keys), fixed(seconds, 2))
	t.write(stdout)
	return nil
}

// fileBackend is a file to which one writer appends.
type fileBackend struct{ *os.File }

func openFile(dir string) (backend, error) {
	f, err := os.Create(filepath.Join(dir, "file"))
	return fileBackend{f}, err
}

func (f fileBackend) put(context.Context, string, []byte) error {
	if _, err := f.Write(make([]byte, 150)); err != nil {
		return err
	}
	return f.Sync()
}

func (f fileBackend) close() error { return f.Close() }

// nodeBackend is a node that is alone.
type nodeBackend struct {
	node *gossip.Node
	keys model.Map[[]byte]
}

func openNode(mode gossip.Sync) func(dir string) (backend, error) {
	return func(dir string) (backend, error) { return startNode(gossip.Config{Dir: dir, Sync: mode}) }
}

func startNode(cfg gossip.Config) (*nodeBackend, error) { return startNamed("bench", cfg) }

func startNamed(name string, cfg gossip.Config) (*nodeBackend, error) {
	cfg.Name, cfg.Bind, cfg.Flow = name, "127.0.0.1:0", gossip.FlowOff
	n := new(nodeBackend)
	var err error
	if n.node, err = gossip.Start(context.Background(), cfg); err != nil {
		return nil, err
	}
	if err := n.node.Attach("map", &n.keys); err != nil {
		return nil, errors.Join(err, n.node.Close())
	}
	return n, nil
}

func (n *nodeBackend) put(ctx context.Context, key string, value []byte) error {
	return n.keys.Set(ctx, key, value)
}

func (n *nodeBackend) close() error { return n.node.Close() }
