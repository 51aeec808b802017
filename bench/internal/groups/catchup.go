package groups

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/pace"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	pathRate      = 100e6 // bits per second
	catchupGroups = 8
	valueSize     = 1000
	maxQuietTime  = 2 * time.Second // of the writes before the catch-up
)

// catchupResult has the latencies of the parent's writes, in milliseconds.
type catchupResult struct {
	before, during []float64
	bytes          int // of the values that the groups fetched
	took           time.Duration
}

func (o options) measureCatchup(ctx context.Context) (r catchupResult, err error) {
	p := newPath()
	defer p.close()
	all, err := startNodes(ctx, "", p)
	defer func() { err = errors.Join(err, all.close()) }()
	if err != nil {
		return r, err
	}
	keys := int(o.megabytes * 1e6 / catchupGroups / valueSize)
	r.bytes = keys * catchupGroups * valueSize
	fmt.Fprintf(o.progress, "groups: filling %d groups with %g MB\n", catchupGroups, o.megabytes)
	if err := all[:nodeCount-1].fill(ctx, keys); err != nil {
		return r, err
	}
	if err := all.awaitHolders(ctx, catchupGroups, nodeCount-1); err != nil {
		return r, err
	}
	newcomer := all[nodeCount-1]
	var s pace.Stopwatch
	if err := errors.Join(all[0].Attach("writes", &s.Writer), newcomer.Attach("writes", &s.Reader)); err != nil {
		return r, err
	}

	p.limit(pathRate)
	if r.before, err = s.During(ctx, func() error { return cluster.Sleep(ctx, min(o.duration, maxQuietTime)) }); err != nil {
		return r, err
	}
	fmt.Fprintln(o.progress, "groups: catching up")
	var data []model.Map[[]byte]
	r.during, err = s.During(ctx, func() (err error) {
		begin := time.Now()
		data, err = newcomer.join(ctx, catchupGroups, group.Config{})
		if err == nil {
			err = awaitKeys(ctx, data, keys)
		}
		r.took = time.Since(begin)
		return err
	})
	if err != nil {
		return r, err
	}
	for i := range data {
		if err := verify(data[i].Get, i, keys); err != nil {
			return r, err
		}
	}
	return r, nil
}

// valueOf returns the value of a key in the i-th group. It is pseudorandom, so that it cannot be compressed.
func valueOf(i, key int) []byte {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], uint64(key*catchupGroups+i))
	value := make([]byte, valueSize)
	_, _ = rand.NewChaCha8(seed).Read(value) // it cannot fail
	return value
}

// verify checks the values of the i-th group.
func verify(get func(key string) ([]byte, bool), i, keys int) error {
	for key := range keys {
		if got, _ := get(strconv.Itoa(key)); !bytes.Equal(got, valueOf(i, key)) {
			return fmt.Errorf("%s has the wrong value for key %d", groupName(i), key)
		}
	}
	return nil
}

// fill makes all nodes members of groups that have the given number of keys each.
func (all nodes) fill(ctx context.Context, keys int) error {
	data, err := all[0].join(ctx, catchupGroups, group.Config{})
	if err != nil {
		return err
	}
	for i := range data {
		for key := range keys {
			if err := data[i].Set(ctx, strconv.Itoa(key), valueOf(i, key)); err != nil {
				return err
			}
		}
	}
	for _, n := range all[1:] {
		if data, err = n.join(ctx, catchupGroups, group.Config{}); err != nil {
			return err
		}
		if err := awaitKeys(ctx, data, keys); err != nil {
			return err
		}
	}
	return nil
}

func (r catchupResult) table() *report.Table {
	t := &report.Table{
		Title: fmt.Sprintf("Writes to the parent cluster while %d groups fetch %.1f MB in %.1f s (%.0f of %.0f Mbit/s)\n",
			catchupGroups, float64(r.bytes)/1e6, r.took.Seconds(), float64(r.bytes)*8/1e6/r.took.Seconds(), pathRate/1e6) +
			"Latency runs from when a write was due until the fetching node shows it. The path has fair queuing and no delay.\n" + pace.TimerNote,
		Header: []string{"phase", "writes timed", "write latency (ms): median", "p99", "max"},
	}
	add := func(name string, ms []float64) {
		quantile := func(q float64) string { return report.Fixed(report.Quantile(ms, q), 2) }
		t.Add(name, report.Fixed(len(ms), 0), quantile(0.5), quantile(0.99), quantile(1))
	}
	add("before the fetch", r.before)
	add("during the fetch", r.during)
	return t
}

func (r catchupResult) targets() []report.Target {
	return []report.Target{report.AtMost("median write to the parent during catch-ups", report.Quantile(r.during, 0.5), 5, 2, " ms")}
}
