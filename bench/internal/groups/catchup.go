package groups

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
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
	var s cluster.Stopwatch
	if err := errors.Join(all[0].Attach("writes", &s.Writer), newcomer.Attach("writes", &s.Reader)); err != nil {
		return r, err
	}

	p.limit(pathRate)
	if r.before, err = s.During(ctx, func() error { return cluster.Sleep(ctx, min(o.duration, maxQuietTime)) }); err != nil {
		return r, err
	}
	fmt.Fprintln(o.progress, "groups: catching up")
	r.during, err = s.During(ctx, func() error {
		begin := time.Now()
		data, err := newcomer.join(ctx, catchupGroups, group.Config{})
		if err == nil {
			err = awaitKeys(ctx, data, keys)
		}
		r.took = time.Since(begin)
		return err
	})
	return r, err
}

// fill makes all nodes members of groups that have the given number of keys each. The values are random,
// so that they cannot be compressed.
func (all nodes) fill(ctx context.Context, keys int) error {
	data, err := all[0].join(ctx, catchupGroups, group.Config{})
	if err != nil {
		return err
	}
	for i := range data {
		for key := range keys {
			value := make([]byte, valueSize)
			_, _ = rand.Read(value) // it cannot fail
			if err := data[i].Set(ctx, strconv.Itoa(key), value); err != nil {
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
		Title: fmt.Sprintf("Writes to the parent while %d groups fetch %.1f MB in %.1f s (%.0f of %.0f Mbit/s)",
			catchupGroups, float64(r.bytes)/1e6, r.took.Seconds(), float64(r.bytes)*8/1e6/r.took.Seconds(), pathRate/1e6),
		Header: []string{"", "writes", "median, ms", "p99, ms", "max, ms"},
	}
	add := func(name string, ms []float64) {
		quantile := func(q float64) string { return report.Fixed(report.Quantile(ms, q), 2) }
		t.Add(name, report.Fixed(len(ms), 0), quantile(0.5), quantile(0.99), quantile(1))
	}
	add("before", r.before)
	add("during", r.during)
	return t
}

func (r catchupResult) targets() []report.Target {
	return []report.Target{report.AtMost("median write to the parent during catch-ups", report.Quantile(r.during, 0.5), 5, 2, " ms")}
}
