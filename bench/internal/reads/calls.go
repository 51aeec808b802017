package reads

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// callKeys is the number of keys that the calls use in turn.
const callKeys = 100

// A call looks up a key, and reports whether the result is as expected.
type call func(key string) bool

// A callPair is a call of the library and its counterpart in plain Go.
type callPair struct {
	name           string
	library, plain call
}

func numbered(format string, count int) []string {
	all := make([]string, count)
	for i := range all {
		all[i] = fmt.Sprintf(format, i)
	}
	return all
}

// compareCalls measures the reads of structs and the choice of owners.
func (o options) compareCalls(ctx context.Context) (*report.Table, error) {
	table := &report.Table{
		Title: "Mean time per call in ns, with one reader and no writer. Each is the median of the runs.\n" +
			"Plain Go is a map under a sync.RWMutex, or a loop that hashes the name of each member.",
		Header: []string{"call", "library", "allocations", "plain Go", "library ÷ plain Go"},
	}
	keys := numbered("flag/%015d", callKeys)
	addRow := func(p callPair) error {
		cells, err := o.comparePair(ctx, p, keys)
		if err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		table.Add(cells...)
		return nil
	}

	for _, rules := range []int{0, 20} {
		if err := compareStructs(ctx, keys, newFeatureFlag(rules), addRow); err != nil {
			return nil, err
		}
	}
	for _, members := range []int{10, 500} {
		if err := compareOwners(ctx, members, addRow); err != nil {
			return nil, err
		}
	}
	return table, nil
}

// comparePair returns the cells of a row. The calls take turns, in an order that is reversed after
// each run.
func (o options) comparePair(ctx context.Context, p callPair, keys []string) ([]string, error) {
	const library, plain = 0, 1
	calls := [...]call{library: p.library, plain: p.plain}
	var times, allocations [len(calls)][]float64
	var ratios []float64
	for run := range o.runs {
		for turn := range calls {
			i := (run + turn) % len(calls)
			mean, allocs, err := measureCall(ctx, calls[i], keys, o.duration)
			if err != nil {
				return nil, err
			}
			times[i] = append(times[i], mean)
			allocations[i] = append(allocations[i], allocs)
		}
		ratios = append(ratios, times[library][run]/times[plain][run])
	}

	median := func(values []float64) string { return report.Fixed(report.Quantile(values, 0.5), 0) }
	ratio := report.EstimateMedian(ratios)
	return []string{
		p.name, median(times[library]), median(allocations[library]), median(times[plain]),
		report.Fixed(ratio.Median, 1) + " (" + ratio.Interval(1) + ")",
	}, nil
}

// measureCall repeats c for the duration d. It returns the ns and the allocations per call.
func measureCall(ctx context.Context, c call, keys []string, d time.Duration) (mean, allocs float64, err error) {
	if err := ctx.Err(); err != nil {
		return 0, 0, err
	}

	runtime.GC() // so that c does not pay for the garbage of another call
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)

	calls := 0
	var elapsed time.Duration
	for begin := time.Now(); elapsed < d; elapsed = time.Since(begin) {
		for end := calls + batchSize; calls < end; calls += len(keys) {
			for _, key := range keys {
				if !c(key) {
					return 0, 0, errors.New("a call had a wrong result")
				}
			}
		}
	}

	runtime.ReadMemStats(&after)
	return float64(elapsed) / float64(calls), float64(after.Mallocs-before.Mallocs) / float64(calls), nil
}
