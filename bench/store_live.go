package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// liveRate is how many keys are written per second while live updates are timed.
const liveRate = 1000

// measureLive prints how long it takes until another node has what a node with a store writes.
func (o storeOptions) measureLive(ctx context.Context, stdout io.Writer) error {
	t := text{title: fmt.Sprintf("from a write until another node has it, at %d writes/s", liveRate), head: []string{"writer", "writes", "p50 ms", "p99 ms"}}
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
		t.add(s.name, fmt.Sprint(len(times)), fixed(quantile(times, .5), 3), fixed(quantile(times, .99), 3))
	}
	t.write(stdout)
	return nil
}

// liveLatencies returns how many milliseconds each write took to another node.
func (o storeOptions) liveLatencies(ctx context.Context, cfg gossip.Config) (_ []float64, err error) {
	a, err := startNode(cfg)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, a.close()) }()
	b, err := startNamed("reader", gossip.Config{Join: []string{a.node.Status().Addr}})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	if err := b.node.Synced(ctx); err != nil {
		return nil, err
	}
	for a.node.Status().Links == 0 || b.node.Status().Links == 0 {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		time.Sleep(time.Millisecond) // pace of polling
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
			if times = append(times, float64(time.Since(began)-at)/float64(time.Millisecond)); len(times) == writes {
				return
			}
		}
	})
	<-watching
	value := make([]byte, 100)
	for i := range writes {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / liveRate)))
		binary.LittleEndian.PutUint64(value, uint64(time.Since(began)))
		if err := a.put(ctx, fmt.Sprintf("key/%016d", i), value); err != nil {
			return nil, err
		}
	}
	reader.Wait()
	return times, nil
}

// fillWriters is how many writers fill the store that is to be loaded.
const fillWriters = 16

// fill writes the keys that are to be loaded, and prints how long writes took while a snapshot was
// written, and while none was.
func (o storeOptions) fill(ctx context.Context, n *nodeBackend, dir string, stdout io.Writer) error {
	var snapshotting, done atomic.Bool
	var all sync.WaitGroup
	var watch sync.WaitGroup
	watch.Go(func() {
		for !done.Load() {
			files, _ := filepath.Glob(filepath.Join(dir, "snap-*.new")) // the pattern is right
			snapshotting.Store(len(files) > 0)
			time.Sleep(time.Millisecond) // pace of polling
		}
	})
	var times [fillWriters][2][]float64
	var errs [fillWriters]error
	for w := range fillWriters {
		all.Go(func() {
			for i := w; i < o.n && errs[w] == nil; i += fillWriters {
				overlaps, begin := snapshotting.Load(), time.Now()
				errs[w] = n.put(ctx, fmt.Sprintf("key/%016d", i), make([]byte, 100))
				took, at := float64(time.Since(begin))/float64(time.Millisecond), 0
				if overlaps || snapshotting.Load() {
					at = 1
				}
				times[w][at] = append(times[w][at], took)
			}
		})
	}
	all.Wait()
	done.Store(true)
	watch.Wait()
	t := text{title: fmt.Sprintf("acknowledged writes of new keys, %d writers, SyncAlways", fillWriters), head: []string{"", "writes", "p50 ms", "p99 ms", "longest ms", "over 10 ms"}}
	for at, name := range []string{"at other times", "beside a snapshot"} {
		var durations []float64
		slow := 0
		for w := range times {
			for _, ms := range times[w][at] {
				durations = append(durations, ms)
				if ms > 10 {
					slow++
				}
			}
		}
		t.add(name, fmt.Sprint(len(durations)), fixed(quantile(durations, .5), 3), fixed(quantile(durations, .99), 3), fixed(quantile(durations, 1), 1), fmt.Sprint(slow))
	}
	t.write(stdout)
	return errors.Join(errs[:]...)
}

// measureDisk prints how fast the disk takes what is written in a row.
func (o storeOptions) measureDisk(stdout io.Writer) error {
	f, err := os.Create(filepath.Join(o.dir, "sequential"))
	if err != nil {
		return err
	}
	defer f.Close()
	block, written := make([]byte, 1<<20), 0
	begin := time.Now()
	for written == 0 || time.Since(begin) < o.duration && written < 1<<30 {
		n, err := f.Write(block)
		if err != nil {
			return err
		}
		written += n
	}
	if err := f.Sync(); err != nil {
		return err
	}
	t := text{title: "the disk itself, written in a row and synced", head: []string{"MB", "MB/s"}}
	t.add(fixed(float64(written)/1e6, 0), fixed(float64(written)/1e6/time.Since(begin).Seconds(), 0))
	t.write(stdout)
	return os.Remove(f.Name())
}
